#include "agent/capture/registered.h"

#include <algorithm>
#include <utility>

#include "base/text/integer.h"
#include "net/mesh_range.h"

namespace mesh::agent {

namespace {

constexpr std::string_view kAgent = "agent ";
constexpr std::string_view kGuard = "guard ";
// A released helper rejects a file with an unknown line, but ignores every `agent` line except the last. A cgroup's path
// never starts with a slash.
constexpr std::string_view kSecondary = "agent /secondary ";
constexpr std::string_view kOverride = "agent /override ";
constexpr std::string_view kUdpAddress = "agent /udp ";
constexpr std::string_view kUdpGuardLine = "agent /udp-guard ";
constexpr std::string_view kUdpOverride = "agent /udp-override ";
constexpr std::string_view kRangesLine = "agent /ranges ";
constexpr std::string_view kListenersLine = "agent /listeners ";
constexpr std::string_view kInCgroup = " in ";
constexpr std::string_view kExtension = "agent /";
constexpr std::string_view kAddressesUnknown = "addresses unknown";
constexpr std::string_view kMeshDestinationsOnly = "mesh destinations only";

std::string_view take_word(std::string_view& line) {
  const std::string_view word = line.substr(0, line.find(' '));
  line.remove_prefix(std::min(word.size() + 1, line.size()));
  return word;
}

bool take_prefix(std::string_view& line, std::string_view prefix) {
  const bool has = line.starts_with(prefix);
  if (has) line.remove_prefix(prefix.size());
  return has;
}

// MODE [NETWORK...]
template <class Guard>
Status parse_exposure(std::string_view line, Guard& guard, bool may_be_open = false) {
  const auto exposure = enum_from_text<model::Exposure>(take_word(line));
  if (!exposure || (*exposure == model::Exposure::Open && !may_be_open)) return error(Code::Invalid, "expected an exposure mode");
  guard.exposure = *exposure;
  while (!line.empty()) {
    const auto network = net::IpNetwork::parse(take_word(line));
    if (!network.ok() || guard.exceptions.size() == model::kExposureExceptMax) return error(Code::Invalid, "invalid network, or too many networks");
    guard.exceptions.push_back(*network);
  }
  return {};
}

template <class Guard>
std::string exposure_text(const Guard& guard) {
  std::string out(enum_text(guard.exposure));
  for (const net::IpNetwork& network : guard.exceptions) out += " " + network.to_string();
  return out;
}

// PORT count|mesh [NETWORK...], or for an override ADDRESS PORT open|count|mesh [NETWORK...]
Result<GuardedPort> parse_guard(std::string_view line, bool is_override) {
  GuardedPort guard;
  if (is_override) {
    const auto ip = net::IpAddress::parse(take_word(line));
    if (!ip.ok()) return error(Code::Invalid, "expected an IP address");
    guard.address = *ip;
  }
  const auto port = net::parse_port(take_word(line));
  if (!port.ok() || *port == 0) return error(Code::Invalid, "expected a port");
  guard.port = *port;
  MESH_TRY_STATUS(parse_exposure(line, guard, is_override));
  return guard;
}

std::string port_ranges_text(const model::PortRanges& ranges) {
  std::string out;
  for (const model::PortRange& range : ranges) out += (out.empty() ? "" : ",") + range.to_string();
  return out;
}

Result<model::PortRanges> parse_port_ranges(std::string_view word) {
  model::PortRanges ranges;
  for (std::size_t at = 0, end = 0; end != word.npos; at = end + 1) {
    end = word.find(',', at);
    const auto range = model::PortRange::parse(word.substr(at, end - at));
    if (!range) return error(Code::Invalid, "expected port ranges");
    ranges.push_back(*range);
  }
  return model::merged(std::move(ranges));
}

// RANGES user:[USER] count|mesh [NETWORK...] [in UNIT|/CGROUP]
Result<GuardedProcess> parse_guarded_process(std::string_view line) {
  GuardedProcess guard;
  if (const std::size_t at = line.find(kInCgroup); at != line.npos) {
    std::string_view place = line.substr(at + kInCgroup.size());
    const bool is_cgroup = take_prefix(place, "/");
    (is_cgroup ? guard.process.cgroup : guard.process.unit) = place;
    line = line.substr(0, at);
  }
  MESH_TRY(ranges, parse_port_ranges(take_word(line)));
  guard.ranges = std::move(ranges);
  if (!take_prefix(line, "user:")) return error(Code::Invalid, "expected a user");
  guard.process.user = take_word(line);
  if (guard.process == model::ProcessMatch{}) return error(Code::Invalid, "expected a user, unit or cgroup");
  MESH_TRY_STATUS(parse_exposure(line, guard));
  return guard;
}

Result<RegisteredAddress> parse_pair(std::string_view line) {
  const std::size_t space = line.find(' ');
  const auto address = net::Address::parse(line.substr(0, space));
  const auto mesh = net::Address::parse(space == std::string_view::npos ? "" : line.substr(space + 1));
  if (!address.ok() || !mesh.ok() || address->ip.is_loopback() || !net::is_mesh_address(mesh->ip))
    return error(Code::Invalid, "expected an address and a mesh address");
  return RegisteredAddress{*address, *mesh};
}

// Except for the lines that set a flag.
Status parse_registered_line(std::string_view line, Registered& registered) {
  const bool udp = line.starts_with(kUdpOverride) || line.starts_with(kUdpGuardLine);
  if (const bool is_override = take_prefix(line, udp ? kUdpOverride : kOverride); is_override || take_prefix(line, udp ? kUdpGuardLine : kGuard)) {
    const auto is_same_kind = [is_override](const GuardedPort& guard) { return guard.address.has_value() == is_override; };
    const std::size_t limit = is_override ? kGuardOverridesMax : kGuardedPortsMax;
    if (registered.guards.size() >= limit && std::cmp_equal(std::ranges::count_if(registered.guards, is_same_kind), limit))
      return error(Code::Invalid, "more than {} {}", limit, is_override ? "overrides" : "guarded ports");
    MESH_TRY(guard, parse_guard(line, is_override));
    guard.udp = udp;
    registered.guards.push_back(std::move(guard));
  } else if (take_prefix(line, kListenersLine)) {
    if (registered.processes.size() == kRegisteredMax) return error(Code::Invalid, "more than {} guarded processes", kRegisteredMax);
    MESH_TRY(guard, parse_guarded_process(line));
    registered.processes.push_back(std::move(guard));
  } else if (take_prefix(line, kRangesLine)) {
    const auto ip = net::IpAddress::parse(take_word(line));
    const auto number = parse_integer<std::uint16_t>(take_word(line));
    if (!ip.ok() || ip->is_loopback() || !number) return error(Code::Invalid, "expected an IP address and a number");
    if (registered.ranges.size() == kRangeHostsMax) return error(Code::Invalid, "more than {} addresses with ranges", kRangeHostsMax);
    MESH_TRY(ranges, parse_port_ranges(line));
    registered.ranges[*ip] = {*number, std::move(ranges)};
  } else {
    const bool secondary = take_prefix(line, kSecondary);
    const bool is_udp = !secondary && take_prefix(line, kUdpAddress);
    if (!secondary && !is_udp && take_prefix(line, kAgent)) {
      registered.agent_cgroup = line;
      return {};
    }
    if (registered.addresses.size() == kRegisteredMax) return error(Code::Invalid, "more than {} addresses", kRegisteredMax);
    MESH_TRY(pair, parse_pair(line));
    registered.addresses.push_back({pair.address, pair.mesh, secondary, is_udp});
  }
  return {};
}

}  // namespace

std::string nft_range_match(const net::IpAddress& ip, const model::PortRanges& ranges) {
  std::string ports;
  for (const model::PortRange& range : ranges)  // nft rejects a range of one port
    ports += (range.first == range.last ? std::to_string(range.first) : range.to_string()) + ", ";
  return fmt::format("{} daddr {} tcp dport {{ {}}}", ip.is_v4() ? "ip" : "ip6", ip.to_string(), ports);
}

std::string to_text(const Registered& registered) {
  std::string out;
  if (!registered.addresses_known) out += fmt::format("{}\n", kAddressesUnknown);
  if (registered.mesh_destinations_only) out += fmt::format("{}\n", kMeshDestinationsOnly);
  for (const GuardedPort& guard : registered.guards) {
    out += guard.address ? fmt::format("{}{} ", guard.udp ? kUdpOverride : kOverride, guard.address->to_string()) : std::string(guard.udp ? kUdpGuardLine : kGuard);
    out += fmt::format("{} {}\n", guard.port, exposure_text(guard));
  }
  for (const GuardedProcess& guard : registered.processes) {
    const model::ProcessMatch& process = guard.process;
    const std::string place = process.cgroup.empty() ? process.unit : "/" + process.cgroup;
    out += fmt::format("{}{} user:{} {}{}{}\n", kListenersLine, port_ranges_text(guard.ranges), process.user, exposure_text(guard),
                       place.empty() ? std::string_view() : kInCgroup, place);
  }
  for (const RegisteredAddress& one : registered.addresses)
    out += fmt::format("{}{} {}\n", one.udp ? kUdpAddress : one.secondary ? kSecondary : std::string_view(), one.address.to_string(), one.mesh.to_string());
  for (const auto& [ip, ranges] : registered.ranges) out += fmt::format("{}{} {} {}\n", kRangesLine, ip.to_string(), ranges.number, port_ranges_text(ranges.ports));
  if (!registered.agent_cgroup.empty() || out.find(kExtension) != std::string::npos) out += fmt::format("{}{}\n", kAgent, registered.agent_cgroup);
  return out;
}

Result<Registered> parse_registered(std::string_view text) {
  Registered registered;
  for (std::size_t number = 1; !text.empty(); ++number) {
    const std::size_t end = text.find('\n');
    if (end == std::string_view::npos) return error(Code::Invalid, "line {} is not terminated", number);
    const std::string_view line = text.substr(0, end);
    text.remove_prefix(end + 1);
    if (line == kAddressesUnknown) registered.addresses_known = false;
    else if (line == kMeshDestinationsOnly) registered.mesh_destinations_only = true;
    else MESH_TRY_STATUS(parse_registered_line(line, registered).context("while reading line {}", number));
  }
  return registered;
}

}  // namespace mesh::agent
