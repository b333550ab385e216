#include "agent/containers/firewall.h"

#include <fmt/ranges.h>

#include "agent/containers/labels.h"

namespace mesh::agent::containers {
namespace {

// The last hop delivers a packet with this TTL, and no sender can raise it afterwards.
constexpr int kForeignProbeTtl = 1;
constexpr std::string_view kSyn = "tcp flags & (syn | ack) == syn";

// Only a SYN is redirected, so that connections that are older than the rules continue.
std::string capture_chain(const Firewall& firewall, const RangesByHost& ranges) {
  std::string out = "chain capture {\ntype nat hook output priority -101;\n";
  const auto redirect = [&out](const std::string& match) {
    out += fmt::format("{} {} dnat ip to 127.128.0.53:1\n", match, kSyn);
  };
  if (firewall.scheduled) {
    for (const std::string_view protocol : {"udp", "tcp"})
      out += fmt::format("ip daddr . {} dport @{} dnat ip to 127.128.0.53:53\n", protocol, kResolverSet);
    // While the daemons are down, a call to a mesh address would otherwise reach the workload itself.
    redirect("ip daddr 127.128.0.0/10 ip daddr != 127.128.0.53");
  }
  out += "oif lo return\n";
  if (firewall.scheduled) redirect(fmt::format("ip daddr . tcp dport @{}", kFrontendSet));
  if (firewall.capture) redirect(fmt::format("ip daddr . tcp dport @{}", kRegisteredSet));
  for (const auto& [ip, host] : ranges)
    if (firewall.capture && ip.is_v4()) redirect(nft_range_match(ip, host.ports));
  if (firewall.scheduled)
    redirect(fmt::format("ip daddr @{} ip daddr . tcp dport != @{}", kPodSet, kPodOpenPortSet));
  return out + "}\n";
}

std::string inbound_chain(const Firewall& firewall, const std::optional<net::IpAddress>& host) {
  std::string out = "chain inbound {\ntype filter hook input priority 0;\niif lo accept\n";
  if (!firewall.open_ports.empty())
    out += fmt::format("tcp dport {{ {} }} accept\n", fmt::join(firewall.open_ports, ", "));
  if (host && !firewall.probe_ports.empty())
    out += fmt::format("ip saddr {} ip ttl != {} tcp dport {{ {} }} accept\n", host->to_string(),
                       kForeignProbeTtl, fmt::join(firewall.probe_ports, ", "));
  return out + fmt::format("{} reject with tcp reset\n}}\n", kSyn);
}

}  // namespace

std::string workload_chains(const Firewall& firewall, const std::optional<net::IpAddress>& host,
                            const RangesByHost& ranges) {
  return (firewall.capture || firewall.scheduled ? capture_chain(firewall, ranges) : "") +
         (firewall.closed ? inbound_chain(firewall, host) : "");
}

// IPVS sends forwarded packets through the output hook. They have no socket, so no test of skuid matches.
std::string probe_chains() {
  return fmt::format(
      "chain forwarded {{\ntype filter hook forward priority 0;\n{0} ip ttl set {1}\n}}\n"
      "chain sent {{\ntype filter hook output priority 0;\n"
      "{0} ct status dnat ip ttl set {1}\nmeta skuid 0 return\n{0} ip ttl set {1}\n}}\n",
      fmt::format("{} ip daddr . tcp dport @{}", kSyn, kProbeSet), kForeignProbeTtl);
}

Result<ListOf<std::uint32_t>> parse_open_ports(std::string_view text) {
  ListOf<std::uint32_t> ports;
  for (const std::string& item : split_items(text, ',')) {
    const auto port = net::parse_port(item);
    if (!port.ok() || *port == 0 || ports.size() == kOpenPortsMax)
      return error(Code::Invalid, "a list of at most {} ports, such as 80,9090", kOpenPortsMax);
    ports.push_back(*port);
  }
  return ports;
}

}  // namespace mesh::agent::containers
