#include "agent/doctor/chains.h"

#include "model/acl/chain_guard.h"

namespace mesh::agent::doctor {

Findings chain_findings(const model::Catalog& catalog) {
  constexpr std::size_t kChainFindingsShown = 32;
  Findings out;
  for (const auto kind : {model::ConfigKind::ApiGateway, model::ConfigKind::IngressGateway})
    for (const model::ConfigEntry* gateway : catalog.config_entries(kind))
      for (const std::string& text : withheld_chains(catalog, gateway->name))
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
