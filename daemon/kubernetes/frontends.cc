#include "daemon/kubernetes/frontends.h"

#include "agent/proxy/snapshot/snapshot.h"
#include "net/address.h"

namespace mesh::kubernetes {
namespace {

using TargetChoice = std::vector<const ServiceTarget*>;

// 0 if the pod has no port of that name.
std::uint16_t target_port(const Pod& pod, const PodPort& target) {
  for (const PodPort& port : pod.ports)
    if (!target.name.empty() && port.name == target.name) return port.number;
  return target.number;
}

// What the EndpointSlice controller would publish, but without topology hints.
void add_selected_pod(const Service& service, const PlannedPod& planned,
                      std::vector<ServiceTarget>& targets) {
  const Pod& pod = planned.pod;
  for (const bool ipv6 : {false, true}) {
    const bool serves = (pod.ready || service.includes_unready) && !(ipv6 ? pod.ipv6 : pod.ip).empty();
    const SliceEndpoint endpoint{
        .ready = serves && !pod.deleting, .draining = serves && pod.deleting, .node = pod.node};
    for (const ServicePort& port : service.ports)
      if (const std::uint16_t number = target_port(pod, port.target); number != 0)
        targets.push_back({port.number, number, ipv6, &planned, endpoint});
  }
}

// A selector gives a pod its ports before a slice lists it. A routed Service needs no pod with an address.
void apply_selectors(const Cluster& cluster, std::vector<PlannedPod>& pods, ServiceTargets& targets) {
  using Label = std::tuple<std::string, std::string_view, std::string_view>;  // with the namespace
  std::map<Label, std::vector<PlannedPod*>> by_label;
  for (PlannedPod& planned : pods)
    for (const auto& [key, value] : planned.pod.labels)
      by_label[{namespace_of(planned.key), key, value}].push_back(&planned);
  for (const auto& [key, service] : cluster.services) {
    const std::vector<PlannedPod*>* fewest = nullptr;
    for (const auto& [label, value] : service.selector) {
      const auto& having = by_label[{namespace_of(key), label, value}];
      if (fewest == nullptr || having.size() < fewest->size()) fewest = &having;
    }
    if (fewest == nullptr) continue;
    for (PlannedPod* planned : *fewest) {
      if (!std::ranges::includes(planned->pod.labels, service.selector)) continue;
      for (const ServicePort& port : service.ports)
        if (port.target.number != 0) planned->target_ports.insert(port.target.number);
      if (!cluster.has_slices || service.routed) add_selected_pod(service, *planned, targets[key]);
    }
  }
}

void apply_slices(const Cluster& cluster, std::vector<PlannedPod>& pods, ServiceTargets& targets) {
  std::map<std::string_view, PlannedPod*> by_ip;
  for (PlannedPod& planned : pods)
    for (const std::string* ip : {&planned.pod.ip, &planned.pod.ipv6})
      if (!ip->empty() && planned.is_meshed() && (!planned.pod.deleting || !by_ip.contains(*ip)))
        by_ip[*ip] = &planned;
  std::map<std::string, std::size_t> costs;  // by namespace
  for (const auto& [key, slice] : cluster.slices) {
    const auto service = cluster.services.find(namespace_of(key) + "/" + slice.service);
    if (service == cluster.services.end()) continue;
    const Service& spec = service->second;
    if (spec.selector.empty()) {
      std::size_t& cost = costs[namespace_of(key)];
      cost +=
          slice.ports.size() * (spec.ports.size() + slice.endpoints.size() * (1 + spec.external_ips.size()));
      if (cost > kCustomBackendsMax) continue;
    } else if (!cluster.has_slices) {
      continue;
    }
    for (const ServicePort& port : spec.ports) {
      const auto own = std::ranges::find(slice.ports, port.name, &PodPort::name);
      if (own == slice.ports.end()) continue;
      for (const SliceEndpoint& endpoint : slice.endpoints) {
        const auto found = by_ip.find(endpoint.ip);
        PlannedPod* pod = found == by_ip.end() ? nullptr : found->second;
        // Another namespace must not change a pod's registration.
        if (pod != nullptr && namespace_of(pod->key) == namespace_of(key))
          pod->target_ports.insert(own->number);
        targets[service->first].push_back({port.number, own->number, slice.ipv6, pod, endpoint});
      }
    }
  }
}

// Hints count only if every endpoint has one, and one of them names `place`.
bool follow_hints(TargetChoice& ready, ListOf<std::string> SliceEndpoint::* hints, const std::string& place) {
  const auto lacks_hints = [&](const ServiceTarget* target) { return (target->endpoint.*hints).empty(); };
  const auto is_elsewhere = [&](const ServiceTarget* target) {
    return std::ranges::count(target->endpoint.*hints, place) == 0;
  };
  if (std::ranges::any_of(ready, lacks_hints) || std::ranges::all_of(ready, is_elsewhere)) return false;
  std::erase_if(ready, is_elsewhere);
  return true;
}

bool is_protected(const ServiceTarget& target) {
  return target.pod != nullptr && target.pod->protects(target.port);
}

proxy::Backend backend_of(const PlannedPod& planned, std::uint16_t port) {
  const model::ServiceDefinition& service = planned.container.service;
  const auto own = std::ranges::find(service.ports, port, &model::ServicePort::port);
  if (own != service.ports.end()) return {service.name, service.id, planned.pod.node, own->name};
  return {service.name, service.id, planned.pod.node, std::string(proxy::kAnyPort), port};
}

class FrontendBuilder {
 public:
  FrontendBuilder(const Cluster& cluster, const std::string& node) : cluster_(cluster), node_(node) {
    if (const auto own = cluster.nodes.find(node); own != cluster.nodes.end()) zone_ = own->second.zone;
    std::set<std::string> ips;
    for (const auto& [name, each] : cluster.nodes) ips.insert(each.ips.begin(), each.ips.end());
    table_.node_ips.assign(ips.begin(), ips.end());
  }

  // For headless Services, applications that advertise their own address, and host ports.
  void add_pod(const PlannedPod& planned) {
    const Pod& pod = planned.pod;
    const agent::containers::Container& container = planned.container;
    if (pod.ip.empty() || !planned.protects(0)) return;
    const auto frontend = [&](std::uint16_t port) {
      return proxy::Frontend{
          .name = container.name,
          .service = container.service.name,
          .backends = {backend_of(planned, port)},
          .open_ports = port == 0 ? container.firewall.open_ports : ListOf<std::uint32_t>()};
    };
    for (const std::string& ip : {pod.ip, pod.ipv6}) {
      add(ip, 0, frontend(0));
      for (const model::ServicePort& port : container.service.ports)
        if (planned.protects(port.port)) add(ip, port.port, frontend(port.port));
    }
    const auto host = cluster_.nodes.find(pod.node);
    if (host == cluster_.nodes.end()) return;
    for (const HostPort& port : pod.host_ports)
      for (const std::string& ip : port.ip.empty() ? host->second.ips : ListOf<std::string>{port.ip})
        if (planned.protects(port.target) && std::ranges::count(host->second.ips, ip) != 0)
          add(ip, port.number, frontend(port.target));
  }

  // internalTrafficPolicy applies only to ClusterIPs, and externalTrafficPolicy never applies to pods.
  void add_service(const std::string& key, const std::vector<ServiceTarget>& targets, bool external) {
    const Service& service = cluster_.services.at(key);
    for (const bool ipv6 : {false, true}) {
      const std::string& cluster_ip = ipv6 ? service.ipv6 : service.ip;
      for (const ServicePort& port : service.ports) {
        if (cluster_ip.empty() || (external && port.node_port == 0 && service.external_ips.empty())) continue;
        proxy::Frontend frontend{
            .name = "Service " + key, .sticky = service.sticky, .routed = service.routed};
        bool skips = false;
        for (const ServiceTarget* target : choose(service, targets, port.number, ipv6, external)) {
          if (is_protected(*target)) frontend.backends.push_back(backend_of(*target->pod, target->port));
          skips = skips || (!is_protected(*target) && target->endpoint.ready);
        }
        // kube-proxy then reaches the endpoints outside the mesh, or refuses the connection. The agent could
        // only accept and reset it, which looks like an open port.
        if (frontend.backends.empty()) continue;
        if (skips) split_services_.insert(key);
        frontend.service = frontend.backends.front().service;
        if (!external) add(cluster_ip, port.number, frontend);
        if (external && port.node_port != 0) add(ipv6 ? "::" : "0.0.0.0", port.node_port, frontend);
        for (const std::string& ip : service.external_ips)
          if (external && is_ipv6(ip) == ipv6) add(ip, port.number, frontend);
      }
    }
  }

  [[nodiscard]] Frontends take() { return {std::move(table_), std::move(split_services_)}; }

 private:
  // The first frontend keeps an address.
  void add(const std::string& ip, std::uint16_t port, const proxy::Frontend& frontend) {
    if (const auto parsed = net::IpAddress::parse(ip); parsed.ok())
      table_.by_address.emplace(net::Address{*parsed, port}.to_string(), frontend);
  }

  [[nodiscard]] TargetChoice choose(const Service& service, const std::vector<ServiceTarget>& targets,
                                    std::uint16_t port, bool ipv6, bool external) const {
    const bool local = service.node_local && !external;
    TargetChoice ready;
    TargetChoice draining;
    bool has_outsider = false;
    for (const ServiceTarget& target : targets) {
      if (target.service_port != port || target.ipv6 != ipv6) continue;
      // Another node serves its node ports by its own hints, so it may pick a pod whose ports are closed.
      if (external && target.endpoint.ready && !is_protected(target)) {
        has_outsider = true;
        continue;
      }
      const bool in_reach = !local || target.endpoint.node == node_;
      // A routed call needs a backend only for its service and port.
      if (service.routed || (in_reach && target.endpoint.ready)) ready.push_back(&target);
      if (in_reach && target.endpoint.draining) draining.push_back(&target);
    }
    if (!local && !follow_hints(ready, &SliceEndpoint::node_hints, node_))
      follow_hints(ready, &SliceEndpoint::zone_hints, zone_);
    return ready.empty() && !has_outsider ? draining : ready;
  }

  const Cluster& cluster_;
  const std::string& node_;
  std::string zone_;
  proxy::FrontendTable table_;
  std::set<std::string> split_services_;
};

}  // namespace

ServiceTargets find_targets(const Cluster& cluster, std::vector<PlannedPod>& pods) {
  ServiceTargets selected;
  apply_selectors(cluster, pods, selected);
  ServiceTargets listed;
  apply_slices(cluster, pods, listed);
  selected.merge(listed);
  return selected;
}

Frontends make_frontends(const Cluster& cluster, const std::vector<PlannedPod>& pods,
                         const ServiceTargets& targets, const std::string& node) {
  FrontendBuilder builder(cluster, node);
  // The address of a pod that is being deleted may belong to another one already.
  for (const bool deleting : {false, true})
    for (const PlannedPod& planned : pods)
      if (planned.pod.deleting == deleting) builder.add_pod(planned);
  // A Service's author chooses its external IPs, so they come last.
  for (const bool external : {false, true})
    for (const auto& [key, own] : targets) builder.add_service(key, own, external);
  return builder.take();
}

}  // namespace mesh::kubernetes
