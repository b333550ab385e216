#include "daemon/steer/bpf/egress_guard.h"

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <map>
#include <set>

#include "daemon/steer/bpf/bpf_map.h"
#include "daemon/steer/network_key.h"

namespace mesh::steer {

namespace {

// Keys and values as capture.bpf.c has them.
struct PolicyState {
  std::uint64_t refuses = 0;
  std::uint64_t connections = 0;
};
struct Destination {
  std::uint32_t policy = 0;
  std::uint32_t protocol = 0;
  std::array<std::uint8_t, 16> ip{};
  std::uint32_t port = 0;
};

std::string protocol_name(std::uint32_t protocol) {
  return protocol == IPPROTO_TCP ? "tcp" : protocol == IPPROTO_UDP ? "udp" : fmt::format("{}", protocol);
}

// What stays as it is goes on counting, what changes begins anew.
Trouble put_policies(const std::string& folder, const std::map<std::uint32_t, PolicyState>& wanted) {
  const UniqueFd policies(bpf_obj_get((folder + "/policies").c_str()));
  const UniqueFd destinations(bpf_obj_get((folder + "/destinations").c_str()));
  if (!policies || !destinations) return kernel_trouble(folder, errno);
  std::set<std::uint32_t> stay;
  for (const auto& [number, state] : wanted) {
    PolicyState now;
    if (bpf_map_lookup_elem(policies.get(), &number, &now) == 0 && now.refuses == state.refuses) stay.insert(number);
    else if (bpf_map_update_elem(policies.get(), &number, &state, BPF_ANY) != 0) return kernel_trouble(fmt::format("updating {}/policies", folder), errno);
  }
  for (const std::uint32_t number : keys_of<std::uint32_t>(policies))
    if (!wanted.contains(number)) bpf_map_delete_elem(policies.get(), &number);
  for (const Destination& to : keys_of<Destination>(destinations))
    if (!stay.contains(to.policy)) bpf_map_delete_elem(destinations.get(), &to);
  return {};
}

}  // namespace

std::uint32_t number_of(const CaptureTarget& target) {
  std::uint32_t hash = 2'166'136'261u;  // FNV-1a
  for (const char c : target.to_string()) hash = (hash ^ static_cast<std::uint8_t>(c)) * 16'777'619u;
  return std::max(hash, 2u);  // 1 is nobody's
}

Trouble EgressGuard::put(const std::vector<EgressPolicy>& policies) {
  std::map<std::uint32_t, PolicyState> states;
  std::map<NetworkKey, std::uint32_t> networks;
  for (const EgressPolicy& policy : policies) {
    const std::uint32_t number = number_of(policy.target);
    if (states.contains(number))
      return {Fault::Failed, fmt::format("the name {} has the same hash as another policy's", policy.target.to_string()),
              "name it differently, by its control group or user ID"};
    states[number].refuses = policy.egress == Egress::Mesh ? 1 : 0;
    for (const net::IpNetwork& network : policy.networks) {
      networks[NetworkKey::of(number, network)] = 1;
      if (network.ip.is_v6() && network.holds(net::IpAddress::v6({}))) networks.emplace(NetworkKey::all_ipv4(number), 0);
    }
  }
  if (Trouble failed = make_equal(folder_ + "/egress_networks", networks); failed.any()) return failed;
  return put_policies(folder_, states);
}

std::vector<std::uint64_t> EgressGuard::connections(const std::vector<EgressPolicy>& policies) const {
  std::vector<std::uint64_t> out;
  const UniqueFd map(bpf_obj_get((folder_ + "/policies").c_str()));
  for (const EgressPolicy& policy : policies) {
    const std::uint32_t number = number_of(policy.target);
    PolicyState state;
    if (map) (void)bpf_map_lookup_elem(map.get(), &number, &state);
    out.push_back(state.connections);
  }
  return out;
}

std::vector<Departure> EgressGuard::departures(const std::vector<EgressPolicy>& policies) const {
  std::vector<Departure> found;
  const UniqueFd map(bpf_obj_get((folder_ + "/destinations").c_str()));
  if (!map) return found;
  for (const Destination& to : keys_of<Destination>(map)) {
    const auto whose = std::find_if(policies.begin(), policies.end(), [&](const EgressPolicy& one) { return number_of(one.target) == to.policy; });
    std::uint64_t connections = 0;
    if (whose == policies.end() || bpf_map_lookup_elem(map.get(), &to, &connections) != 0) continue;
    Departure& out = found.emplace_back();
    out.target = whose->target.to_string();
    out.egress = whose->egress;
    out.address = net::Address{net::IpAddress::v6(to.ip), ntohs(static_cast<std::uint16_t>(to.port))}.to_string();
    out.protocol = protocol_name(to.protocol);
    out.connections = connections;
  }
  std::sort(found.begin(), found.end(), [](const Departure& a, const Departure& b) { return a.connections > b.connections; });
  return found;
}

}  // namespace mesh::steer
