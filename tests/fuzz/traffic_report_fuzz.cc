// The reader that decodes traffic reports into reused memory. The input is a list of reports, each after its
// length in two bytes. Whatever the reader has read before, it must agree with decode().
#include <cstdint>

#include "base/check.h"
#include "model/telemetry/traffic_report_reader.h"

using namespace mesh;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  ByteView input(reinterpret_cast<const char*>(data), size);
  model::TrafficReportReader reader;
  while (input.size() >= 2) {
    const ByteView bytes = input.substr(2, read_be16(input));
    input.remove_prefix(2 + bytes.size());
    const auto expected = decode<model::TrafficReport>(bytes);
    if (const model::TrafficReport* report = reader.read(bytes)) {
      CHECK(expected.ok() && *report == *expected, "the reader and decode() disagree");
    } else if (expected.ok()) {
      std::size_t elements = expected->pairs.size();
      for (const model::PairCounts& pair : expected->pairs) elements += pair.slices.size();
      CHECK(elements > model::kReusedReportElementsMax, "the reader rejected a valid report");
    }
  }
  return 0;
}
