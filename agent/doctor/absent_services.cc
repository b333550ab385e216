#include "agent/doctor/absent_services.h"

#include <algorithm>
#include <optional>

#include "agent/claims/conflict_check.h"
#include "agent/identity/certificate_keeper.h"
#include "model/cluster/migration.h"
#include "model/names.h"
#include "model/routing/terminating_gateway.h"
#include "model/service/udp_ports.h"

namespace mesh::agent::doctor {
namespace {

struct AbsenceCause {
  std::string why;
  std::string fix;
};

std::vector<const model::ServiceInstance*> instances_here(const AgentView& view, const std::string& name) {
  std::vector<const model::ServiceInstance*> found;
  for (const auto& [id, service] : view.local.services())
    if (model::same_name(service.instance.name, name)) found.push_back(&service.instance);
  return found;
}

std::optional<AbsenceCause> name_cause(const AgentView& view, const std::string& service) {
  const std::string name = model::ServiceKey::parse(service).name;
  if (model::is_mesh_name(name) || view.catalog.mesh_name(service) != nullptr) return std::nullopt;
  // Unless it is registered, "db.mesh:80" is an address in place of a name, which has its own hint.
  if (name.find_first_of(".:/") != std::string::npos && !view.catalog.has_service(service) &&
      instances_here(view, service).empty())
    return std::nullopt;
  if (model::is_reserved_name(name))
    return AbsenceCause{"DNS reserves this name, so the service can only be listed in the catalog",
                        "rename the service"};
  return AbsenceCause{"the name is not a DNS label, so the service can only be listed in the catalog",
                      "rename the service; use at most 63 letters, digits and hyphens"};
}

std::optional<AbsenceCause> join_token_cause(const RegistrationFacts& facts, const std::string& service) {
  if (std::ranges::find(facts.forbidden, service) == facts.forbidden.end()) return std::nullopt;
  return AbsenceCause{"it is configured on this host, but the host's join token does not allow it",
                      "add the service with 'meshctl cluster allowed-services' on a server"};
}

std::optional<AbsenceCause> instance_cause(const model::Catalog& catalog, const model::InstanceView& view) {
  const model::ServiceInstance& instance = *view.instance;
  const std::string which = fmt::format("{} on {}", instance.id, view.node->name);
  const std::string_view origin = model::migration_origin(*view.node);
  if (catalog.check(view.node->id, conflict_check_id(instance.id)) != nullptr)
    return AbsenceCause{fmt::format("{} receives no calls, because {}", which, kPortConflictReason),
                        std::string(kPortConflictFix)};
  if (instance.ports.empty() && !model::has_udp_ports(instance))
    return AbsenceCause{which + " has no port", "set port in its definition"};
  if (origin == model::kFromConsulAgent || origin == model::kFromHold)
    return AbsenceCause{which + " is a copy of an instance that still runs in Consul",
                        "move that host to the mesh, or call the service by its .service name"};
  if (instance.owner == model::Owner::Agent) return std::nullopt;
  const std::vector<std::string> gateways = model::terminating_gateway_names(catalog, instance.name);
  if (model::is_external(instance) && !gateways.empty())
    return AbsenceCause{
        fmt::format("{} is external, and the terminating gateway {} has no instance", which, gateways[0]),
        fmt::format("register {} with kind: terminating-gateway on a host", gateways[0])};
  return AbsenceCause{which + " was written to the catalog directly, so no agent accepts connections for it",
                      "register it with an agent, or add the service to a terminating-gateway entry"};
}

std::optional<AbsenceCause> destination_cause(const RegistrationFacts& facts, const std::string& service) {
  if (auto cause = name_cause(facts.view, service)) return cause;
  if (model::is_peer_key(service)) return std::nullopt;
  const std::vector<model::InstanceView> instances = facts.view.catalog.instances_of(service);
  if (!instances.empty()) return instance_cause(facts.view.catalog, instances.front());
  if (instances_here(facts.view, service).empty()) return join_token_cause(facts, service);
  return AbsenceCause{"it is registered on this host, but has not reached the catalog",
                      "run 'meshctl doctor'; if the servers rejected it, the agent's log has their reason"};
}

// Empty while the first request for a certificate is in flight.
std::optional<AbsenceCause> certificate_cause(const RegistrationFacts& facts, const std::string& service) {
  if (!model::is_mesh_name(service) || instances_here(facts.view, service).empty()) return std::nullopt;
  const auto held = std::ranges::find(facts.certificates, service, &CertificateFact::service);
  if (held == facts.certificates.end() || held->not_after || held->failure.empty()) return std::nullopt;
  return AbsenceCause{"the certificate request failed: " + held->failure, "run 'meshctl doctor'"};
}

void add_cause(model::Finding& step, AbsenceCause cause) {
  step.what += ": " + cause.why;
  step.fix = std::move(cause.fix);
}

void explain_source(const RegistrationFacts& facts, const std::string& source, Findings& steps) {
  if (!model::is_service_source(source) || model::is_peer_key(source)) return;
  auto cause = name_cause(facts.view, source);
  if (!cause) cause = certificate_cause(facts, source);
  const auto uncertified = std::ranges::find(steps, model::CheckName("certificate"), &model::Finding::check);
  if (cause && uncertified != steps.end()) return add_cause(*uncertified, std::move(*cause));
  if (!cause) cause = join_token_cause(facts, source);
  if (cause)
    steps.insert(steps.begin(),
                 warning({"certificate", source}, "has no identity in the mesh: " + cause->why, cause->fix));
}

// The proxy knows only a rule's ID, which does not tell a person's own rule from that of a group.
void name_deciding_source(const model::Catalog& catalog, model::Finding& step) {
  const auto name_among = [&step](const auto& rules) {
    for (const auto* rule : rules)
      if (const std::size_t at = step.what.find(rule->id); at != std::string::npos)
        return void(step.what.insert(std::min(step.what.find_first_of(" ,", at), step.what.size()),
                                     " for " + rule->source));
  };
  name_among(catalog.grants());
  name_among(catalog.intentions());
}

// The proxy tracks no logins until a host is enabled.
void explain_person(const model::Catalog& catalog, Findings& steps) {
  for (model::Finding& step : steps) {
    if (step.check == "policy") name_deciding_source(catalog, step);
    if (step.check == "caller" && catalog.forwarders().size() == 0)
      step = warning({"caller", step.where}, "cannot connect, because no host forwards for people",
                     "meshctl people enable HOST");
  }
  if (const auto caller = std::ranges::find(steps, model::CheckName("caller"), &model::Finding::check);
      caller != steps.end())
    steps.insert(caller + 1,
                 ok({"client addresses", "the destination's hosts"},
                    "were not checked for meshd-steer, which people need; run 'meshctl doctor' there"));
}

void explain_missing_instances(const RegistrationFacts& facts, Findings& steps) {
  std::string explained;
  for (auto step = steps.begin(); step != steps.end();) {
    const bool no_instances = step->check == "instances" && has_cause(*step, ErrorCause::NoInstances);
    if (no_instances && step->where == explained) {
      step = steps.erase(step);
      continue;
    }
    const bool no_address = step->check == "address" && step->level == model::FindingLevel::Error;
    if (auto cause = no_address || no_instances ? destination_cause(facts, step->where) : std::nullopt) {
      if (no_instances) {
        step->what = "is not in the mesh (NO_HEALTHY_INSTANCE)";
        step->cause.clear();
      }
      add_cause(*step, std::move(*cause));
      explained = step->where;
    }
    ++step;
  }
}

// These instances are healthy in the catalog, so that only their own host knows of the fault.
void explain_local_instances(const RegistrationFacts& facts, const std::string& service, Findings& steps) {
  if (const auto cause = certificate_cause(facts, service))
    steps.push_back(warning({"certificate", service},
                            "other hosts cannot call its instances on this host: " + cause->why, cause->fix));
  for (const model::ServiceInstance* instance : instances_here(facts.view, service)) {
    if (facts.view.catalog.check(facts.view.local.node().id, conflict_check_id(instance->id)) != nullptr)
      continue;
    const auto local = facts.snapshot.instances->find(instance->id);
    if (!instance->ports.empty() && local != facts.snapshot.instances->end() && local->second.dial.empty())
      steps.push_back(warning({"instances", fmt::format("{} on {}", instance->id, facts.snapshot.node_name)},
                              fmt::format("its address {} does not resolve", instance->address),
                              "correct address in its definition, or check this host's resolver"));
  }
}

}  // namespace

void explain_absent_services(const RegistrationFacts& facts, const model::ExplainQuestion& question,
                             Findings& steps) {
  explain_source(facts, question.source, steps);
  if (model::is_principal_source(question.source)) explain_person(facts.view.catalog, steps);
  explain_missing_instances(facts, steps);
  explain_local_instances(facts, question.destination, steps);
}

}  // namespace mesh::agent::doctor
