#include "agent/proxy/auth/admission.h"

#include <algorithm>

#include "agent/proxy/auth/caller.h"

namespace mesh::proxy {

using model::ReasonCode;

MESH_MESSAGE_TABLE(AllowedRequest, MESH_ALLOWED_REQUEST_FIELDS)

namespace {

// If so, no local service gains anything by hiding its identity. Routes may lead to any service.
bool all_services_may_call(const ProxySnapshot& snapshot, const std::string& service) {
  const auto& rules = snapshot.processes->rules();
  if (find_chain(snapshot, service) != nullptr) return rules.empty();
  return std::all_of(rules.begin(), rules.end(), [&](const ProcessRule& rule) {
    const model::Decision decision = authorize(snapshot, rule.service, service);
    return decision.allowed && !decision.by_request;
  });
}

}  // namespace

Admission::Identity Admission::identify_process(const CallerFacts& facts, const ServiceName& service,
                                                const ServiceBind* bind) const {
  if (bind != nullptr && !bind->container.empty()) {
    if (!bind->owner.empty()) return {CallerName::of_service(bind->owner), std::nullopt};
    return {{}, EndReport{ReasonCode::CallerNotAllowed, bind->container + " is not registered", {}}};
  }
  if (!facts.foreign && bind != nullptr && bind->calls_as_owner)
    return {CallerName::of_service(bind->owner), std::nullopt};
  Caller caller = facts.foreign ? Caller{} : caller_of(*snapshot_, facts, cgroups_);
  const auto reject = [&caller](ReasonCode reason, std::string text) {
    return Identity{caller.source, EndReport{reason, std::move(text), {}}};
  };
  if (facts.foreign)
    return reject(ReasonCode::CallerNotAllowed,
                  "the client socket does not belong to a process on this host");
  if (!caller.unsure.empty())
    return reject(ReasonCode::CallerAmbiguous,
                  fmt::format("{} may be {}: its cgroup was created after the last scan, and {} has more "
                              "than {} cgroups; retry in a few seconds",
                              describe(facts), caller.unsure, caller.unsure, kCgroupWalkMax));
  if (!caller.rival.empty())
    return reject(
        ReasonCode::CallerAmbiguous,
        fmt::format(
            "the process rules of {} and {} both match {}; make one more specific (process: unit and user)",
            caller.source, caller.rival, describe(facts)));
  const bool user_unknown =
      facts.closed && (caller.source.is_local_node() || !why_no_service(*snapshot_, facts, cgroups_).empty());
  if (user_unknown && !service.empty() && !all_services_may_call(*snapshot_, service))
    return reject(ReasonCode::CallerAmbiguous,
                  fmt::format("the caller closed its socket before it was identified, and not every local "
                              "service may call {}; have it wait for the server to close first",
                              service));
  if (bind != nullptr && !may_use_bind(*snapshot_, caller.source, bind->owner))
    return reject(ReasonCode::CallerNotAllowed,
                  fmt::format("{} is reserved for service {}, which does not include {}; run the caller as "
                              "that service or add it to the process rule of {}",
                              bind->at.to_string(), bind->owner, describe(facts), bind->owner));
  return {std::move(caller.source), std::nullopt};
}

Result<CallNames> Admission::identify_peer(std::span<const std::string> uris,
                                           std::string_view server_name) const {
  if (auto call = remote_call(server_name, *snapshot_)) {
    MESH_TRY(caller, remote_source(uris, *call->site->trust));
    return CallNames{std::move(caller), ServiceName::local(std::move(call->service))};
  }
  MESH_TRY(source, person_or_source_of(uris, *snapshot_));
  MESH_TRY(service, service_of(server_name, {snapshot_->trust_domain, snapshot_->datacenter}));
  return CallNames{std::move(source), ServiceName::local(std::move(service))};
}

Status Admission::enter(const Party& party, bool force) {
  if (force) return budget_.take(party, ConnectionBudget::kAnyway);
  const auto service = find_endpoints(*snapshot_, party.service);
  const bool has_limit = service != nullptr && service->connections_max != 0;
  return budget_.take(party, has_limit ? service->connections_max : limits_.connections_per_service_max);
}

Result<std::shared_ptr<void>> Admission::take_slot(const Party& party, bool force) {
  MESH_TRY_STATUS(enter(party, force));
  return std::shared_ptr<void>(&budget_, [party](ConnectionBudget* all) { all->leave(party); });
}

std::shared_ptr<void> Admission::try_enter(const Party& party) {
  auto slot = take_slot(party, false);
  return slot.ok() ? std::move(*slot) : nullptr;
}

Status Admission::begin_setup(const Party& party) {
  if (pending_.take(party.name(), limits_.pending_max)) return {};
  return error(Code::Overloaded, "too many pending connections ({} in total, {} from {}); reuse connections",
               pending_.taken(), pending_.of(party.name()), party.name());
}

model::Decision Admission::authorize(const CallerName& source, const ServiceName& service,
                                     const model::HttpFacts* request) const {
  model::Decision decision = proxy::authorize(*snapshot_, source.text(), service.text(), request);
  if (request == nullptr && decision.reason == ReasonCode::Connected && !decision.granted &&
      snapshot_->authorizers->contains(service.text()))
    decision = {false, ReasonCode::DeniedByAuthorizer, {}};
  return decision;
}

bool Admission::awaits_regexes(const CallerName& source, const ServiceName& service) const {
  return snapshot_->compiling != nullptr && !snapshot_->rules->is_compiled_for(source.text(), service.text());
}

// A token cannot be verified without keys. Their arrival triggers another recheck.
std::optional<EndReport> Admission::recheck(const model::Decision& latest) {
  if (latest.allowed || latest.reason == ReasonCode::NoTokenKeys) return std::nullopt;
  return EndReport{ReasonCode::NoLongerAllowed, "policy changed", latest.rule};
}

// A deregistered instance keeps its connections, because a service deregisters before it drains.
std::optional<EndReport> Admission::recheck_instance(std::string_view id, const ServiceName& service) const {
  const LocalInstance* instance = find_instance(*snapshot_, id);
  if (instance == nullptr || instance->service == service.text()) return std::nullopt;
  return EndReport{ReasonCode::InstanceReplaced, "the instance ID now belongs to another service", {}};
}

std::optional<EndReport> Admission::recheck_export(const CallerName& source,
                                                   const ServiceName& service) const {
  if (!source.is_remote() || snapshot_->rules->exports_to(source.text(), service.text())) return std::nullopt;
  return EndReport{ReasonCode::NoLongerAllowed, "the service is no longer exported to the peer", {}};
}

net::Address original_client(std::string_view reported, const net::Endpoint& agent,
                             const CallerName& source) {
  if (source.is_remote()) return agent.address();
  const auto client = net::Address::parse(reported);
  if (client.ok() && !client->ip.is_loopback()) return *client;
  return {agent.address().ip, client.ok() ? client->port : std::uint16_t{0}};
}

}  // namespace mesh::proxy
