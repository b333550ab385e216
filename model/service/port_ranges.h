// The TCP ports that a service may listen on besides its declared ones: port_ranges and all_listeners. Pure;
// any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "model/service/service.h"

namespace mesh::model {

class Faults;

inline constexpr std::size_t kPortRangesMax = 16;      // in a definition
inline constexpr std::size_t kReportedRangesMax = 64;  // of an instance in the catalog

struct PortRange {
  std::uint16_t first = 1;
  std::uint16_t last = UINT16_MAX;

  // "30000-30100", or one port.
  [[nodiscard]] static std::optional<PortRange> parse(std::string_view text);
  [[nodiscard]] std::string to_string() const;
  [[nodiscard]] bool holds(std::uint16_t port) const { return first <= port && port <= last; }
  friend auto operator<=>(const PortRange&, const PortRange&) = default;  // NOLINT(modernize-use-nullptr)
};
using PortRanges = std::vector<PortRange>;

// Sorts the ranges and joins those that overlap or touch.
[[nodiscard]] PortRanges merged(PortRanges ranges);
[[nodiscard]] bool in_ranges(const PortRanges& ranges, std::uint16_t port);
void remove_port(PortRanges& ranges, std::uint16_t port);

// Those of port_ranges alone, merged.
[[nodiscard]] PortRanges declared_ranges_of(const ServiceDefinition& definition);
// Merged. With all_listeners, every port.
[[nodiscard]] PortRanges port_ranges_of(const ServiceDefinition& definition);
void port_range_faults(const ServiceDefinition& definition, Faults& faults);

// Followed by a range, the tagged addresses in which an agent reports an instance's ranges, less the ports of
// other applications. Released servers and agents preserve tagged addresses, so this needs no command level.
inline constexpr std::string_view kPortRangeTag = "meshd_ports_";
[[nodiscard]] PortRanges reported_ranges(const ServiceInstance& instance);

}  // namespace mesh::model
