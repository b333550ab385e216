#include "daemon/steer/nft/nft_egress.h"

#include <fmt/core.h>

#include "daemon/steer/bpf/egress_guard.h"
#include "daemon/steer/nft/nft_capture.h"
#include "daemon/steer/nft/nftables.h"

namespace mesh::steer {

namespace {

// The filter runs after destination NAT, so a captured connection already has a loopback address.
constexpr std::string_view kEgressChains = R"(add table {0}
flush table {0}
add set {0} addresses4 {{ type ipv4_addr . inet_service; }}
add set {0} addresses6 {{ type ipv6_addr . inet_service; }}
add chain {0} callers
add chain {0} policy{1}
add chain {0} outgoing {{ type filter hook output priority 0; }}
add rule {0} outgoing tcp flags & (syn | ack) == syn goto callers
add rule {0} outgoing meta l4proto udp ct state new goto callers
add rule {0} callers ip daddr 127.0.0.0/8 accept
add rule {0} callers ip6 daddr ::1 accept
add rule {0} callers ip daddr . th dport @addresses4 accept
add rule {0} callers ip6 daddr . th dport @addresses6 accept
)";

std::string policy_chain(const EgressPolicy& policy) {
  const std::string chain = fmt::format("{} policy{}", kNftEgressTable, number_of(policy.target));
  std::string out = fmt::format("add chain {}\n", chain);
  if (policy.egress != Egress::Mesh) return out;
  for (const net::IpNetwork& network : policy.networks)
    out += fmt::format("add rule {} {} accept\n", chain, nft_match("daddr", network));
  return out +
         fmt::format("add rule {0} meta l4proto tcp reject with tcp reset\nadd rule {0} reject\n", chain);
}

std::string policy_jump(const std::string& match, const CallerRule& rule) {
  if (rule.egress == 0) return {};
  return fmt::format("add rule {} callers {} goto policy{}\n", kNftEgressTable, match, rule.egress);
}

}  // namespace

Status nft_block_egress(const CapturePrograms::Rules& rules, const net::CgroupTree& tree) {
  std::vector<net::Address> addresses;
  addresses.reserve(rules.addresses.size());
  for (const auto& [key, target] : rules.addresses)
    if ((key.port & DialledAddress::kCaptureOnly) == 0) addresses.push_back(key.address());
  std::string chains = fmt::format(kEgressChains, kNftEgressTable, kFreeEgress) +
                       nft_address_commands(kNftEgressTable, addresses);
  for (const EgressPolicy& policy : rules.egress) chains += policy_chain(policy);

  std::vector<UniqueFd> inherited;
  MESH_TRY(callers, nft_caller_commands(rules.callers, tree, policy_jump, inherited));
  const auto applied = nft_run(chains + callers);
  if (applied.ok()) return {};
  MESH_TRY(users, nft_caller_commands({.users = rules.callers.users}, tree, policy_jump, inherited));
  if (!nft_run(chains + users).ok()) return applied.error();
  return error(
      Code::Precondition,
      "only the policies of users are enforced, because matching control groups requires Linux 5.13 ({})",
      applied.error().message);
}

}  // namespace mesh::steer
