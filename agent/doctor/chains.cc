#include "agent/doctor/chains.h"

#include "model/acl/chain_guard.h"

namespace mesh::agent::doctor {
namespace {

std::set<std::string> known_ingress_services(const model::Catalog& catalog, const LocalState& local,
                                             const std::string& gateway) {
  std::set<std::string> services;
  for (const auto& [id, service] : local.services())
    if (model::same_name(service.instance.name, gateway))
      services.merge(host_ingress_services(service.instance));
  if (!catalog.is_partial())
    for (const model::InstanceView& view : catalog.instances_of(gateway))
      services.merge(host_ingress_services(*view.instance));
  return services;
}

}  // namespace

Findings chain_findings(const model::Catalog& catalog, const LocalState& local) {
  constexpr std::size_t kChainFindingsShown = 32;
  Findings out;
  for (const auto kind : {model::ConfigKind::ApiGateway, model::ConfigKind::IngressGateway})
    for (const model::ConfigEntry* gateway : catalog.config_entries(kind))
      for (const std::string& text :
           withheld_chains(catalog, gateway->name, known_ingress_services(catalog, local, gateway->name)))
        out.push_back(warning({"routes", gateway->name}, "blocked by the gateway: " + text,
                              std::string(model::kWithheldChainFix)));
  for (const model::ConfigEntry* entry : catalog.config_entries())
    if (std::string text = check_entry_chains(catalog, *entry).fault; !text.empty())
      out.push_back(warning({"routes", config_name(entry->kind, entry->name)}, std::move(text),
                            "a service that this entry refers to has changed; update or delete the entry"));
  if (out.size() > kChainFindingsShown) out.resize(kChainFindingsShown);
  return out;
}

}  // namespace mesh::agent::doctor
