#include "agent/proxy_config/login_source.h"

#include <utility>

#include "agent/doctor/facts.h"
#include "agent/proxy/snapshot/snapshot.h"
#include "model/policy/login_routes.h"
#include "model/telemetry/checks.h"

namespace mesh::agent {

void LoginSource::update(const AgentView& view) {
  const std::array inputs{view.local.definition_revision(), view.catalog.config_index()};
  bool changed = view.replica_ready && std::exchange(inputs_, inputs) != inputs;
  if (changed) find_providers(view);
  for (auto& [name, provider] : providers_) {
    const std::string* secrets = keys_.secret(model::ConfigKind::JwtProvider, name);
    if (secrets == nullptr || *secrets == provider.secrets) continue;
    provider.secrets = *secrets;
    changed = true;
  }
  if (changed) rebuild();
}

void LoginSource::find_providers(const AgentView& view) {
  providers_.clear();
  gateways_.clear();
  for (const auto& [id, service] : view.local.services()) {
    for (const std::string& name : model::login_providers_of(view.catalog, service.instance)) {
      std::vector<std::string>& headers = gateways_[service.instance.name];
      Provider& provider = providers_[name];
      auto entry = view.catalog.share_config_entry(model::ConfigKind::JwtProvider, name);
      if (entry == nullptr || !entry->oidc) continue;
      for (const auto& [header, claim] : entry->oidc->claim_headers) headers.push_back(header);
      provider.entry = std::move(entry);
    }
  }
}

void LoginSource::rebuild() {
  logins_.reset();
  if (gateways_.empty()) return;
  auto logins = std::make_shared<proxy::Logins>();
  logins->gateways = gateways_;
  for (const auto& [name, provider] : providers_)
    if (auto secrets = decode<model::OidcSecrets>(provider.secrets);
        secrets.ok() && !secrets->cookie_key.empty() && provider.entry && secrets->belong_to(*provider.entry))
      logins->secrets[name] = std::make_shared<const model::OidcSecrets>(std::move(*secrets));
  logins_ = std::move(logins);
}

void LoginSource::contribute(ProxyFeedInput&, proxy::SourcedParts& parts) const { parts.logins = logins_; }

void LoginSource::add_facts(DoctorFacts& facts) const {
  for (const auto& [name, provider] : providers_) {
    const auto add = [&, &where = name](std::string_view cause, std::string fix) {
      facts.logins.push_back({model::FindingLevel::Error, "login", where,
                              fmt::format("routes that require this login respond with 503: {}", cause),
                              std::move(fix)});
    };
    if (!provider.entry)
      add("there is no such jwt-provider with OIDC", "create it, or correct Login in the http-route");
    else if (provider.entry->sealed_key.empty())
      add("the jwt-provider has no secrets", "write the jwt-provider again, with its OIDC.ClientSecret");
    else if (!logins_->secrets.contains(name))
      add("its secrets have not been fetched", "check that the servers are reachable and have a leader");
  }
}

}  // namespace mesh::agent
