#include "agent/capture/registered.h"

#include <algorithm>

#include "net/mesh_range.h"

namespace mesh::agent {

namespace {

constexpr std::string_view kAgent = "agent ";
constexpr std::string_view kGuard = "guard ";
// A released helper rejects a file with an unknown line, but ignores every `agent` line except the last. A cgroup's path
// never starts with a slash.
constexpr std::string_view kSecondary = "agent /secondary ";
constexpr std::string_view kOverride = "agent /override ";
constexpr std::string_view kExtension = "agent /";
constexpr std::string_view kAddressesUnknown = "addresses unknown";
constexpr std::string_view kMeshDestinationsOnly = "mesh destinations only";

std::string_view take_word(std::string_view& line) {
  const std::string_view word = line.substr(0, line.find(' '));
  line.remove_prefix(std::min(word.size() + 1, line.size()));
  return word;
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
  const auto exposure = enum_from_text<model::Exposure>(take_word(line));
  if (!port.ok() || *port == 0 || !exposure || (*exposure == model::Exposure::Open && !is_override))
    return error(Code::Invalid, "expected a port and an exposure mode");
  guard.port = *port;
  guard.exposure = *exposure;
  while (!line.empty()) {
    const auto network = net::IpNetwork::parse(take_word(line));
    if (!network.ok() || guard.exceptions.size() == model::kExposureExceptMax) return error(Code::Invalid, "invalid network, or too many networks");
    guard.exceptions.push_back(*network);
  }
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

}  // namespace

std::string to_text(const Registered& registered) {
  std::string out;
  if (!registered.addresses_known) out += fmt::format("{}\n", kAddressesUnknown);
  if (registered.mesh_destinations_only) out += fmt::format("{}\n", kMeshDestinationsOnly);
  for (const GuardedPort& guard : registered.guards) {
    out += guard.address ? fmt::format("{}{} ", kOverride, guard.address->to_string()) : std::string(kGuard);
    out += fmt::format("{} {}", guard.port, enum_text(guard.exposure));
    for (const net::IpNetwork& network : guard.exceptions) out += " " + network.to_string();
    out += "\n";
  }
  for (const RegisteredAddress& one : registered.addresses)
    out += fmt::format("{}{} {}\n", one.secondary ? kSecondary : std::string_view(), one.address.to_string(), one.mesh.to_string());
  if (!registered.agent_cgroup.empty() || out.find(kExtension) != std::string::npos) out += fmt::format("{}{}\n", kAgent, registered.agent_cgroup);
  return out;
}

Result<Registered> parse_registered(std::string_view text) {
  Registered registered;
  std::size_t ports = 0;
  std::size_t overrides = 0;
  for (std::size_t number = 1; !text.empty(); ++number) {
    const std::size_t end = text.find('\n');
    if (end == std::string_view::npos) return error(Code::Invalid, "line {} is not terminated", number);
    const std::string_view line = text.substr(0, end);
    text.remove_prefix(end + 1);
    if (line == kAddressesUnknown) {
      registered.addresses_known = false;
      continue;
    }
    if (line == kMeshDestinationsOnly) {
      registered.mesh_destinations_only = true;
      continue;
    }
    if (const bool is_override = line.starts_with(kOverride); is_override || line.starts_with(kGuard)) {
      ++(is_override ? overrides : ports);
      if (ports > kGuardedPortsMax) return error(Code::Invalid, "more than {} guarded ports", kGuardedPortsMax);
      if (overrides > kGuardOverridesMax) return error(Code::Invalid, "more than {} overrides", kGuardOverridesMax);
      MESH_TRY(guard, parse_guard(line.substr((is_override ? kOverride : kGuard).size()), is_override).context("while reading line {}", number));
      registered.guards.push_back(std::move(guard));
      continue;
    }
    const bool secondary = line.starts_with(kSecondary);
    if (!secondary && line.starts_with(kAgent)) {
      registered.agent_cgroup = line.substr(kAgent.size());
      continue;
    }
    if (registered.addresses.size() == kRegisteredMax) return error(Code::Invalid, "more than {} addresses", kRegisteredMax);
    MESH_TRY(pair, parse_pair(line.substr(secondary ? kSecondary.size() : 0)).context("while reading line {}", number));
    pair.secondary = secondary;
    registered.addresses.push_back(pair);
  }
  return registered;
}

}  // namespace mesh::agent
