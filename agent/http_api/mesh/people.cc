// The handlers of /v1/mesh/people and /v1/mesh/forwarding-hosts. People's tokens are created in v1/acl.cc.
#include <fmt/ranges.h>

#include <set>

#include "agent/http_api/call.h"
#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"
#include "model/acl/oidc_login.h"
#include "model/policy/people_list.h"

namespace mesh::agent {
namespace {

// Any other issuer is a mistake, because no login could ever match it.
Result<std::string> chosen_issuer(const model::Catalog& catalog, const std::string& wanted) {
  std::set<std::string> issuers;
  for (const model::AclObjectPtr& method : catalog.acl_objects(model::AclKind::AuthMethod))
    if (model::is_oidc_method(*method)) issuers.insert(method->method->config.discovery_url);
  if (issuers.contains(wanted)) return wanted;
  if (issuers.size() == 1 && wanted.empty()) return *issuers.begin();
  if (issuers.empty())
    return error(Code::Invalid,
                 "there is no auth method of type oidc; set up single sign-on first, or issue a token with "
                 "'meshctl acl token create --person NAME'");
  return error(Code::Invalid, "the issuer must be one of: {}", fmt::join(issuers, ", "));
}

Result<model::Command> principal_command(const Call& call) {
  MESH_TRY_STATUS(model::check_people_supported(call.view().catalog));
  MESH_TRY(body, call.body_as<model::Principal>());
  MESH_TRY(issuer, chosen_issuer(call.view().catalog, body.issuer));
  const model::Principal wanted{
      .name = model::principal_name(call.argument(0)), .issuer = issuer, .subject = body.subject};
  MESH_TRY_STATUS(model::check_principal(wanted));
  return model::make_command(model::PrincipalPutCommand{wanted});
}

void write_people_change(std::unique_ptr<Call> call, model::Command command) {
  apply_and_show(
      std::move(call), std::move(command),
      [](Call& done, const AgentView&, const model::CommandResult& result) { answer_applied(done, result); });
}

void set_forwarding(std::unique_ptr<Call> call, bool enabled) {
  model::Command command = model::make_command(model::ForwarderPutCommand{call->argument(0), enabled});
  write_people_change(std::move(call), std::move(command));
}

}  // namespace

Status handlers::people_list(Reading& reading) {
  const model::Catalog& catalog = reading.catalog();
  MESH_TRY_STATUS(model::check_people_supported(catalog));
  const std::string_view name = reading.target().query.get("name").value_or("");
  if (!reading.newer(catalog.acl_index()) || reading.defer(name.empty() ? catalog.principals().size() : 1))
    return {};
  write_json(reading.json(), model::list_people(catalog, name.empty() ? "" : model::principal_name(name),
                                                reading.view().made_at));
  return {};
}

void handlers::principal_put(std::unique_ptr<Call> call) {
  auto command = principal_command(*call);
  command.ok() ? write_people_change(std::move(call), std::move(*command)) : call->fail(command.error());
}

void handlers::principal_delete(std::unique_ptr<Call> call) {
  model::Command command =
      model::make_command(model::PrincipalDeleteCommand{model::principal_name(call->argument(0))});
  write_people_change(std::move(call), std::move(command));
}

void handlers::forwarding_host_put(std::unique_ptr<Call> call) { set_forwarding(std::move(call), true); }
void handlers::forwarding_host_delete(std::unique_ptr<Call> call) { set_forwarding(std::move(call), false); }

}  // namespace mesh::agent
