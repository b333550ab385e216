#include "agent/proxy_config/api_contracts.h"

#include <algorithm>

#include "agent/doctor/facts.h"
#include "base/telemetry/log.h"
#include "model/openapi/contract.h"
#include "model/openapi/uses.h"
#include "model/telemetry/checks.h"

namespace mesh::agent {
namespace {

// A contract of this size compiles in a few milliseconds, so a new route can have it from the start.
constexpr std::size_t kInlineContractBytes = std::size_t{128} << 10;
constexpr std::size_t kInlineContractsPerUpdate = 4;

}  // namespace

void ApiContracts::update(const AgentView& view) {
  const bool routes_changed = track_routes(view.catalog);
  const bool local_changed =
      std::exchange(local_revision_, view.local.definition_revision()) != view.local.definition_revision();
  if (!routes_changed && (!local_changed || routes_.empty())) return;
  const std::set<std::string> names = wanted_names(view.local);
  std::erase_if(wanted_, [&names](const auto& one) { return !names.contains(one.first); });
  if (const auto present = table_)
    for (const auto& [name, contract] : *present)
      if (!names.contains(name)) set(name, std::nullopt);
  std::size_t inline_count = 0;
  for (const std::string& name : names) {
    const EntryPtr entry = view.catalog.share_config_entry(model::ConfigKind::OpenApi, name);
    const auto [place, added] = wanted_.try_emplace(name);
    if (!added && place->second.entry == entry) continue;
    place->second = {entry};
    load(name, entry, inline_count);
  }
}

// Returns whether the contracts or their users have changed.
bool ApiContracts::track_routes(const model::Catalog& catalog) {
  bool changed = false;
  for (const model::ConfigChange& change : config_.update(catalog)) {
    const std::string key = model::config_key(change.kind, change.name);
    if (routes_.erase(key) != 0 || change.kind == model::ConfigKind::OpenApi) changed = true;
    if (change.entry == nullptr || model::contracts_used_by(*change.entry).empty()) continue;
    routes_[key] = catalog.share_config_entry(change.kind, change.name);
    changed = true;
  }
  return changed;
}

std::set<std::string> ApiContracts::wanted_names(const LocalState& local) const {
  std::set<std::string> services;
  for (const auto& [id, service] : local.services()) services.insert(model::fold_name(service.instance.name));
  const auto is_local = [&services](const model::EntryReference& gateway) {
    return services.contains(model::fold_name(gateway.name));
  };
  std::set<std::string> names;
  for (const auto& [key, route] : routes_)
    if (route->kind != model::ConfigKind::HttpRoute || std::ranges::any_of(route->parents, is_local))
      for (const model::RouteContract* filter : model::contracts_used_by(*route))
        names.insert(model::fold_name(filter->name));
  return names;
}

void ApiContracts::load(const std::string& name, const EntryPtr& entry, std::size_t& inline_count) {
  using model::openapi::Contract;
  if (entry == nullptr || !entry->contract) return finish(name, error(Code::NotFound, "it does not exist"));
  const Bytes& data = entry->contract->data;
  const auto previous = table_ != nullptr && table_->contains(name) ? table_->at(name) : nullptr;
  if (previous != nullptr && previous->data() == data) return;
  if (++inline_count <= kInlineContractsPerUpdate) {
    Compiled compiled = Contract::compile(data, kInlineContractBytes);
    if (compiled.ok() || compiled.error().code != Code::Overloaded) return finish(name, std::move(compiled));
  }
  wanted_[name].compiling = true;
  if (previous == nullptr) set(name, ContractPtr());  // requests wait for it
  queue_.run_latest(
      name, [entry] { return Contract::compile(entry->contract->data); },
      [this, name, entry](Compiled compiled) {
        const auto wanted = wanted_.find(name);
        if (wanted == wanted_.end() || wanted->second.entry != entry) return;
        finish(name, std::move(compiled));
        on_change_();
      });
}

void ApiContracts::finish(const std::string& name, Compiled compiled) {
  Wanted& wanted = wanted_[name];
  wanted.compiling = false;
  if (compiled.ok()) return set(name, std::move(*compiled));
  LOG_ERROR("cannot load an openapi entry", {"name", name}, {"error", compiled.error()});
  wanted.failure = compiled.error().message;
  set(name, std::nullopt);
}

void ApiContracts::set(const std::string& name, std::optional<ContractPtr> contract) {
  proxy::ContractTable next = table_ == nullptr ? proxy::ContractTable() : *table_;
  if (!contract)
    next.erase(name);
  else
    next[name] = std::move(*contract);
  table_ = next.empty() ? nullptr : std::make_shared<const proxy::ContractTable>(std::move(next));
}

bool ApiContracts::loading() const {
  return std::ranges::any_of(wanted_, [](const auto& one) { return one.second.compiling; });
}

void ApiContracts::add_facts(DoctorFacts& facts) const {
  for (const auto& [name, wanted] : wanted_)
    if (!wanted.failure.empty())
      facts.contracts.push_back(
          {model::FindingLevel::Error, "openapi", name,
           "routes that enforce it respond with 503, because it cannot be loaded: " + wanted.failure,
           fmt::format("import the document again with 'meshctl api import FILE --name {}'", name)});
}

}  // namespace mesh::agent
