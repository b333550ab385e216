#include "model/peering/export_entries.h"

#include <algorithm>
#include <set>

#include "model/faults.h"
#include "model/peering/peering.h"
#include "model/routing/config_entry.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(ServiceConsumer, MESH_SERVICE_CONSUMER_FIELDS)
MESH_MESSAGE_TABLE(SamenessMember, MESH_SAMENESS_MEMBER_FIELDS)

namespace {

void site_name_faults(std::string_view field, std::string_view name, Faults& faults) {
  if (!name.empty() && !is_dns_label(name))
    faults.add("{} \"{}\" is not valid; use up to {} letters, digits and hyphens", field,
               name.substr(0, kDnsLabelMax), kDnsLabelMax);
}

void exported_service_faults(const std::string& at, const GatewayBackend& service, Faults& faults) {
  if (service.name != kAnyService) faults.name(at + ".Name", service.name);
  if (service != GatewayBackend{.name = service.name, .consumers = service.consumers})
    faults.add("{}: an exported service accepts only Name and Consumers", at);
  if (service.consumers.empty()) faults.add("{}.Consumers is missing; list a Peer or SamenessGroup", at);
  faults.at_most(at + ".Consumers", service.consumers.size(), kPeeringsMax);
  if (service.consumers.size() > kPeeringsMax) return;
  for (const ServiceConsumer& consumer : service.consumers) {
    if (consumer.peer.empty() == consumer.sameness_group.empty())
      return faults.add("{}.Consumers: specify exactly one of Peer and SamenessGroup", at);
    site_name_faults(at + ".Consumers.Peer", consumer.peer, faults);
    site_name_faults(at + ".Consumers.SamenessGroup", consumer.sameness_group, faults);
  }
}

bool names_peers(const ServiceTarget& target) {
  return !target.peer.empty() || !target.sameness_group.empty();
}

void target_site_faults(const std::string& at, const ServiceTarget& target, Faults& faults) {
  site_name_faults(at + ".Peer", target.peer, faults);
  site_name_faults(at + ".SamenessGroup", target.sameness_group, faults);
  if (target.datacenter.empty() ? !target.peer.empty() && !target.sameness_group.empty()
                                : names_peers(target))
    faults.add("{}: Datacenter, Peer and SamenessGroup are mutually exclusive; specify only one", at);
}

void failover_site_faults(const std::string& at, const ServiceFailover& failover, Faults& faults) {
  site_name_faults(at + ".SamenessGroup", failover.sameness_group, faults);
  if (!failover.sameness_group.empty() && !failover.datacenters.empty())
    faults.add("{}: Datacenters and SamenessGroup are mutually exclusive; specify only one", at);
  for (const ServiceTarget& target : failover.targets) {
    target_site_faults(at + ".Targets", target, faults);
    if (!target.sameness_group.empty())
      faults.add("{0}.Targets cannot contain a SamenessGroup; set {0}.SamenessGroup instead", at);
  }
}

}  // namespace

void exported_services_faults(const ConfigEntry& entry, Faults& faults) {
  if (entry.name != kExportedServicesName)
    faults.add("Name of exported-services must be {}", kExportedServicesName);
  faults.at_most("Services", entry.services.size(), kExportedServicesMax);
  if (entry.services.size() > kExportedServicesMax) return;
  for (std::size_t i = 0; i < entry.services.size(); ++i)
    exported_service_faults(fmt::format("Services[{}]", i), entry.services[i], faults);
}

void sameness_group_faults(const ConfigEntry& entry, Faults& faults) {
  site_name_faults("Name", entry.name, faults);
  if (entry.members.empty()) faults.add("Members is missing; list at least one Peer");
  faults.at_most("Members", entry.members.size(), kPeeringsMax);
  if (entry.members.size() > kPeeringsMax) return;
  std::set<std::string> sites;
  for (const SamenessMember& member : entry.members) {
    site_name_faults("Members.Peer", member.peer, faults);
    if (member.partition != (member.peer.empty() ? "default" : "")) {
      faults.add("Members: specify either a Peer, or Partition \"default\" for this cluster");
    } else if (!sites.insert(fold_name(member.peer)).second) {
      faults.add("Members: {}{} is listed twice", member.peer.substr(0, kDnsLabelMax), member.partition);
    }
  }
  if (entry.default_for_failover && !entry.include_local && !sites.contains(""))
    faults.add("DefaultForFailover requires this cluster to be a member; set IncludeLocal");
}

void peer_field_faults(const ConfigEntry& entry, Faults& faults) {
  if (std::ranges::any_of(entry.services, [](const GatewayBackend& one) { return !one.consumers.empty(); }))
    faults.add("Services.Consumers is valid only in exported-services");
  target_site_faults("Redirect", entry.redirect, faults);
  for (const auto& [subset, failover] : entry.failover)
    failover_site_faults(fmt::format("Failover[{}]", subset.substr(0, kDnsLabelMax)), failover, faults);
  if (!entry.upstream_config.defaults.peer.empty())
    faults.add("UpstreamConfig.Defaults cannot have a Peer; put its settings in Overrides");
  for (const UpstreamSettings& upstream : entry.upstream_config.overrides)
    site_name_faults("UpstreamConfig.Overrides.Peer", upstream.peer, faults);
}

}  // namespace mesh::model
