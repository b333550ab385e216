#include "model/service/drain.h"

#include <algorithm>
#include <map>
#include <set>

#include "model/names.h"
#include "model/routing/subset_instances.h"
#include "model/routing/terminating_gateway.h"
#include "model/service/port_ranges.h"
#include "model/service/udp_ports.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(DrainInstance, MESH_DRAIN_INSTANCE_FIELDS)
MESH_MESSAGE_TABLE(DrainStatus, MESH_DRAIN_STATUS_FIELDS)

namespace {

// The ways to call an instance, by the names under which the proxy lists its endpoints.
std::set<std::string> callable_ports(const Catalog& catalog, const ServiceInstance& instance) {
  std::set<std::string> ports;
  for (const ServicePort& port : instance.ports) ports.insert(port.name);
  for (const UdpPort& port : udp_ports_of(instance)) ports.insert(udp_port_name(port.mesh_port));
  if (!ports.empty()) return ports;
  const bool has_listeners = !instance.ingress.empty() || !reported_ranges(instance).empty() ||
                             instance.kind == ServiceKind::TerminatingGateway ||
                             catalog.config_entry(ConfigKind::ApiGateway, instance.name) != nullptr ||
                             catalog.config_entry(ConfigKind::IngressGateway, instance.name) != nullptr;
  if (has_listeners) ports.emplace(kMainPort);
  return ports;
}

class DrainPreview {
 public:
  DrainPreview(const Catalog& catalog, const std::string& service, const NodeId& node,
               std::string_view instance_id)
      : catalog_(catalog), node_(node), instance_id_(instance_id) {
    const Node* own = catalog.node(node.text());
    has_proxy_ = own == nullptr || own->mesh_port != 0;
    has_gateway_ =
        std::ranges::any_of(terminating_gateways_of(catalog, service), [&](const InstanceView& gateway) {
          return gateway.status != CheckStatus::Critical && !is_target(gateway);
        });
  }

  // For each port of the drained instances among `targets`, how many of `others` can take its calls.
  [[nodiscard]] std::map<std::string, std::uint32_t> spares(const std::vector<InstanceView>& targets,
                                                            const std::vector<InstanceView>& others,
                                                            bool only_healthy) const {
    std::map<std::string, std::uint32_t> counts;
    for (const InstanceView& view : targets)
      if (is_target(view) && (!only_healthy || is_healthy_before(view)))
        for (const std::string& port : callable_ports(catalog_, *view.instance)) counts[port] = 0;
    for (const InstanceView& view : others)
      if (is_spare(view))
        for (const std::string& port : callable_ports(catalog_, *view.instance))
          if (const auto count = counts.find(port); count != counts.end()) ++count->second;
    return counts;
  }

  // Adds `name`, or those of its ports that lose their last healthy instance.
  void add_losses(std::vector<std::string>& lost, const std::string& name,
                  const std::vector<InstanceView>& targets, const std::vector<InstanceView>& others) const {
    const auto counts = spares(targets, others, true);
    if (!counts.empty() && std::ranges::all_of(counts, [](const auto& port) { return port.second == 0; }))
      return lost.push_back(name);
    for (const auto& [port, count] : counts)
      if (count == 0) lost.push_back(fmt::format("{} (port {})", name, port));
  }

  [[nodiscard]] bool is_spare(const InstanceView& view) const {
    const auto& weights = view.instance->weights;
    return !is_target(view) && is_routable(view) && view.status != CheckStatus::Critical &&
           (view.status == CheckStatus::Passing ? weights.passing : weights.warning) != 0;
  }

 private:
  [[nodiscard]] bool is_target(const InstanceView& view) const {
    return view.node->id == node_ && (instance_id_.empty() || same_name(view.instance->id, instance_id_));
  }

  [[nodiscard]] bool is_healthy_before(const InstanceView& view) const {
    return std::ranges::none_of(view.checks, [this](const Check* check) {
      const bool is_this_drain = check->is_maintenance() && check->service_id.empty() == instance_id_.empty();
      return check->status == CheckStatus::Critical && !is_this_drain;
    });
  }

  // The callers of a host without a proxy use DNS, which returns any instance.
  [[nodiscard]] bool is_routable(const InstanceView& view) const {
    if (!has_proxy_) return true;
    if (is_external(*view.instance)) return has_gateway_;
    return view.instance->owner == Owner::Agent && view.node->mesh_port != 0;
  }

  const Catalog& catalog_;
  const NodeId& node_;
  std::string_view instance_id_;
  bool has_proxy_ = true;
  bool has_gateway_ = false;
};

}  // namespace

DrainEffect drain_effect(const Catalog& catalog, const std::string& service, const NodeId& node,
                         std::string_view instance_id) {
  const DrainPreview preview(catalog, service, node, instance_id);
  SubsetInstances instances(catalog, service);
  const std::vector<InstanceView>& all = instances.all();
  DrainEffect effect{static_cast<std::uint32_t>(
      std::ranges::count_if(all, [&preview](const InstanceView& view) { return preview.is_spare(view); }))};
  for (const auto& [port, count] : preview.spares(all, all, false))
    effect.healthy_elsewhere = std::min(effect.healthy_elsewhere, count);
  preview.add_losses(effect.last_of, service, all, all);
  const ConfigEntry* resolver = catalog.config_entry(ConfigKind::ServiceResolver, service);
  if (!effect.last_of.empty() || resolver == nullptr) return effect;
  for (const auto& [name, subset] : resolver->subsets) {
    ServiceSubset any_status = subset;
    any_status.only_passing = false;
    preview.add_losses(effect.last_of, fmt::format("{}.{}", name, service), instances.in(any_status),
                       instances.in(subset));
  }
  return effect;
}

}  // namespace mesh::model
