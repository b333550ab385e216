#include "agent/capture/direct_calls.h"

#include <fmt/core.h>

#include <algorithm>
#include <limits>
#include <map>
#include <set>
#include <tuple>

#include "net/host/cgroup_tree.h"

namespace mesh::agent {
namespace {

constexpr std::size_t kDescribedAddressesMax = 5;

// The agent's end of a connection that nftables has redirected.
bool is_redirect_target(const TcpConnection& one) {
  return one.local.ip.is_loopback() && !one.remote.ip.is_loopback();
}

// Locates a control group by its name, so that it need not exist any more.
class NamedCgroup final : public proxy::CgroupNow {
 public:
  // No group has this ID, so the rules ask is_below() about it.
  static constexpr std::uint64_t kId = std::numeric_limits<std::uint64_t>::max();

  NamedCgroup(const std::string& root, std::string_view name) : prefix_(root + "/"), path_(name.substr(1)) {}

  [[nodiscard]] proxy::Below is_below(std::uint64_t, const std::string& folder) const override {
    const bool below = folder.starts_with(prefix_) &&
                       net::cgroup_path_is_below(path_, std::string_view(folder).substr(prefix_.size()));
    return below ? proxy::Below::Yes : proxy::Below::No;
  }

 private:
  std::string prefix_;
  std::string path_;
};

}  // namespace

std::vector<TcpConnection> direct_calls_among(std::span<const TcpConnection> connections,
                                              const AddressFilter& wanted) {
  std::set<net::Address> redirected;
  for (const TcpConnection& one : connections)
    if (is_redirect_target(one)) redirected.insert(one.remote);
  std::vector<TcpConnection> direct;
  for (const TcpConnection& one : connections)
    if (one.stage == TcpStage::Open && !is_redirect_target(one) && !redirected.contains(one.local) &&
        wanted(one.remote))
      direct.push_back(one);
  return direct;
}

Result<std::vector<Dials>> list_direct_calls(const AddressFilter& wanted, const std::string& cgroup_root) {
  const auto matters = [&](const TcpConnection& one) {
    return is_redirect_target(one) || wanted(one.remote);
  };
  MESH_TRY(connections, list_tcp_connections(matters, ClosedConnections::Omit));
  std::map<std::tuple<std::uint64_t, std::uint32_t, net::Address>, std::uint64_t> counts;
  std::set<std::uint64_t> cgroups;
  for (const TcpConnection& one : direct_calls_among(connections, wanted)) {
    ++counts[{one.cgroup, one.uid, one.remote}];
    cgroups.insert(one.cgroup);
  }
  std::map<std::uint64_t, std::string> names = cgroup_names(cgroup_root, cgroups);
  std::vector<Dials> calls;
  for (const auto& [key, count] : counts) {
    Dials& call = calls.emplace_back();
    call.cgroup = names[std::get<0>(key)];
    call.uid = std::get<1>(key);
    call.address = std::get<2>(key).to_string();
    call.connections = count;
  }
  return calls;
}

std::vector<Dials> application_dials(std::vector<Dials> dials, const OwnAddresses& own,
                                     const AgentProcess& agent) {
  for (Dials& one : dials) {
    const auto address = net::Address::parse(one.address);
    one.same_host = address.ok() && !own.is_other_host(address->ip);
  }
  // Outside its unit, the agent may share a control group with applications. Their calls to other hosts
  // count.
  std::erase_if(dials, [&agent](const Dials& one) {
    const std::string unit = unit_or_cgroup(one.cgroup);
    return unit == "meshd.service" || unit == "meshd-server.service" ||
           (one.same_host && one.cgroup == agent.cgroup && one.uid == agent.uid);
  });
  return dials;
}

bool is_captured_address(const proxy::RegisteredTable& table, const net::Address& address) {
  const auto is_same = [&](const proxy::RegisteredAddress& one) {
    return !one.udp && one.address == address;
  };
  const proxy::RegisteredAddresses* on_host = table.local.find(address.ip);
  return on_host != nullptr && std::ranges::any_of(*on_host, is_same);
}

std::string service_of_process(const proxy::ProcessRules& rules, const std::string& cgroup_root,
                               const std::string& cgroup, std::uint32_t uid) {
  const NamedCgroup place(cgroup_root, cgroup.empty() ? "/" : cgroup);
  const proxy::ProcessRules::Match match = rules.match({.uid = uid, .cgroup = NamedCgroup::kId}, place);
  return match.service != nullptr && match.rival == nullptr ? *match.service : std::string();
}

std::string describe_calls(std::span<const Dials> calls) {
  std::map<std::string, std::uint64_t> by_address;
  for (const Dials& call : calls) by_address[call.address] += call.connections;
  std::string text;
  std::size_t described = 0;
  for (const auto& [address, count] : by_address) {
    if (described == kDescribedAddressesMax) return text + " and others";
    if (described++ == 0)
      text = fmt::format("{} direct connection{} to {}", count, count == 1 ? "" : "s", address);
    else
      text += fmt::format(", {} to {}", count, address);
  }
  return text;
}

}  // namespace mesh::agent
