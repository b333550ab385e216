#include "daemon/steer/nft/nft_exposure.h"

#include <algorithm>

#include <fmt/core.h>

#include "base/telemetry/log.h"
#include "daemon/steer/network_key.h"
#include "daemon/steer/nft/nftables.h"

namespace mesh::steer {

namespace {

// Counting and rejecting are separate rules, so that a full set cannot admit a client.
constexpr std::string_view kGuardChains = R"(table {0} {{
  set outsiders4 {{ type ipv4_addr . inet_service; size 1024; flags dynamic, timeout; timeout 7d; }}
  set outsiders6 {{ type ipv6_addr . inet_service; size 1024; flags dynamic, timeout; timeout 7d; }}
}}
flush table {0}
add chain {0} record
add chain {0} deny
add chain {0} denied_ports
add chain {0} counted_ports
add chain {0} incoming {{ type filter hook input priority -10; }}
add rule {0} record update @outsiders4 {{ ip saddr . tcp dport counter }}
add rule {0} record update @outsiders6 {{ ip6 saddr . tcp dport counter }}
add rule {0} deny jump record
add rule {0} deny meta l4proto tcp reject with tcp reset
add rule {0} incoming {1} jump denied_ports
)";

// Runs before destination NAT, which forwards a container's published port without a local socket lookup.
constexpr std::string_view kBeforeNat =
    R"(add chain {0} before_nat {{ type filter hook prerouting priority -110; }}
add rule {0} before_nat {1} fib daddr type local jump denied_ports
add rule {0} before_nat {1} fib daddr type local jump counted_ports
)";

constexpr std::string_view kOutsideSyn = "iif != lo tcp flags & (syn | ack) == syn";

// These turn connection tracking on, so they are added only if a UDP port is guarded.
constexpr std::string_view kUdpChains = R"(table {0} {{
  set udp4 {{ type ipv4_addr . inet_service; size 1024; flags dynamic, timeout; timeout 7d; }}
  set udp6 {{ type ipv6_addr . inet_service; size 1024; flags dynamic, timeout; timeout 7d; }}
}}
insert rule {0} denied_ports meta l4proto udp ct direction reply return
insert rule {0} counted_ports meta l4proto udp ct direction reply return
add rule {0} record update @udp4 {{ ip saddr . udp dport counter }}
add rule {0} record update @udp6 {{ ip6 saddr . udp dport counter }}
add rule {0} deny meta pkttype host reject
add rule {0} deny drop
add rule {0} incoming {1} jump denied_ports
)";
constexpr std::string_view kOutsideDatagram = "iif != lo meta l4proto udp";

std::string port_rules(const agent::GuardedPort& port) {
  const std::string address = port.address ? nft_match("daddr", network_of_one(*port.address)) + " " : "";
  std::string out;
  for (const model::Exposure chain : {model::Exposure::Mesh, model::Exposure::Count}) {
    const bool deny = chain == model::Exposure::Mesh;
    const std::string rule =
        fmt::format("add rule {} {} {}{} dport {}", kNftExposureTable,
                    deny ? "denied_ports" : "counted_ports", address, port.udp ? "udp" : "tcp", port.port);
    if (port.exposure == chain) {
      for (const net::IpNetwork& network : port.exceptions)
        if (!port.address || port.address->is_v4() == network.ip.is_v4())  // nft rejects mixed families
          out += fmt::format("{} {} return\n", rule, nft_match("saddr", network));
      out += fmt::format("{} jump {}\n", rule, deny ? "deny" : "record");
    }
    if (port.address) out += rule + " return\n";
  }
  return out;
}

}  // namespace

Status nft_guard(const std::vector<agent::GuardedPort>& ports) {
  if (ports.empty()) return nft_delete_table(kNftExposureTable);
  std::string rules = fmt::format(kGuardChains, kNftExposureTable, kOutsideSyn);
  std::string before_nat = fmt::format(kBeforeNat, kNftExposureTable, kOutsideSyn);
  std::string counting =
      fmt::format("add rule {} incoming {} jump counted_ports\n", kNftExposureTable, kOutsideSyn);
  if (std::ranges::any_of(ports, &agent::GuardedPort::udp)) {
    rules += fmt::format(kUdpChains, kNftExposureTable, kOutsideDatagram);
    before_nat += fmt::format(kBeforeNat, kNftExposureTable, kOutsideDatagram);
    counting +=
        fmt::format("add rule {} incoming {} jump counted_ports\n", kNftExposureTable, kOutsideDatagram);
  }
  for (const bool overrides : {true, false})
    for (const agent::GuardedPort& port : ports)
      if (port.address.has_value() == overrides) rules += port_rules(port);
  const auto complete = nft_run(rules + before_nat);
  if (complete.ok()) return {};
  // Kernels before 5.9 cannot reject packets in the prerouting hook.
  const auto local = nft_run(rules + counting);
  if (!local.ok()) return local.error();
  LOG_WARN("`exposure` does not cover ports that NAT forwards to containers", {"cause", complete.error()});
  return {};
}

}  // namespace mesh::steer
