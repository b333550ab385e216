// Handler for /v1/mesh/rights, which tests permissions without using them.
#include <set>

#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/routes.h"
#include "model/acl/permit.h"
#include "model/names.h"
#include "model/policy/service_intentions.h"
#include "model/routing/entry_json.h"

namespace mesh::agent {

#define MESH_RIGHTS_CHECK_FIELDS(F)     \
  F(1, std::string, check, "Check", "") \
  F(2, bool, allowed, "Allowed", "")    \
  F(3, std::string, reason, "Reason", "")
struct RightsCheck {
  MESH_MESSAGE(RightsCheck, MESH_RIGHTS_CHECK_FIELDS)
};

#define MESH_RIGHTS_RESPONSE_FIELDS(F)                       \
  F(1, std::string, identity, "Identity", "")                \
  F(2, std::string, accessor, "AccessorID", "")              \
  F(3, std::string, description, "Description", "")          \
  F(4, model::AclMode, mode, "ACLMode", "")                  \
  F(5, ListOf<std::string>, key_prefixes, "KeyPrefixes", "") \
  F(6, ListOf<RightsCheck>, checks, "Checks", "")            \
  F(7, std::string, user, "User", "", kOmitEmpty)
struct RightsResponse {
  MESH_MESSAGE(RightsResponse, MESH_RIGHTS_RESPONSE_FIELDS)
};

MESH_MESSAGE_TABLE(RightsCheck, MESH_RIGHTS_CHECK_FIELDS)
MESH_MESSAGE_TABLE(RightsResponse, MESH_RIGHTS_RESPONSE_FIELDS)

namespace {

constexpr std::size_t kRightsChecksMax = 64;

// The result borrows from `check`.
Result<model::Need> parse_need(std::string_view check) {
  using model::AclResource;
  std::string_view name = check;
  const auto next_word = [&name] {
    const std::string_view word = name.substr(0, name.find(':'));
    name.remove_prefix(std::min(word.size() + 1, name.size()));
    return word;
  };
  const std::string_view subject = next_word();
  const auto access = enum_from_text<model::AclAccess>(next_word());
  const auto resource = enum_from_text<AclResource>(subject);
  const auto kind = model::config_kind(subject);
  if (!access || access == model::AclAccess::Deny || (!resource && !kind.ok() && subject != "tap"))
    return error(Code::Invalid, "check: \"{}\" is not RESOURCE:ACCESS[:NAME], such as key:write:app/", check);
  if (subject == "tap") return *need_of(Access::AgentSecrets, name);
  if (!resource) return model::need_of(*kind, name, *access);
  if (resource == AclResource::Intention) return model::intentions_to(name, *access);
  model::Need need{*resource, *access, has_names(*resource) ? name : std::string_view()};
  need.by_rule = resource == AclResource::Acl || resource == AclResource::Keyring ||
                 (resource == AclResource::Operator && access == model::AclAccess::Write);
  return need;
}

bool is_decided_locally(const model::Need& need, std::string_view node) {
  using model::AclResource;
  if (need.resource == AclResource::Agent) return model::same_name(need.name, node);
  return need.access == model::AclAccess::Read && need.resource != AclResource::Key &&
         need.resource != AclResource::Session && need.resource != AclResource::Keyring;
}

std::vector<std::string> readable_key_prefixes(const model::Catalog& catalog, const model::Rights& rights) {
  if (rights.allows(to_read(model::AclResource::Key))) return {""};
  if (rights.token() == nullptr) return {};
  std::set<std::string> prefixes;
  const auto add_policies = [&](const model::AclObject& holder) {
    for (const model::AclLink& link : holder.policies) {
      const model::AclObjectPtr policy = catalog.acl_object(model::AclKind::Policy, link.id);
      if (policy == nullptr) continue;
      for (const model::AclRule& rule : policy->rules)
        if (rule.resource == model::AclResource::Key && rights.allows(to_read(rule.resource, rule.name)))
          prefixes.insert(rule.name);
    }
  };
  add_policies(*rights.token());
  for (const model::AclLink& link : rights.token()->roles)
    if (const model::AclObjectPtr role = catalog.acl_object(model::AclKind::Role, link.id))
      add_policies(*role);
  return {prefixes.begin(), prefixes.end()};
}

// Of service-intentions and deletions, only Kind and Name are read.
Result<model::Command> command_to_test(const Call& call) {
  MESH_TRY(json, call.json_body());
  if (json.string_at("Kind") == model::kServiceIntentions)
    return model::make_command(model::IntentionDeleteCommand{.destination = json.string_at("Name")});
  MESH_TRY(kind, model::config_kind(json.string_at("Kind")));
  if (call.target().flag("delete"))
    return model::make_command(model::ConfigDeleteCommand{.kind = kind, .name = json.string_at("Name")});
  std::vector<std::string> ignored;
  MESH_TRY(entry, model::read_entry(json, ignored));
  return model::make_command(model::ConfigPutCommand{std::move(entry)});
}

}  // namespace

bool writes_some_policy(const model::Rights& rights) {
  using model::AclResource;
  return rights.allows(to_write(AclResource::Mesh)) ||
         rights.allows({AclResource::Service, model::AclAccess::Write, {}, model::Need::Of::Some}) ||
         rights.allows({AclResource::Intention, model::AclAccess::Write, {}, model::Need::Of::Some});
}

void handlers::mesh_entry_rights(std::unique_ptr<Call> call) {
  const auto command = command_to_test(*call);
  if (!command.ok()) return call->fail(command.error());
  model::Rights rights = server_side_rights(*call);
  const Status permitted = model::permit(rights, call->view().catalog, *command);
  if (!permitted.ok() && !writes_some_policy(rights)) return call->fail(permitted.error());
  call->reply_message(RightsCheck{"config", permitted.ok(), permitted.ok() ? "" : permitted.error().message});
}

void handlers::mesh_rights(std::unique_ptr<Call> call) {
  const std::vector<std::string_view> checks = call->target().query.all("check");
  if (checks.size() > kRightsChecksMax)
    return call->fail(error(Code::Invalid, "check: at most {} are allowed", kRightsChecksMax));
  const model::Catalog& catalog = call->view().catalog;
  const model::Rights at_servers = server_side_rights(*call);
  RightsResponse response{.accessor = call->target().bearer.accessor,
                          .mode = catalog.acl_mode(),
                          .key_prefixes = readable_key_prefixes(catalog, at_servers)};
  response.identity = response.accessor.empty() ? "anonymous" : "token";
  if (call->caller().trusted) response.identity = "operator";
  if (const model::AclObject* token = call->rights().token()) {
    response.description = token->description;
    response.user = token->user;
  }
  for (const std::string_view check : checks) {
    const auto need = parse_need(check);
    if (!need.ok()) return call->fail(need.error());
    // A copy, so that the test is not logged as a denied request.
    model::Rights rights =
        is_decided_locally(*need, call->view().local.node().name) ? call->rights() : at_servers;
    const bool allowed = rights.require(*need).ok();
    response.checks.push_back({std::string(check), allowed, allowed ? "" : rights.refusal()});
  }
  call->reply_message(response);
}

}  // namespace mesh::agent
