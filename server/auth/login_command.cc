#include "server/auth/login_command.h"

#include <algorithm>
#include <set>

#include "base/telemetry/log.h"
#include "model/acl/group_claim.h"
#include "model/names.h"
#include "server/auth/token_secret_service.h"
#include "server/rpc/validate.h"
#include "server/state/levels.h"

namespace mesh::server {
namespace {

// Only single sign-on counts, because an auth method of type jwt need not check the issuer.
std::optional<model::Principal> person_of_login(const model::AclObject& method, const model::AclObject& token,
                                                const JsonValue& claims) {
  if (!model::is_oidc_method(method) ||
      std::ranges::count(token.templated, model::kPersonTemplate, &model::AclTemplatedPolicy::name) == 0)
    return std::nullopt;
  const model::JwtLogin& config = method.method->config;
  std::set<std::string> groups;
  for (std::string& group : model::mapped_list(config, claims, model::kGroupsList))
    if (!group.empty() &&
        model::text_fault(group, model::kPrincipalTextBytesMax).empty())  // no rule names others
      groups.insert(std::move(group));
  return model::Principal{.name = model::person_name_for(token.user),
                          .issuer = config.discovery_url,
                          .subject = std::string(claims.view_at("sub")),
                          .groups = {groups.begin(), groups.end()}};
}

}  // namespace

std::string login_node(const ServiceParts& parts, const net::RpcPeer& peer) {
  const model::Member* member = parts.state().member(peer.id.empty() ? parts.node_id : peer.id);
  return member == nullptr ? std::string() : member->name;
}

Result<model::Command> login_command(const ServiceParts& parts, const model::AclObjectPtr& method,
                                     const JsonValue& claims, model::AclPutCommand put,
                                     std::string_view node) {
  const model::Catalog& catalog = parts.state().catalog();
  if (catalog.acl_object(model::AclKind::AuthMethod, method->id) != method)
    return error(Code::Unavailable, "the auth method changed during the login; retry");
  MESH_TRY(token, model::bound_token(catalog, *method, claims, std::move(put.object)));
  for (const model::AclTemplatedPolicy& policy : token.templated)
    if (std::ranges::count(model::acl_templates(), policy.name, &model::AclTemplate::name) == 0)
      return error(Code::Invalid,
                   "no templated policy \"{}\", but a binding rule of the auth method {} names it; an "
                   "operator must correct the rule: /v1/acl/templated-policies lists the valid names",
                   policy.name, method->name);
  MESH_TRY(rules, model::rules_of(token, catalog.cluster()->datacenter));
  token.rules = std::move(rules);
  if (cluster_supports(parts.state(), model::kPeopleLevel))
    put.person = person_of_login(*method, token, claims);
  // The login would remove the person from all groups, including those that a rule denies.
  if (put.person && !model::maps_groups(method->method->config) &&
      model::issuers_with_groups(catalog).contains(put.person->issuer))
    return error(
        Code::Denied,
        "the auth method {} must map groups in ListClaimMappings, because another one of its issuer does",
        method->name);
  put.object = std::move(token);
  if (method->method->token_life != Duration{}) put.life = method->method->token_life;
  model::Command command = model::make_command(std::move(put));
  command.by = fmt::format("a login by {} on {}", method->name, node);
  MESH_TRY_STATUS(validate(command));
  MESH_TRY_STATUS(seal_token_secrets(parts.ca, catalog, command));
  return command;
}

Error with_ca_remedy(const model::JwtLogin& config, const Error& why) {
  if (why.cause != ErrorCause::UntrustedIssuer) return why;
  return why.reworded("{}; for a private CA, put its root certificate in the auth method's {}", why.message,
                      config.jwks_url.empty() ? "OIDCDiscoveryCACert" : "JWKSCACert");
}

Error login_failure(std::string_view method, std::string_view node, const Error& why) {
  LOG_INFO("login denied", {"method", method}, {"node", node}, {"why", why});
  const bool of_token =
      why.code == Code::Unauthenticated || why.code == Code::Denied || why.code == Code::Invalid;
  return of_token ? error(Code::Denied, "Permission denied: login failed: {}", why.message) : why;
}

}  // namespace mesh::server
