#include "agent/capture/refusing.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "base/clock.h"
#include "base/os/file.h"
#include "base/text/integer.h"

namespace mesh::agent {
namespace {

constexpr ByteCount kRefusingBytesMax{256 * 1024};

std::string_view take_until(std::string_view& text, char separator) {
  const std::string_view part = text.substr(0, text.find(separator));
  text.remove_prefix(std::min(part.size() + 1, text.size()));
  return part;
}

}  // namespace

std::string to_text(const RefusingList& list) {
  std::string out = fmt::format("{}\n", nanoseconds(list.written.time_since_epoch()).count());
  for (const proxy::PinnedDial& dial : list.dials)
    out += fmt::format("{} {} {}\n", dial.address.to_string(), dial.service, dial.caller);
  return out;
}

Result<RefusingList> parse_refusing(std::string_view text) {
  if (!text.ends_with('\n')) return error(Code::Invalid, "the last line is not terminated");
  const auto written = parse_integer<std::int64_t>(take_until(text, '\n'));
  if (!written || *written < 0) return error(Code::Invalid, "line 1 is not a valid time");
  RefusingList list{.written = MonoTime(nanoseconds(*written))};
  while (!text.empty()) {
    if (list.dials.size() == proxy::kRefusingAddressesMax)
      return error(Code::Invalid, "more than {} addresses", proxy::kRefusingAddressesMax);
    std::string_view line = take_until(text, '\n');
    const auto address = net::Address::parse(take_until(line, ' '));
    const std::string_view service = take_until(line, ' ');
    if (!address.ok() || service.empty() || line.empty())
      return error(Code::Invalid, "line {} is not an address, a service and a caller", list.dials.size() + 2);
    list.dials.push_back({*address, std::string(service), std::string(line)});
  }
  return list;
}

std::vector<proxy::PinnedDial> read_refusing(const std::string& run_folder) {
  const auto text = read_file(fmt::format("{}/{}", run_folder, kRefusingFile), kRefusingBytesMax);
  if (!text.ok()) return {};
  auto list = parse_refusing(*text);
  if (!list.ok() || !list->is_current(mono_now())) return {};
  return std::move(list->dials);
}

}  // namespace mesh::agent
