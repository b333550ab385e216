#include "model/service/port_ranges.h"

#include <fmt/core.h>

#include <algorithm>

#include "base/text/integer.h"
#include "model/faults.h"

namespace mesh::model {

std::optional<PortRange> PortRange::parse(std::string_view text) {
  const std::size_t dash = text.find('-');
  const auto from = parse_integer<std::uint16_t>(text.substr(0, dash));
  const auto to = dash == std::string_view::npos ? from : parse_integer<std::uint16_t>(text.substr(dash + 1));
  if (!from || !to || *from == 0 || *from > *to) return std::nullopt;
  return PortRange{*from, *to};
}

std::string PortRange::to_string() const { return fmt::format("{}-{}", first, last); }

PortRanges merged(PortRanges ranges) {
  std::ranges::sort(ranges);
  PortRanges out;
  for (const PortRange& range : ranges) {
    if (out.empty() || range.first > out.back().last + 1) out.push_back(range);
    out.back().last = std::max(out.back().last, range.last);
  }
  return out;
}

bool in_ranges(const PortRanges& ranges, std::uint16_t port) {
  return std::ranges::any_of(ranges, [port](const PortRange& range) { return range.holds(port); });
}

void remove_port(PortRanges& ranges, std::uint16_t port) {
  auto at = std::ranges::find_if(ranges, [port](const PortRange& range) { return range.holds(port); });
  if (at == ranges.end()) return;
  const PortRange whole = *at;
  at = ranges.erase(at);
  if (port != whole.last) at = ranges.insert(at, {static_cast<std::uint16_t>(port + 1), whole.last});
  if (port != whole.first) ranges.insert(at, {whole.first, static_cast<std::uint16_t>(port - 1)});
}

PortRanges declared_ranges_of(const ServiceDefinition& definition) {
  PortRanges ranges;
  for (const std::string& text : definition.port_ranges)
    if (const auto range = PortRange::parse(text)) ranges.push_back(*range);
  return merged(std::move(ranges));
}

PortRanges port_ranges_of(const ServiceDefinition& definition) {
  return definition.all_listeners ? PortRanges(1) : declared_ranges_of(definition);
}

void port_range_faults(const ServiceDefinition& definition, Faults& faults) {
  if (definition.port_ranges.empty() && !definition.all_listeners) return;
  faults.at_most("port_ranges", definition.port_ranges.size(), kPortRangesMax);
  for (std::size_t i = 0; i < definition.port_ranges.size() && i < kPortRangesMax; ++i)
    if (!PortRange::parse(definition.port_ranges[i]))
      faults.add(
          "port_ranges[{}] {:?} is not a valid range; write it as 30000-30100, with ports from 1 to "
          "65535",
          i, definition.port_ranges[i].substr(0, 64));
  // Every listener in a pod's namespace is the pod's.
  if (!definition.netns.empty() && definition.meta.contains(std::string(kPodIpMeta))) return;
  const std::string_view key = definition.all_listeners ? "all_listeners" : "port_ranges";
  if (definition.port == 0 && definition.ports.empty())
    faults.add("{} requires port, on which clients learn the other ports", key);
  if (definition.proxy_protocol != ProxyProtocol::None || definition.tls != ServiceTls{})
    faults.add("{} cannot be combined with proxy_protocol or tls, which would also apply to data connections",
               key);
  const ProcessMatch& process = definition.process;
  const bool is_root = process.user == "root" || parse_integer<std::uint32_t>(process.user) == 0U;
  if (process.unit.empty() && process.units.empty() && process.cgroup.empty() &&
      (process.user.empty() || is_root))
    faults.add(
        "{} requires process.unit, process.cgroup or a process.user other than root, which tells the "
        "service's listeners from those of other applications",
        key);
}

PortRanges reported_ranges(const ServiceInstance& instance) {
  PortRanges ranges;
  if (instance.owner != Owner::Agent) return ranges;
  for (const auto& [tag, at] : instance.tagged_addresses) {
    if (!tag.starts_with(kPortRangeTag) || ranges.size() == kReportedRangesMax) continue;
    if (const auto range = PortRange::parse(std::string_view(tag).substr(kPortRangeTag.size())))
      ranges.push_back(*range);
  }
  return merged(std::move(ranges));
}

}  // namespace mesh::model
