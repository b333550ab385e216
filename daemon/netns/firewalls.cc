#include "daemon/netns/firewalls.h"

#include "agent/capture/registered.h"
#include "agent/containers/firewall.h"
#include "base/clock.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "daemon/steer/nft/nftables.h"
#include "net/host/own_address.h"
#include "net/host/resolv_conf.h"

namespace mesh::netns {

using agent::containers::Container;

namespace {

constexpr const char* kWorkloadTable = "meshd_workload";
constexpr const char* kClosedPortsTable = "meshd_ports";
constexpr const char* kProbeTable = "meshd_probes";

// Keeps the pointer if the addresses are the same, because tables compare pointers.
void assign_addresses(steer::AddressSet& set, std::vector<net::Address> addresses) {
  if (auto next = steer::make_address_set(std::move(addresses)); *next != *set) set = std::move(next);
}

void delete_table(std::string_view name) {
  if (const Status deleted = steer::nft_delete_table(fmt::format("inet {}", name)); !deleted.ok())
    LOG_WARN("cannot delete nftables rules", {"table", name}, {"error", deleted.error()});
}

}  // namespace

void Firewalls::set_frontends(const proxy::FrontendTable& frontends) {
  std::vector<net::Address> addresses;
  std::vector<net::Address> pods;
  std::vector<net::Address> open_ports;
  for (const auto& [text, frontend] : frontends.by_address) {
    const auto address = net::Address::parse(text);
    if (!address.ok()) continue;
    (address->port == 0 ? pods : addresses).push_back(*address);
    for (const std::uint32_t port : frontend.open_ports)
      open_ports.push_back({address->ip, static_cast<std::uint16_t>(port)});
  }
  assign_addresses(frontends_, std::move(addresses));
  assign_addresses(pods_, std::move(pods));
  assign_addresses(pod_open_ports_, std::move(open_ports));
}

void Firewalls::apply(const std::vector<Container*>& containers, const std::vector<Outsider>& outsiders) {
  const bool check = mono_now() >= next_check_;
  if (check) next_check_ = mono_now() + kFirewallCheckInterval;
  close_ports(outsiders, check);
  auto previous = std::exchange(namespaces_, {});
  std::vector<net::Address> probes;
  for (Container* container : containers) {
    if (!container->firewall.is_needed()) continue;
    const auto target = Namespace::open(container->service.netns);
    if (!target.ok()) container->firewall_failure = target.error().message;
    if (!target.ok() || target->inode == context_.host.inode || namespaces_.contains(target->inode)) continue;
    namespaces_.insert(previous.extract(target->inode));
    Rules& rules = namespaces_.try_emplace(target->inode, kWorkloadTable).first->second;
    rules.path = container->service.netns;
    sync(rules, *target, *container, check);
    container->firewall_failure = rules.failure;
    if (const auto ip = net::IpAddress::parse(container->dial_address); ip.ok())
      for (const std::uint32_t port : container->firewall.probe_ports)
        probes.push_back({*ip, static_cast<std::uint16_t>(port)});
  }
  sync_host(std::move(probes), check);
  for (Container* container : containers) {
    if (host_ && !container->firewall.probe_ports.empty() && container->firewall_failure.empty())
      container->firewall_failure = host_->failure;
    if (container->firewall.is_needed() || !container->failure.empty()) continue;
    // Nomad can turn capture off without restarting the allocation.
    for (const auto& [inode, rules] : previous)
      if (rules.path == container->service.netns) remove(rules.path);
  }
}

void Firewalls::close_ports(const std::vector<Outsider>& outsiders, bool check) {
  auto previous = std::exchange(closed_, {});
  for (const Outsider& outsider : outsiders) {
    if (!outsider.open_ports) continue;
    const auto target = Namespace::open(outsider.netns);
    if (!target.ok() || target->inode == context_.host.inode || closed_.contains(target->inode)) continue;
    closed_.insert(previous.extract(target->inode));
    Rules& rules = closed_.try_emplace(target->inode, kClosedPortsTable).first->second;
    const bool had_failed = !rules.failure.empty();
    const agent::containers::Firewall firewall{.closed = true, .open_ports = *outsider.open_ports};
    sync(rules, *target, agent::containers::workload_chains(firewall, {}), {}, check);
    if (!had_failed && !rules.failure.empty())
      LOG_WARN("inbound ports will open if both meshd and meshd-netns stop", {"what", outsider.name},
               {"why", rules.failure}, {"try", "install nftables"});
  }
}

void Firewalls::apply_early(const Namespace& target, const Container& container) {
  if (container.firewall.is_needed())
    sync(namespaces_.try_emplace(target.inode, kWorkloadTable).first->second, target, container, false);
}

void Firewalls::sync(Rules& rules, const Namespace& target, const Container& container, bool check) {
  const agent::containers::Firewall& firewall = container.firewall;
  if (!firewall.probe_ports.empty() && (check || !rules.host_address)) {
    const auto ip = net::IpAddress::parse(container.dial_address);
    if (const auto source = ip.ok() ? net::source_towards(*ip) : ip; source.ok())
      rules.host_address = *source;
  }
  steer::AddressSets sets;
  if (firewall.capture) {
    read_registered();
    sets[agent::containers::kRegisteredSet] = registered_;
  }
  if (firewall.scheduled) {
    std::vector<net::Address> resolvers;
    for (const std::string& text : container.network_resolvers)
      if (const auto ip = net::IpAddress::parse(text);
          ip.ok() && redirects_dns_ && container.sockets.dns_udp != 0)
        resolvers.push_back({*ip, net::kDnsPort});
    assign_addresses(rules.resolvers, std::move(resolvers));
    sets[agent::containers::kResolverSet] = rules.resolvers;
    sets[agent::containers::kFrontendSet] = frontends_;
    sets[agent::containers::kPodSet] = pods_;
    sets[agent::containers::kPodOpenPortSet] = pod_open_ports_;
  }
  sync(rules, target, agent::containers::workload_chains(firewall, rules.host_address, ranges_), sets, check);
}

void Firewalls::sync(Rules& rules, const Namespace& target, const std::string& chains,
                     const steer::AddressSets& sets, bool check) {
  if (!check && (rules.table.is_current(chains, sets) || chains == rules.failed_chains)) return;
  Status applied;
  const Status entered = context_.run_in(target, [&] { applied = rules.table.apply(chains, sets); });
  if (!entered.ok()) applied = entered;
  rules.failure = applied.ok() ? "" : applied.error().message;
  rules.failed_chains = applied.ok() ? "" : chains;
}

void Firewalls::sync_host(std::vector<net::Address> probes, bool check) {
  if (!host_ && probes.empty()) return;
  if (!host_) host_.emplace(kProbeTable);
  assign_addresses(probes_, std::move(probes));
  sync(*host_, context_.host, agent::containers::probe_chains(), {{agent::containers::kProbeSet, probes_}},
       check);
}

// The unprivileged agent writes the file. It only decides which connections are redirected to that agent.
void Firewalls::read_registered() {
  std::error_code failure;
  const auto modified = std::filesystem::last_write_time(registered_path_, failure);
  if (failure || std::exchange(registered_time_, modified) == modified) return;
  const auto text = read_file(registered_path_, agent::kRegisteredBytesMax);
  const auto registered = text.ok() ? agent::parse_registered(*text) : text.error();
  if (!registered.ok()) LOG_WARN("cannot read the registered addresses", {"error", registered.error()});
  if (!registered.ok() || !registered->addresses_known) return;
  std::vector<net::Address> addresses;
  for (const agent::RegisteredAddress& entry : registered->addresses)
    if (!entry.udp) addresses.push_back(entry.address);
  ranges_ = registered->ranges;
  assign_addresses(registered_, std::move(addresses));
}

void Firewalls::remove(const std::string& path) {
  const auto target = Namespace::open(path);
  if (target.ok() && !namespaces_.contains(target->inode))
    (void)context_.run_in(*target, [] { delete_table(kWorkloadTable); });
}

void Firewalls::remove_host_rules() {
  host_.reset();
  delete_table(kProbeTable);
}

}  // namespace mesh::netns
