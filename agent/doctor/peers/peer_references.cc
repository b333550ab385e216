#include "agent/doctor/peers/peer_references.h"

#include <set>

#include "base/near_miss.h"
#include "model/names.h"
#include "model/peering/exports.h"
#include "model/policy/rule_source.h"
#include "net/ip_network.h"

namespace mesh::agent::doctor {
namespace {

constexpr std::size_t kPeerReferencesShown = 16;

// Even a partial catalog has the mesh names of all services.
bool is_known_absent(const model::Catalog& catalog, const model::ServiceKey& service) {
  const std::string key = service.text();
  const model::Presence presence = catalog.service_presence(key);
  if (presence != model::Presence::NotLoaded) return presence == model::Presence::Absent;
  return model::is_mesh_name(service.name) && catalog.mesh_name(key) == nullptr;
}

std::string near_miss_hint(const model::Catalog& catalog, const model::ServiceKey& service) {
  const std::string prefix = service.is_local() ? "" : model::import_prefix(service.peer);
  std::vector<std::string_view> names;
  for (const model::Name* name : service.is_local() ? catalog.mesh_names() : catalog.imported_names())
    if (name->service.starts_with(prefix) && name->service != service.text())
      names.push_back(std::string_view(name->service).substr(prefix.size()));
  const auto nearest = near_miss(service.name, names);
  return nearest ? fmt::format(" (did you mean '{}'?)", *nearest) : "";
}

// The address of a loaded instance of the site that lies in one of the networks. Empty if there is none.
std::string instance_address_in(const model::Catalog& site, const std::vector<net::IpNetwork>& networks) {
  for (const model::Node* node : site.nodes()) {
    for (const model::ServiceInstance* instance : site.instances_on(node->id.text())) {
      const auto ip = net::IpAddress::parse(instance->address.empty() ? node->address : instance->address);
      if (ip.ok() && std::ranges::any_of(networks, [&ip](const auto& network) { return network.holds(*ip); }))
        return ip->to_string();
    }
  }
  return {};
}

class PeerReferenceCheck {
 public:
  explicit PeerReferenceCheck(const model::Catalog& catalog) : catalog_(catalog) {}

  void check(const model::ConfigEntry& entry) {
    owner_ = fmt::format("{}/{}", enum_text(entry.kind), entry.name);
    check_target(entry.redirect, entry.name);
    for (const auto& [subset, failover] : entry.failover) {
      check_target({failover.service, failover.service_subset, {}, {}, failover.sameness_group}, entry.name);
      for (const std::string& name : failover.datacenters)
        check_target({failover.service, failover.service_subset, name}, entry.name);
      for (const model::ServiceTarget& target : failover.targets) check_target(target, entry.name);
    }
    for (const model::UpstreamSettings& upstream : entry.upstream_config.overrides) check_peer(upstream.peer);
    for (const model::SamenessMember& member : entry.members) check_peer(member.peer);
    for (const model::GatewayBackend& service : entry.services)
      for (const model::ServiceConsumer& consumer : service.consumers) check_peer_and_group(consumer);
  }

  void check(const model::Intention& rule) {
    owner_ = "intentions";  // the reader may lack permission to see the rule
    check_peer_and_group(model::RuleSource::parse(rule.source));
  }

  void check(const model::PreparedQuery& query) {
    owner_ = "prepared queries";
    const model::ServiceQuery& selection = query.selection;
    check_target({.peer = selection.peer, .sameness_group = selection.sameness_group}, selection.service);
    for (const std::string& name : selection.failover.datacenters)
      check_target({.datacenter = name}, selection.service);
    for (const model::QueryTarget& target : selection.failover.targets)
      check_target({.datacenter = target.site()}, selection.service);
  }

  void check(const model::Peering& peering) {
    owner_ = peering.name;
    check_exports(peering);
    if (!peering.settings.capture_networks.empty()) check_capture_networks(peering);
  }

  Findings take_findings() { return std::move(findings_); }

 private:
  void check_target(const model::ServiceTarget& target, const std::string& default_service) {
    check_datacenter(target.datacenter);
    check_peer_and_group(target);
    const std::string service = model::fold_name(target.service.empty() ? default_service : target.service);
    if (!is_literal(service)) return;
    check_import({model::fold_name(target.peer.empty() ? target.datacenter : target.peer), service},
                 target.service_subset);
    if (!target.sameness_group.empty()) check_group_import(target.sameness_group, service);
  }

  // The imports of any other peering may be incomplete, and it has a finding of its own.
  [[nodiscard]] bool is_active(const std::string& peer) const {
    const model::Peering* peering = catalog_.peering(peer);
    return peering != nullptr && peering->is_trusted() &&
           peering->status.state == model::PeeringState::Active;
  }

  void check_import(const model::ServiceKey& service, const std::string& subset) {
    if (!is_active(service.peer) || is_full()) return;
    if (is_known_absent(catalog_, service))
      return report(fmt::format("{} does not export '{}', or has no instance of it{}", service.peer,
                                service.name, near_miss_hint(catalog_, service)),
                    fmt::format("correct the name, or export and register the service in {0}; "
                                "'meshctl peer show {0}' lists the imported services",
                                service.peer));
    const model::ConfigEntry* resolver =
        catalog_.imported(service.peer)->config_entry(model::ConfigKind::ServiceResolver, service.name);
    if (!subset.empty() && (resolver == nullptr || !resolver->subsets.contains(subset)))
      report(
          fmt::format("{} exports no subset '{}' of {}", service.peer, subset, service.name),
          fmt::format("correct the name, or define the subset in the service-resolver in {}", service.peer));
  }

  // Not every member has to run every service.
  void check_group_import(const std::string& group, const std::string& service) {
    std::vector<std::string> peers = model::sameness_members(catalog_, group);
    std::erase(peers, "");
    const auto lacks_service = [&](const std::string& peer) {
      return is_active(peer) && is_known_absent(catalog_, {peer, service});
    };
    if (!peers.empty() && std::ranges::all_of(peers, lacks_service))
      report(fmt::format("no peer in the sameness group {} exports an instance of '{}'", group, service),
             "correct the name, or export and register the service in a member of the group");
  }

  void check_exports(const model::Peering& peering) {
    const auto policy = model::ExportPolicy::of(catalog_, peering);
    for (const std::string& name : policy.listed_services()) {
      const model::ServiceKey service{{}, name};
      if (is_full() || name == model::kServerService || !is_known_absent(catalog_, service)) continue;
      report(fmt::format("'{}' is exported, but not registered{}", name, near_miss_hint(catalog_, service)),
             fmt::format("register the service, or run 'meshctl peer unexport {} {}'", peering.name,
                         shell_word(name)));
    }
  }

  void check_capture_networks(const model::Peering& peering) {
    const auto networks = net::parse_networks(peering.settings.capture_networks);
    for (const model::Peering* other : catalog_.peerings()) {
      if (other == &peering || !other->is_trusted() ||
          other->settings.network == model::PeerNetwork::Overlapping)
        continue;
      if (const std::string ip = instance_address_in(*catalog_.imported(other->name), networks); !ip.empty())
        report(
            fmt::format("the capture networks of {} include {}, an address of peer {}", peering.name, ip,
                        other->name),
            fmt::format("list only its own networks with 'meshctl peer update {} --capture-network NETWORK'",
                        peering.name));
    }
  }

  void check_peer_and_group(const auto& fields) {
    check_peer(fields.peer);
    check_group(fields.sameness_group);
  }

  void check_datacenter(std::string_view name) {
    const model::Cluster* cluster = catalog_.cluster();
    if (cluster == nullptr || !model::same_name(name, cluster->datacenter)) check_peer(name);
  }

  void check_peer(std::string_view name) {
    if (is_literal(name) && catalog_.peering(model::fold_name(name)) == nullptr)
      report(fmt::format("there is no peer '{}'", name),
             "correct the name or create the peering; 'meshctl peer list' shows the peers");
  }

  void check_group(std::string_view name) {
    if (is_literal(name) && catalog_.config_entry(model::ConfigKind::SamenessGroup, name) == nullptr)
      report(fmt::format("there is no sameness group '{}'", name), "correct the name or create the group");
  }

  // A query template may compute a name.
  static bool is_literal(std::string_view name) {
    return !name.empty() && name.find("${") == std::string_view::npos;
  }

  [[nodiscard]] bool is_full() const { return findings_.size() == kPeerReferencesShown; }

  // Each missing name is reported once, at its first use.
  void report(const std::string& what, const std::string& fix) {
    if (!is_full() && reported_.insert(what).second)
      findings_.push_back(warning({"peering", owner_}, what, fix));
  }

  const model::Catalog& catalog_;
  std::string owner_;
  std::set<std::string, model::NameLess> reported_;
  Findings findings_;
};

}  // namespace

Findings peer_reference_findings(const model::Catalog& catalog) {
  if (catalog.peering_rows().size() == 0) return {};
  PeerReferenceCheck references(catalog);
  for (const model::ConfigEntry* entry : catalog.config_entries()) references.check(*entry);
  for (const model::Intention* rule : catalog.intentions()) references.check(*rule);
  catalog.queries().each({},
                         [&](const Bytes&, const model::PreparedQuery& query) { references.check(query); });
  for (const model::Peering* peering : catalog.peerings()) references.check(*peering);
  return references.take_findings();
}

}  // namespace mesh::agent::doctor
