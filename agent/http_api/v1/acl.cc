// Handlers of tokens, policies and roles: /v1/acl/. Reads from the view, writes by the servers. Rows have only a secret's hash; see token_secrets.h for readable ones.
#include <algorithm>

#include "agent/http_api/call.h"
#include "agent/http_api/read_headers.h"
#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/token_secrets.h"
#include "agent/http_api/token_store.h"
#include "agent/http_api/v1/shapes.h"
#include "base/text/base64.h"
#include "base/hash.h"
#include "model/acl/auth_method_json.h"
#include "model/acl/login.h"
#include "model/acl/oidc_login.h"
#include "model/names.h"
#include "model/policy/people_list.h"
#include "net/crypto/random_uuid.h"

namespace mesh::agent {
namespace {

using model::AclKind;
using model::AclObject;
using model::kHiddenSecret;

// What a request says beside the object. ExpirationTTL has no security flag, because every released meshctl sends "" for none.
#define MESH_ACL_EXTRAS_FIELDS(F)                                                           \
  F(1, std::string, secret, "SecretID|BootstrapSecret|Token", "a UUID; default: a new one") \
  F(2, Duration, life, "ExpirationTTL", "of a new token")                                   \
  F(3, std::optional<model::AclMode>, mode, "Mode", "of /v1/mesh/acl")
struct AclExtras {
  MESH_MESSAGE(AclExtras, MESH_ACL_EXTRAS_FIELDS)
};
MESH_MESSAGE_TABLE(AclExtras, MESH_ACL_EXTRAS_FIELDS)

// With their names, and without those that lead nowhere.
std::vector<model::AclLink> named_links(const model::Catalog& catalog, AclKind kind, const std::vector<model::AclLink>& links) {
  std::vector<model::AclLink> out;
  for (const model::AclLink& link : links)
    if (const model::AclObjectPtr found = catalog.acl_object(kind, link.id)) out.push_back({found->id, found->name});
  return out;
}

AclObject with_named_links(const model::Catalog& catalog, AclObject object) {
  object.policies = named_links(catalog, AclKind::Policy, object.policies);
  object.roles = named_links(catalog, AclKind::Role, object.roles);
  return object;
}

// With `reading`, which must own `out`, a stored secret can be filled in later.
void write_acl_members(JsonWriter& out, const model::Catalog& catalog, const AclObject& stored, std::string_view secret, Reading* reading = nullptr) {
  AclObject object = with_named_links(catalog, stored);
  if (object.kind == AclKind::Token) {
    write_text(out, "AccessorID", std::exchange(object.id, {}));
    if (stored.id == model::kAnonymousAccessor) write_text(out, "SecretID", model::kAnonymousSecret);
    else if (reading != nullptr) reading->write_hidden_secret("SecretID", model::token_secret_owner(stored.id));
    else write_text(out, "SecretID", secret);
    if (!object.local) write_bool(out, "Local", false);
  }
  if (object.kind == AclKind::Policy && object.text.empty()) write_text(out, "Rules", "");
  Bytes hash;
  append_be64(hash, xxh3_64(to_json(object)));
  if (object.kind == AclKind::Token && object.created_at == WallTime())  // Java clients require one, also of the anonymous token
    object.created_at = std::max(catalog.cluster() != nullptr ? catalog.cluster()->created_at : WallTime(), WallTime(seconds(1)));
  if (const auto method = std::exchange(object.method, {})) {
    UniqueFunction<void(std::string_view)> write_secret;
    if (reading != nullptr && catalog.has_readable_secrets())
      write_secret = [&](std::string_view key) {
        reading->write_hidden_secret(key, std::string(model::kAuthMethodOwnerPrefix) + stored.id);
      };
    model::write_auth_method_members(out, *method, std::move(write_secret));
  }
  if (const auto binding = std::exchange(object.binding, {})) write_members(out, *binding);
  write_members(out, object);
  write_text(out, "Hash", base64_encode(hash));
}

void write_stored_acl(Reading& reading, const AclObject& object) {
  // Lists and writes never return a client secret.
  if (object.method) return write_acl(reading.json(), reading.catalog(), object, kHiddenSecret);
  reading.json().begin_object();
  write_acl_members(reading.json(), reading.catalog(), object, kHiddenSecret, &reading);
  reading.json().end_object();
}

void write_linked(JsonWriter& out, const model::Catalog& catalog, AclKind kind, const std::vector<model::AclLink>& links) {
  out.begin_list();
  for (const model::AclLink& link : named_links(catalog, kind, links)) write_acl(out, catalog, *catalog.acl_object(kind, link.id));
  out.end_list();
}

void write_expansion(JsonWriter& out, const model::Catalog& catalog, const AclObject& token) {
  std::vector<model::AclLink> policies = token.policies;
  for (const model::AclLink& role : named_links(catalog, AclKind::Role, token.roles))
    for (const model::AclLink& policy : catalog.acl_object(AclKind::Role, role.id)->policies)
      if (std::find(policies.begin(), policies.end(), policy) == policies.end()) policies.push_back(policy);
  out.key("ExpandedPolicies");
  write_linked(out, catalog, AclKind::Policy, policies);
  out.key("ExpandedRoles");
  write_linked(out, catalog, AclKind::Role, token.roles);
  write_text(out, "AgentACLDefaultPolicy", enum_text(catalog.acl_mode()));
  write_text(out, "AgentACLDownPolicy", "extend-cache");
}

Error no_such_acl(AclKind kind) { return error(Code::NotFound, "Requested {} does not exist: ACL not found", enum_text(kind)); }

Status show_acl(Reading& reading, AclKind kind, const model::AclObjectPtr& object) {
  if (!reading.newer(reading.catalog().acl_index())) return {};
  if (object == nullptr || object->has_expired(reading.view().made_at)) return no_such_acl(kind);
  reading.json().begin_object();
  write_acl_members(reading.json(), reading.catalog(), *object, kHiddenSecret, &reading);
  if (kind == AclKind::Token && reading.target().flag("expanded")) write_expansion(reading.json(), reading.catalog(), *object);
  reading.json().end_object();
  return {};
}

Status list_acl(Reading& reading, AclKind kind) {
  if (!reading.newer(reading.catalog().acl_index())) return {};
  const auto has = [&reading](std::string_view parameter, const auto& list, auto member) {
    const std::string_view wanted = reading.target().query.get(parameter).value_or("");
    return wanted.empty() || std::any_of(list.begin(), list.end(), [&](const auto& one) { return model::same_name(one.*member, wanted); });
  };
  if (reading.defer(reading.catalog().acl_rows().size())) return {};
  std::vector<model::AclObjectPtr> objects = reading.catalog().acl_objects(kind);
  if (kind == AclKind::AuthMethod)
    std::sort(objects.begin(), objects.end(), [](const auto& a, const auto& b) { return a->name < b->name; });
  reading.json().begin_list();
  for (const model::AclObjectPtr& one : objects) {
    const bool wanted = has("policy", one->policies, &model::AclLink::id) && has("role", one->roles, &model::AclLink::id) &&
                        has("servicename", one->services, &model::AclServiceIdentity::name);
    const std::string_view method = reading.target().query.get("authmethod").value_or("");
    if (wanted && (method.empty() || model::same_name(method, one->auth_method)) && !one->has_expired(reading.view().made_at)) write_stored_acl(reading, *one);
  }
  reading.json().end_list();
  return {};
}

// Of a request whose body may be missing. Clients send every field that they know, most of them empty.
template <Message M>
Result<M> acl_body(const Call& call) {
  MESH_TRY_STATUS(call.check_datacenter());
  if (call.body().empty()) return M{};
  MESH_TRY(json, call.json_body());
  return from_json<M>(json, {.allow_idle = true});
}

// Rejects restrictions in the request that the stored object would not enforce.
Status check_acl_write(const Call& call, const model::AclPutCommand& command, Duration life) {
  const AclObject& object = command.object;
  if (call.body().empty()) return {};
  if (object.method && object.method->type != "jwt" && !model::is_oidc_method(object)) return {};  // the servers reject the type by name
  MESH_TRY(json, call.json_body());
  std::vector tables{&AclObject::table(), &AclExtras::table()};
  if (object.method) tables.push_back(&model::AuthMethod::table());
  if (object.binding) tables.push_back(&model::BindingRule::table());
  MESH_TRY_STATUS(check_ignored_fields(json, tables));
  const model::Catalog& catalog = call.view().catalog;
  const model::AclObjectPtr present = command.replace ? catalog.acl_object(object.kind, object.id) : nullptr;
  if (present != nullptr && !present->expires_at && life != Duration{})
    return error(Code::Invalid, "ExpirationTTL: an existing token cannot be made to expire; create a new one");
  const model::AclObjectPtr method = catalog.acl_named(AclKind::AuthMethod, object.auth_method);
  if (!object.binding || method == nullptr) return {};
  return model::check_selector(method->method->config, object.binding->selector);
}

// Accessors are public, so a chosen ID must not turn one into a secret, or publish a secret as one.
Status check_chosen_ids(const model::Catalog& catalog, std::string_view accessor, std::string_view secret) {
  constexpr std::string_view kReservedPrefix = "00000000-0000-0000-0000-0000000000";
  if (catalog.acl_object(AclKind::Token, secret) != nullptr)
    return error(Code::Conflict, "SecretID is already in use as a token's AccessorID; choose another UUID");
  if (!accessor.empty() && catalog.token_with(net::sha256(accessor)) != nullptr)
    return error(Code::Conflict, "AccessorID is already in use as a token's SecretID; choose another UUID");
  if (accessor.starts_with(kReservedPrefix) || secret.starts_with(kReservedPrefix))
    return error(Code::Invalid, "UUIDs with the prefix {} are reserved; choose another UUID", kReservedPrefix);
  return {};
}

ShowWritten show_written_acl(AclKind kind, std::string secret) {
  return [kind, secret = std::move(secret)](Call& call, const AgentView& view, const model::CommandResult& result) {
    if (!result.applied && call.target().query.has("cas")) return call.reply_bool(false);
    if (!result.applied) return call.fail(error(Code::Conflict, "the {} was modified concurrently; read it again and retry", enum_text(kind)));
    const model::AclObjectPtr written = view.catalog.acl_object(kind, result.id);
    if (written == nullptr) return call.fail(no_such_acl(kind));
    if (!secret.empty()) return call.reply(call.json([&](JsonWriter& out) { write_acl(out, view.catalog, *written, secret); }));
    Reading reading(view, call.target(), 0);
    write_stored_acl(reading, *written);
    reply_with_token_secrets(call, reading);
  };
}

void write_acl_object(std::unique_ptr<Call> call, model::AclPutCommand command) {
  auto extras = acl_body<AclExtras>(*call);
  if (!extras.ok()) return call->fail(extras.error());
  if (const Status safe = check_acl_write(*call, command, extras->life); !safe.ok()) return call->fail(safe.error());
  const AclKind kind = command.object.kind;
  std::string secret = kind != AclKind::Token || extras->secret == kHiddenSecret || extras->secret == model::kAnonymousSecret ? "" : extras->secret;
  if (kind == AclKind::Token && !command.replace && secret.empty()) secret = net::random_uuid();
  if (!command.replace && !secret.empty() && !Uuid::parse(secret).ok()) return call->fail(error(Code::Invalid, "SecretID: is not a UUID"));
  if (kind == AclKind::Token && !command.replace && !command.bootstrap) {
    const Status usable = check_chosen_ids(call->view().catalog, command.object.id, secret);
    if (!usable.ok()) return call->fail(usable.error());
  }
  command.object.secret_hash = secret.empty() ? Bytes() : net::sha256(secret);
  command.secret = secret;
  command.life = command.replace ? Duration{} : extras->life;
  if (command.person && command.life == Duration{} && !command.object.expires_at) command.life = model::kPersonTokenLifeDefault;
  apply_and_show(std::move(call), model::make_command(std::move(command)), show_written_acl(kind, std::move(secret)));
}

// Of what the path names; an auth method goes by its name. Empty: there is none.
std::string id_in_path(const Call& call, AclKind kind) {
  if (kind != AclKind::AuthMethod) return model::fold_name(call.argument(0));
  const model::AclObjectPtr method = call.view().catalog.acl_named(kind, call.argument(0));
  return method == nullptr ? std::string() : method->id;
}

// With an argument in the path it replaces.
Result<model::AclPutCommand> acl_put_of(const Call& call, AclKind kind) {
  MESH_TRY(object, acl_body<AclObject>(call));
  object.kind = kind;
  if (kind == AclKind::Token) object.auth_method.clear();  // a login's word
  if (kind == AclKind::AuthMethod) {
    MESH_TRY(method, acl_body<model::AuthMethod>(call));
    if (const auto json = call.json_body(); json.ok() && has_level(call, model::kReadBackLevel)) model::keep_written_config(*json, method);
    object.method = std::move(method);
  } else if (kind == AclKind::BindingRule) {
    MESH_TRY(binding, acl_body<model::BindingRule>(call));
    object.binding = std::move(binding);
  }
  const bool has_path = !call.target().arguments.empty();
  if (object.method && has_path && object.name.empty()) object.name = call.argument(0);
  if (object.method && has_path && !model::same_name(object.name, call.argument(0)))
    return error(Code::Invalid, "the name in the URL and that in the body differ");
  // As in Consul, both routes create an auth method or replace the one of that name.
  const model::AclObjectPtr named = object.method ? call.view().catalog.acl_named(kind, object.name) : nullptr;
  const bool creates = object.method ? named == nullptr && !(has_path && call.target().query.get("cas")) : !has_path;
  if (creates) return model::AclPutCommand{.object = std::move(object)};
  const std::string id = named != nullptr ? named->id : id_in_path(call, kind);
  if (id.empty()) return no_such_acl(kind);
  if (!object.id.empty() && !model::same_name(object.id, id)) return error(Code::Invalid, "the ID in the URL and that in the body differ");
  object.id = id;
  MESH_TRY(cas, call.target().number("cas"));
  const model::AclObjectPtr present = call.view().catalog.acl_object(kind, id);
  if (present != nullptr && ((object.method && object.method->type.empty()) || (object.binding && object.auth_method.empty()))) {
    // An omitted Type or AuthMethod stays as it is. Without a cas, the copied value could undo a concurrent change.
    if (object.method) object.method->type = present->method->type;
    if (object.binding) object.auth_method = present->auth_method;
    if (!cas && has_level(call, model::kAtomicWritesLevel)) cas = present->modify_index;
  }
  return model::AclPutCommand{.object = std::move(object), .replace = true, .cas = cas};
}

void put_acl(std::unique_ptr<Call> call, AclKind kind) {
  auto command = acl_put_of(*call, kind);
  command.ok() ? write_acl_object(std::move(call), std::move(*command)) : call->fail(command.error());
}

void confirm_acl_write(std::unique_ptr<Call> call, model::Command command) {
  apply_and_show(std::move(call), std::move(command), [](Call& done, const AgentView&, const model::CommandResult& result) { done.reply_bool(result.applied); });
}

void delete_acl(std::unique_ptr<Call> call, AclKind kind) {
  const std::string id = id_in_path(*call, kind);
  const auto cas = call->target().number("cas");
  if (!cas.ok()) return call->fail(cas.error());
  id.empty() ? call->reply_bool(true) : confirm_acl_write(std::move(call), model::make_command(model::AclDeleteCommand{kind, id, *cas}));
}

void write_template(JsonWriter& out, const model::AclTemplate& one) {
  const bool named = !model::render_template({.name = std::string(one.name)}).ok();
  out.begin_object();
  write_text(out, "TemplateName", one.name);
  write_text(out, "Schema", named ? R"({"type":"object","properties":{"name":{"type":"string"}},"required":["name"]})" : "");
  write_text(out, "Template", one.text);
  write_text(out, "Description", one.description);
  out.end_object();
}

}  // namespace

void write_acl(JsonWriter& out, const model::Catalog& catalog, const AclObject& object, std::string_view secret) {
  out.begin_object();
  write_acl_members(out, catalog, object, secret);
  out.end_object();
}

Status handlers::acl_tokens(Reading& reading) { return list_acl(reading, AclKind::Token); }
Status handlers::acl_policies(Reading& reading) { return list_acl(reading, AclKind::Policy); }
Status handlers::acl_roles(Reading& reading) { return list_acl(reading, AclKind::Role); }

Status handlers::acl_token(Reading& reading) { return show_acl(reading, AclKind::Token, reading.catalog().acl_object(AclKind::Token, reading.argument(0))); }
Status handlers::acl_policy(Reading& reading) { return show_acl(reading, AclKind::Policy, reading.catalog().acl_object(AclKind::Policy, reading.argument(0))); }
Status handlers::acl_role(Reading& reading) { return show_acl(reading, AclKind::Role, reading.catalog().acl_object(AclKind::Role, reading.argument(0))); }
Status handlers::acl_policy_named(Reading& reading) { return show_acl(reading, AclKind::Policy, reading.catalog().acl_named(AclKind::Policy, reading.argument(0))); }
Status handlers::acl_role_named(Reading& reading) { return show_acl(reading, AclKind::Role, reading.catalog().acl_named(AclKind::Role, reading.argument(0))); }

void handlers::acl_token_put(std::unique_ptr<Call> call) { put_acl(std::move(call), AclKind::Token); }
void handlers::acl_policy_put(std::unique_ptr<Call> call) { put_acl(std::move(call), AclKind::Policy); }
void handlers::acl_role_put(std::unique_ptr<Call> call) { put_acl(std::move(call), AclKind::Role); }

// Not a parameter of /v1/acl/token, because an older agent would ignore it and create an ordinary token.
void handlers::person_token_put(std::unique_ptr<Call> call) {
  const std::string name = model::principal_name(call->target().query.get("name").value_or(""));
  if (const Status valid = model::check_principal_name(name); !valid.ok()) return call->fail(valid.error());
  auto command = acl_put_of(*call, AclKind::Token);
  if (!command.ok()) return call->fail(command.error());
  command->person = model::Principal{.name = name, .subject = name.substr(name.find('/') + 1)};
  if (command->object.description.empty()) command->object.description = "token of " + model::fold_name(name);
  write_acl_object(std::move(call), std::move(*command));
}

void handlers::acl_token_delete(std::unique_ptr<Call> call) { delete_acl(std::move(call), AclKind::Token); }
void handlers::acl_policy_delete(std::unique_ptr<Call> call) { delete_acl(std::move(call), AclKind::Policy); }
void handlers::acl_role_delete(std::unique_ptr<Call> call) { delete_acl(std::move(call), AclKind::Role); }

Status handlers::acl_auth_methods(Reading& reading) { return list_acl(reading, AclKind::AuthMethod); }
Status handlers::acl_binding_rules(Reading& reading) { return list_acl(reading, AclKind::BindingRule); }
Status handlers::acl_auth_method(Reading& reading) { return show_acl(reading, AclKind::AuthMethod, reading.catalog().acl_named(AclKind::AuthMethod, reading.argument(0))); }
Status handlers::acl_binding_rule(Reading& reading) { return show_acl(reading, AclKind::BindingRule, reading.catalog().acl_object(AclKind::BindingRule, reading.argument(0))); }
void handlers::acl_auth_method_put(std::unique_ptr<Call> call) { put_acl(std::move(call), AclKind::AuthMethod); }
void handlers::acl_binding_rule_put(std::unique_ptr<Call> call) { put_acl(std::move(call), AclKind::BindingRule); }
void handlers::acl_auth_method_delete(std::unique_ptr<Call> call) { delete_acl(std::move(call), AclKind::AuthMethod); }
void handlers::acl_binding_rule_delete(std::unique_ptr<Call> call) { delete_acl(std::move(call), AclKind::BindingRule); }

void handlers::acl_login(std::unique_ptr<Call> call) {
  auto request = acl_body<model::LoginRequest>(*call);
  if (!request.ok()) return call->fail(request.error());
  if (request->bearer.size() > kJwtBytesMax) return call->fail(error(Code::Invalid, "BearerToken: over {} bytes", kJwtBytesMax));
  const std::string secret = net::random_uuid();
  request->secret_hash = net::sha256(secret);
  request->secret = secret;
  const auto show = [secret](std::unique_ptr<Call> done, const model::CommandResult& result) {
    const Status made = model::status_of(result);
    made.ok() ? show_when_held(std::move(done), result, show_written_acl(AclKind::Token, secret)) : done->fail(made.error());
  };
  ask_servers<model::CommandResult>(std::move(call), model::kLoginPath, encode(*request), kWriteTime, show);
}

void handlers::acl_logout(std::unique_ptr<Call> call) {
  const AclObject* own = call->rights().token();
  if (own == nullptr || own->auth_method.empty()) return call->fail(error(Code::Denied, "Permission denied: this token was not created by a login").because(ErrorCause::NotLoginToken));
  model::Command command = model::make_command(model::AclDeleteCommand{AclKind::Token, own->id});
  confirm_acl_write(std::move(call), std::move(command));
}

void handlers::acl_bootstrap(std::unique_ptr<Call> call) {
  AclObject token{.description = "Bootstrap Token (Global Management)", .policies = {{.id = std::string(model::kManagementPolicyId)}}};
  write_acl_object(std::move(call), {.object = std::move(token), .bootstrap = true});
}

void handlers::acl_token_self(std::unique_ptr<Call> call) {
  const AclObject* own = call->rights().token();
  const bool stands_in = own != nullptr && own->id == model::kAnonymousAccessor && call->caller().token != model::kAnonymousSecret;
  if (own == nullptr && call->caller().trusted) return call->fail(error(Code::NotFound, "the caller has no token; it is authenticated by its socket credentials"));
  if (own == nullptr || stands_in) return call->fail(model::acl_not_found());
  const bool is_agents = call->caller().token == call->parts().access.tokens.for_anybody;  // which the caller need not know
  net::HttpResponse response = call->json([&](JsonWriter& out) { write_acl(out, call->view().catalog, *own, is_agents || !call->caller().session.empty() ? kHiddenSecret : std::string_view(call->caller().token)); });
  add_read_headers(response, {.index = index_offset(call->view().catalog.cluster()) + call->view().catalog.acl_index(), .known_leader = !call->view().leader.empty()});
  call->reply(std::move(response));
}

void handlers::acl_token_clone(std::unique_ptr<Call> call) {
  const auto given = acl_body<AclObject>(*call);
  const model::AclObjectPtr original = call->view().catalog.acl_object(AclKind::Token, call->argument(0));
  if (!given.ok() || original == nullptr) return call->fail(given.ok() ? no_such_acl(AclKind::Token) : given.error());
  AclObject token = with_named_links(call->view().catalog, *original);
  if (!token.auth_method.empty()) return call->fail(error(Code::Invalid, "Cannot clone a token created from an auth method"));
  token.id.clear();
  if (!given->description.empty()) token.description = given->description;
  write_acl_object(std::move(call), {.object = std::move(token)});
}

Status handlers::acl_replication(Reading& reading) {
  reading.json().raw(R"({"Enabled":false,"Running":false,"SourceDatacenter":"","ReplicationType":"","ReplicatedIndex":0,"ReplicatedRoleIndex":0,)"
                     R"("ReplicatedTokenIndex":0,"LastSuccess":"0001-01-01T00:00:00Z","LastError":"0001-01-01T00:00:00Z","LastErrorMessage":""})");
  return {};
}

Status handlers::acl_templates(Reading& reading) {
  reading.json().begin_object();
  for (const model::AclTemplate& one : model::acl_templates()) {
    reading.json().key(one.name);
    write_template(reading.json(), one);
  }
  reading.json().end_object();
  return {};
}

Status handlers::acl_template(Reading& reading) {
  for (const model::AclTemplate& one : model::acl_templates())
    if (one.name == reading.argument(0)) return write_template(reading.json(), one), Status();
  return error(Code::Invalid, "Invalid templated policy Name: {}", reading.argument(0));
}

void handlers::acl_template_preview(std::unique_ptr<Call> call) {
  const auto variables = acl_body<model::AclVariables>(*call);
  const auto text = variables.ok() ? model::render_template({call->argument(0), *variables}) : variables.error();
  if (!text.ok()) return call->fail(text.error());
  call->reply_message(AclObject{.kind = AclKind::Policy, .name = call->argument(0), .text = *text});
}

Status handlers::acl_mode(Reading& reading) {
  if (reading.newer(reading.catalog().cluster_index())) write_json(reading.json(), model::AclModeCommand{reading.catalog().acl_mode()});
  return {};
}

void handlers::acl_mode_put(std::unique_ptr<Call> call) {
  const auto body = acl_body<AclExtras>(*call);
  if (!body.ok() || !body->mode) return call->fail(body.ok() ? error(Code::Invalid, "Mode: required, one of deny, migrating, allow") : body.error());
  confirm_acl_write(std::move(call), model::make_command(model::AclModeCommand{*body->mode}));
}

Status handlers::acl_secrets(Reading& reading) {
  const auto storage = reading.catalog().has_readable_secrets() ? model::SecretStorage::Readable : model::SecretStorage::Hashed;
  if (reading.newer(reading.catalog().acl_index())) write_json(reading.json(), model::AclSecretsCommand{storage});
  return {};
}

void handlers::acl_secrets_put(std::unique_ptr<Call> call) {
  const auto body = call->body_as<model::AclSecretsCommand>();
  body.ok() ? confirm_acl_write(std::move(call), model::make_command(*body)) : call->fail(body.error());
}

// Consul's agents need further tokens for what this one does by its certificate.
void handlers::agent_token(std::unique_ptr<Call> call) {
  constexpr std::string_view kNotNeeded[] = {"acl_agent_master_token", "acl_agent_token", "acl_replication_token", "agent", "agent_master",
                                             "agent_recovery", "config_file_service_registration", "replication"};
  using model::AgentTokens;
  const std::string name = call->argument(0);
  if (name == "import") return import_agent_tokens(std::move(call));
  const auto body = acl_body<AclExtras>(*call);
  if (!body.ok()) return call->fail(body.error());
  if (name == "default" || name == "acl_token") return set_agent_token(std::move(call), &AgentTokens::for_anybody, body->secret);
  if (name == "dns") return set_agent_token(std::move(call), &AgentTokens::for_dns, body->secret);
  if (name == "operator") return set_agent_token(std::move(call), &AgentTokens::for_operators, body->secret);
  if (std::find(std::begin(kNotNeeded), std::end(kNotNeeded), name) == std::end(kNotNeeded))
    return call->fail(error(Code::NotFound, "Token \"{}\" is unknown: expected default, dns or operator", name));
  call->ok();
}

}  // namespace mesh::agent
