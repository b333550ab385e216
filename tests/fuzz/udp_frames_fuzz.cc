// The frames of a UDP tunnel: they encode to the bytes that they came from, however those were split.
#include <cstdint>

#include "agent/proxy/udp/frames.h"
#include "base/check.h"

using namespace mesh;
using namespace mesh::proxy;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const ByteView input(reinterpret_cast<const char*>(data), size);
  const std::size_t step = size == 0 ? 1 : 1 + std::size_t{data[size - 1]};
  Bytes pending;
  Bytes encoded;
  for (std::size_t at = 0; at < size; at += step) {
    pending.append(input.substr(at, step));
    ByteView rest = pending;
    while (const auto frame = take_udp_frame(rest)) append_udp_frame(encoded, *frame);
    consume_udp_bytes(pending, pending.size() - rest.size());
    CHECK(pending.size() < kUdpFrameHeaderBytes + 65'535);
  }
  CHECK(encoded + pending == input);
  return 0;
}
