#include "agent/http_api/mesh/forward_check.h"

#include <fmt/ranges.h>

#include "model/names.h"
#include "model/policy/authorize.h"
#include "model/policy/signed_in.h"

namespace mesh::agent {
namespace {

Result<model::NamePort> forwarded_port(const model::Catalog& catalog, const std::string& service,
                                       std::string_view wanted) {
  const model::Name* name = catalog.mesh_name(service);
  if (name == nullptr) return error(Code::NotFound, "no service {} is registered", service);
  if (name->ports.empty())
    return error(Code::NotFound, "service {} has no instance with a TCP port", service);
  std::vector<std::string> offered;
  for (const model::NamePort& port : name->ports) {
    if (port.name == (wanted.empty() ? model::kMainPort : wanted)) return port;
    if (std::to_string(port.mesh_port) == wanted) return port;
    offered.push_back(fmt::format("{} ({})", port.name, port.mesh_port));
  }
  if (wanted.empty()) return name->ports.front();
  return error(Code::NotFound, "service {} has no such TCP port; it declares {}", service,
               fmt::join(offered, ", "));
}

}  // namespace

Result<ForwardPlan> plan_forward(const model::Catalog& catalog, const model::Node& host,
                                 const ForwardQuestion& question, WallTime now) {
  const model::AclObjectPtr token = catalog.acl_object(model::AclKind::Token, question.accessor);
  if (token == nullptr || token->has_expired(now))
    return error(Code::Unauthenticated, "the token is missing, unknown or expired")
        .because(ErrorCause::UnknownToken);
  const model::Principal* person = model::person_of_token(catalog, question.accessor, now);
  if (person == nullptr)
    return error(Code::Denied,
                 "the token is not a person's; a login needs a binding rule for {}, or an operator can run "
                 "'meshctl acl token create --person NAME'",
                 model::kPersonTemplate);
  if (catalog.forwarders().find(host.id.text()) == nullptr)
    return error(Code::Denied,
                 "{0} may not forward connections; an operator can run 'meshctl people enable {0}'",
                 host.name);
  ForwardPlan plan{
      {model::fold_name(person->name), model::fold_name(question.service), {}, token->expires_at}};
  const std::string& service = plan.check.service;
  if (!model::is_dns_label(service))
    return error(Code::Invalid,
                 "the service's name must be a DNS label; only this cluster's services can be forwarded");
  if (!model::rules_for(catalog, service, now).allows_any(plan.check.person, service)) {
    plan.verdict = error(Code::Denied, "{}", model::denial_for_person(plan.check.person, service));
  } else if (auto port = forwarded_port(catalog, service, question.port); port.ok()) {
    plan.check.port = port->name;
    plan.protocol = port->protocol;
  } else {
    plan.verdict = std::move(port).error().because(ErrorCause::MissingEntry);
  }
  return plan;
}

}  // namespace mesh::agent
