// meshctl acl: tokens, policies and roles of the HTTP API (docs/reference/acl.md).
#include <fmt/ranges.h>

#include "base/os/file.h"
#include "base/schema/message_json.h"
#include "base/text/encoding.h"
#include "base/text/time_text.h"
#include "base/uuid.h"
#include "cli/commands/commands.h"
#include "cli/commands/policy.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "cli/people/people_client.h"
#include "model/acl/acl.h"
#include "model/acl/token_secrets.h"
#include "model/names.h"

namespace mesh::cli {
namespace {

using model::AclKind;
using model::AclObject;

constexpr char kAclSecretsPath[] = "/v1/mesh/acl/secrets";

// Only --show-secret reads stored secrets, because such reads need the leader and are audited.
std::string redact_query(AclKind kind) { return kind == AclKind::Token ? "?redact" : ""; }

// word: an id, or the name of a policy or role.
std::string acl_path(AclKind kind, std::string_view word) {
  if (kind == AclKind::Token && word == model::kAnonymousSecret) word = model::kAnonymousAccessor;
  return fmt::format("/v1/acl/{}/{}{}", enum_text(kind), kind == AclKind::Token || Uuid::parse(word).ok() ? "" : "name/", url_escape(word));
}

Result<AclObject> read_acl(Invocation& run, AclKind kind, std::string_view word) {
  MESH_TRY(json, run.get_json(acl_path(kind, word) + redact_query(kind)));
  MESH_TRY(object, from_json<AclObject>(json));
  object.modify_index = json.unsigned_at("ModifyIndex");
  return object;
}

// One with an id is replaced, unless it has changed since read_acl(). The answer.
Result<JsonValue> write_acl(Invocation& run, AclKind kind, const AclObject& object, std::string_view life = {}) {
  MESH_TRY_STATUS(reject_empty_flag(run, "life"));
  std::string body;
  JsonWriter out(body);
  out.begin_object();
  write_members(out, object);
  out.key("ExpirationTTL");
  out.string(life);
  out.end_object();
  const std::string path = run.has("person") ? "/v1/mesh/person-token?name=" + url_escape(run.flag("person"))
                                             : fmt::format("/v1/acl/{}{}{}", enum_text(kind), object.id.empty() ? "" : "/", object.id) + redact_query(kind);
  MESH_TRY(client, run.client());
  MESH_TRY(answer, object.id.empty() ? client->call(net::HttpMethod::Put, path, body) : put_if_unchanged(*client, path, object.modify_index, body));
  if (answer.body.starts_with("false"))
    return error(Code::Conflict, "the {} {} was modified concurrently; review it and repeat the command", enum_text(kind), object.name.empty() ? object.id : object.name);
  return parse_json(answer.body);
}

// What there is of this name, or a new one.
Result<AclObject> named_or_new(Invocation& run, AclKind kind, const std::string& name) {
  auto present = read_acl(run, kind, name);
  return present.ok() || present.error().code != Code::NotFound ? std::move(present) : AclObject{.name = name};
}

void take_rights(const Invocation& run, AclObject& object) {
  const auto links = [&run](std::string_view flag) {
    std::vector<model::AclLink> out;
    for (const std::string& word : run.flags(flag)) out.push_back(Uuid::parse(word).ok() ? model::AclLink{.id = word} : model::AclLink{.name = word});
    return out;
  };
  object.description = run.flag("description", object.description);
  if (run.has("description") && !run.has("policy") && !run.has("role") && !run.has("service") && !run.has("node")) return;
  object.policies = links("policy");
  object.roles = links("role");
  object.services.clear();
  object.nodes.clear();
  object.templated.clear();
  for (const std::string& name : run.flags("service")) object.services.push_back({.name = name});
  for (const std::string& name : run.flags("node")) object.nodes.push_back({.name = name});
}

std::string rights_cell(const AclObject& object) {
  std::vector<std::string> parts;
  for (const model::AclLink& policy : object.policies) parts.push_back(policy.name);
  for (const model::AclLink& role : object.roles) parts.push_back("role " + role.name);
  for (const model::AclServiceIdentity& service : object.services) parts.push_back("service " + service.name);
  for (const model::AclNodeIdentity& node : object.nodes) parts.push_back("node " + node.name);
  for (const model::AclTemplatedPolicy& policy : object.templated) parts.push_back(policy.variables.name.empty() ? policy.name : policy.name + " " + policy.variables.name);
  return fmt::format("{}", fmt::join(parts, ", "));
}

bool is_same_right(const model::AclLink& a, const model::AclLink& b) { return a.id == b.id || model::same_name(a.name, b.name); }
bool is_same_right(const auto& a, const auto& b) { return model::same_name(a.name, b.name); }

// Reports the permissions that the flags take away.
Status replace_rights(const Invocation& run, AclObject& object) {
  AclObject lost = object;
  take_rights(run, object);
  const auto subtract = [](auto& from, const auto& kept) {
    for (const auto& one : kept)
      std::erase_if(from, [&one](const auto& old) { return is_same_right(old, one); });
  };
  subtract(lost.policies, object.policies);
  subtract(lost.roles, object.roles);
  subtract(lost.services, object.services);
  subtract(lost.nodes, object.nodes);
  subtract(lost.templated, object.templated);
  if (rights_cell(lost).empty()) return {};
  const std::string text = printable(fmt::format("{} loses: {}", run.argument(0), rights_cell(lost)));
  if (can_prompt(run)) return confirm(run, text + "\nContinue?");
  if (!run.json()) print_warnings({text});
  return {};
}

std::string described(const JsonValue& object) {
  const std::string user = cell(object, "User");
  return (user.empty() ? "" : user + ": ") + cell(object, "Description");
}

template <AclKind kind>
Status list_acl(Invocation& run) {
  MESH_TRY(all, run.get_json(kind == AclKind::Policy ? "/v1/acl/policies" : fmt::format("/v1/acl/{}s{}", enum_text(kind), redact_query(kind))));
  Table table({"ID", kind == AclKind::Token ? "EXPIRES" : "NAME", "DESCRIPTION", kind == AclKind::Policy ? "" : "RIGHTS"});
  for (const JsonValue& json : all.items()) {
    MESH_TRY(one, from_json<AclObject>(json));
    table.add({one.id, one.expires_at ? format_time(std::chrono::floor<seconds>(*one.expires_at)) : one.name, described(json), rights_cell(one)});
  }
  run.show(all, table.text());
  return {};
}

template <AclKind kind>
Status delete_acl(Invocation& run) {
  MESH_TRY(present, read_acl(run, kind, run.argument(0)));
  MESH_TRY_STATUS(confirm_on_terminal(run, printable(fmt::format("Delete the {} {}{}? Its holders lose that access immediately.", enum_text(kind), run.argument(0),
                                                                 present.description.empty() ? "" : " (" + present.description + ")"))));
  MESH_TRY(answer, run.call(net::HttpMethod::Delete, acl_path(kind, present.id)));
  run.show(JsonValue(true), fmt::format("deleted {} {}\n", enum_text(kind), run.argument(0)));
  return {};
}

Status create_acl_token(Invocation& run) {
  AclObject token;
  take_rights(run, token);
  MESH_TRY_STATUS(reject_empty_flag(run, "person"));
  MESH_TRY(client, run.client());
  const auto written = write_acl(run, AclKind::Token, token, run.flag("life"));
  if (!written.ok()) return run.has("person") ? people_request_error(*client, written.error()) : written.error();
  const JsonValue& made = *written;
  if (run.has("person") && !run.json()) {
    const WallTime expiry = parse_time(cell(made, "ExpirationTime")).value_or(WallTime());
    run.print(fmt::format("person    {}\nexpires   {}\n", model::fold_name(model::principal_name(run.flag("person"))), format_time(std::chrono::floor<seconds>(expiry))));
  }
  const auto setting = run.get_json(kAclSecretsPath);  // older agents lack it
  const bool readable = setting.ok() && cell(*setting, "Secrets") == enum_text(model::SecretStorage::Readable);
  run.show(made, fmt::format("accessor  {}\nsecret    {}\n{}\n", cell(made, "AccessorID"), cell(made, "SecretID"),
                             readable ? "Clients with acl:write can read the secret again." : "The secret is shown only once."));
  return {};
}

Status update_acl_token(Invocation& run) {
  MESH_TRY(token, read_acl(run, AclKind::Token, run.argument(0)));
  MESH_TRY_STATUS(replace_rights(run, token));
  MESH_TRY(written, write_acl(run, AclKind::Token, token));
  MESH_TRY(now, from_json<AclObject>(written));
  run.show(written, fmt::format("token {} has: {}\n", now.id, rights_cell(now).empty() ? "no permissions" : rights_cell(now)));
  return {};
}

Status show_acl_token(Invocation& run) {
  const bool with_secret = run.has("show-secret");
  MESH_TRY(answer, run.call(net::HttpMethod::Get, acl_path(AclKind::Token, run.argument(0)) + (with_secret ? "?expanded" : "?expanded&redact")));
  MESH_TRY(json, parse_json(answer.body, {.size_max = answer.body.size()}));
  if (with_secret && cell(json, "SecretID") == model::kHiddenSecret)
    return error(Code::Precondition, "cannot show the secret: {}",
                 printable(answer.headers.get("X-Mesh-Hint").value_or("this agent runs an older release; upgrade it")));
  MESH_TRY(token, from_json<AclObject>(json));
  std::string text = fmt::format("{}  {}\nhas: {}\n", token.id, printable(described(json)), rights_cell(token));
  if (with_secret) text += fmt::format("secret: {}\n", printable(cell(json, "SecretID")));
  for (const JsonValue& policy : json.at("ExpandedPolicies").items())
    text += fmt::format("\n# {}\n{}\n", cell(policy, "Name"), cell(policy, "Rules"));
  run.show(json, text);
  return {};
}

Status set_acl_policy(Invocation& run) {
  MESH_TRY(text, read_input_file(run.argument(1), ByteCount{model::kAclTextBytesMax}));
  MESH_TRY(policy, named_or_new(run, AclKind::Policy, run.argument(0)));
  policy.text = decode_text(text);
  policy.description = run.flag("description", policy.description);
  MESH_TRY(written, write_acl(run, AclKind::Policy, policy));
  run.show(written, fmt::format("saved policy {}\n", policy.name));
  return {};
}

Status show_acl_policy(Invocation& run) {
  MESH_TRY(policy, run.get_json(acl_path(AclKind::Policy, run.argument(0))));
  const std::string rules = cell(policy, "Rules");
  run.show(policy, rules.ends_with('\n') ? rules : rules + "\n");
  return {};
}

Status set_acl_role(Invocation& run) {
  MESH_TRY(role, named_or_new(run, AclKind::Role, run.argument(0)));
  MESH_TRY_STATUS(replace_rights(run, role));
  MESH_TRY(written, write_acl(run, AclKind::Role, role));
  run.show(written, fmt::format("saved role {}\n", role.name));
  return {};
}

// "key:write" and a name, as a line of a policy.
Result<std::string> granted_rule(const Invocation& run) {
  const std::string& permission = run.argument(1);
  const std::size_t colon = std::min(permission.find(':'), permission.size());
  const auto resource = enum_from_text<model::AclResource>(permission.substr(0, colon));
  const auto access = enum_from_text<model::AclAccess>(permission.substr(std::min(colon + 1, permission.size())));
  if (!resource || !access) return error(Code::Invalid, "\"{}\" is not a valid permission; use RESOURCE:ACCESS, such as key:write or operator:read", permission);
  if (has_names(*resource) != (run.argument_count() > 2)) return error(Code::Invalid, "{} {}", permission, has_names(*resource) ? "needs a NAME; use '' with --prefix to match all names" : "takes no NAME");
  if (!has_names(*resource)) return fmt::format("{} = \"{}\"\n", enum_text(*resource), enum_text(*access));
  std::string name;
  JsonWriter(name).string(run.argument(2));
  const std::string_view prefix = run.has("prefix") ? "_prefix" : "";
  if (*resource == model::AclResource::Intention) return fmt::format("service{} {} {{ policy = \"read\", intentions = \"{}\" }}\n", prefix, name, enum_text(*access));
  return fmt::format("{}{} {} {{ policy = \"{}\" }}\n", enum_text(*resource), prefix, name, enum_text(*access));
}

Status grant_acl(Invocation& run) {
  MESH_TRY(rule, granted_rule(run));
  MESH_TRY(token, read_acl(run, AclKind::Token, run.argument(0)));
  if (token.id == model::kAnonymousAccessor && model::same_name(run.argument(1), "acl:write"))
    return error(Code::Invalid, "granting acl:write to the anonymous token would let any client create a "
                                "management token; create a dedicated token instead: meshctl acl token create"
                                " --policy global-management");
  MESH_TRY(policy, named_or_new(run, AclKind::Policy, "granted-" + token.id));
  if (("\n" + policy.text).find("\n" + rule) == std::string::npos) policy.text += policy.text.empty() || policy.text.ends_with('\n') ? rule : "\n" + rule;
  MESH_TRY(written, write_acl(run, AclKind::Policy, policy));
  token.policies.push_back({.id = cell(written, "ID")});
  MESH_TRY_STATUS(write_acl(run, AclKind::Token, token));
  run.show(written, fmt::format("the token's policy {} now includes: {}", policy.name, rule));
  return {};
}

Status acl_mode(Invocation& run) {
  if (run.argument_count() > 0) MESH_TRY_STATUS(run.call(net::HttpMethod::Put, "/v1/mesh/acl", fmt::format(R"({{"Mode":"{}"}})", url_escape(run.argument(0)))));
  MESH_TRY(now, run.get_json("/v1/mesh/acl"));
  run.show(now, cell(now, "Mode") + "\n");
  return {};
}

Status acl_secrets(Invocation& run) {
  if (run.argument_count() > 0 && model::same_name(run.argument(0), "hashed"))
    MESH_TRY_STATUS(confirm(run, "Permanently erase all stored secrets of tokens and prepared queries? The tokens keep working."));
  if (run.argument_count() > 0) MESH_TRY_STATUS(run.call(net::HttpMethod::Put, kAclSecretsPath, fmt::format(R"({{"Secrets":"{}"}})", url_escape(run.argument(0)))));
  MESH_TRY(now, run.get_json(kAclSecretsPath));
  run.show(now, cell(now, "Secrets") + "\n");
  return {};
}

std::vector<Flag> rights_flags(std::vector<Flag> more) {
  more.insert(more.begin(), {{.name = "policy", .value = "NAME", .help = "attach this policy; repeatable", .repeated = true},
                             {.name = "service", .value = "NAME", .help = "allow registering this service and discovering others; repeatable", .repeated = true},
                             {.name = "node", .value = "NAME", .help = "allow registering this node and discovering services; repeatable", .repeated = true},
                             {.name = "description", .value = "TEXT", .help = "human-readable description"}});
  return more;
}

std::vector<Command> acl_token_commands() {
  const Argument token{.name = "TOKEN", .help = "accessor ID, or anonymous"};
  const Flag role{.name = "role", .value = "NAME", .help = "attach this role; repeatable", .repeated = true};
  return {{.path = "acl token create",
           .summary = "Create an ACL token and print its secret once",
           .flags = rights_flags({role,
                                  {.name = "person", .value = "NAME", .help = "identify the holder as person/NAME in 'meshctl forward'; needs no policy"},
                                  {.name = "life", .value = "TIME", .help = "token lifetime (default: unlimited, or 8h with --person)"}}),
           .examples = {{"meshctl acl token create --service web --description 'web, by Ansible'", "create a token for an application that registers itself"},
                        {"meshctl acl token create --person dave --life 24h", "identify a person without single sign-on"},
                        {"meshctl acl token create --policy global-management", "replace a lost management token (as root on a server)"}},
           .run = create_acl_token},
          {.path = "acl token list", .summary = "List ACL tokens, without their secrets", .examples = {{"meshctl acl token list", "list the tokens with their policies, roles and identities"}}, .run = list_acl<AclKind::Token>},
          {.path = "acl token show",
           .summary = "Show an ACL token and the rules of its policies",
           .arguments = {token},
           .flags = {{.name = "show-secret", .help = "also print the token's secret; see 'meshctl acl secrets'"}},
           .examples = {{"meshctl acl token show anonymous", "show the permissions of requests without a token"}},
           .run = show_acl_token},
          {.path = "acl token update",
           .summary = "Replace a token's policies, roles and identities",
           .details = "With only --description, the token keeps its permissions.",
           .arguments = {token},
           .flags = rights_flags({role}),
           .examples = {{"meshctl acl token update anonymous", "remove all anonymous access, including discovery through DNS"}},
           .run = update_acl_token},
          {.path = "acl token delete",
           .summary = "Delete an ACL token",
           .arguments = {token},
           .examples = {{"meshctl acl token delete 5f0c1a52-7b0e-4c36-9d11-0c8f3a6e2b47", "all agents reject the token immediately"}},
           .run = delete_acl<AclKind::Token>}};
}

}  // namespace

std::vector<Command> acl_commands() {
  const Argument name{.name = "NAME", .help = "name of the policy or role"};
  std::vector<Command> all = acl_token_commands();
  all.insert(all.end(),
             {{.path = "acl policy set",
               .summary = "Create or replace an ACL policy",
               .arguments = {name, {.name = "FILE", .help = "rules in Consul's syntax, as HCL or JSON"}},
               .flags = {{.name = "description", .value = "TEXT", .help = "human-readable description"}},
               .examples = {{"meshctl acl policy set patroni patroni.hcl", "takes effect immediately for all tokens with this policy"}},
               .run = set_acl_policy},
              {.path = "acl policy list", .summary = "List ACL policies", .examples = {{"meshctl acl policy list", "includes the three built-in policies"}}, .run = list_acl<AclKind::Policy>},
              {.path = "acl policy show", .summary = "Print the rules of an ACL policy", .arguments = {name}, .examples = {{"meshctl acl policy show builtin/discovery", "the output is valid input for 'acl policy set'"}}, .run = show_acl_policy},
              {.path = "acl policy delete", .summary = "Delete an ACL policy", .arguments = {name}, .examples = {{"meshctl acl policy delete patroni", "tokens and roles lose the policy's permissions"}}, .run = delete_acl<AclKind::Policy>},
              {.path = "acl role set",
               .summary = "Create or replace an ACL role (a named set of policies)",
               .details = "With only --description, an existing role keeps its permissions.",
               .arguments = {name},
               .flags = rights_flags({}),
               .examples = {{"meshctl acl role set database --policy patroni --service db", "define a role for 'acl token create --role database'"}},
               .run = set_acl_role},
              {.path = "acl role list", .summary = "List ACL roles", .examples = {{"meshctl acl role list", "list the roles with their policies and identities"}}, .run = list_acl<AclKind::Role>},
              {.path = "acl role delete", .summary = "Delete an ACL role", .arguments = {name}, .examples = {{"meshctl acl role delete database", "tokens lose the role's permissions"}}, .run = delete_acl<AclKind::Role>},
              {.path = "acl grant",
               .summary = "Grant one permission to an ACL token",
               .details = "Use the permission named in a 'Permission denied' error. The rule is added to\n"
                          "the token's policy granted-ACCESSOR, which is created if necessary.",
               .arguments = {{.name = "TOKEN", .help = "accessor ID, or anonymous"}, {.name = "PERMISSION", .help = "RESOURCE:ACCESS, such as key:write"}, {.name = "NAME", .help = "name of the key, service, node or other resource", .optional = true}},
               .flags = {{.name = "prefix", .help = "treat NAME as a prefix"}},
               .examples = {{"meshctl acl grant anonymous key:read public/ --prefix", "allow reading these keys without a token"}},
               .run = grant_acl},
              {.path = "acl mode",
               .summary = "Show or set the default for API requests that match no ACL rule",
               .arguments = {{.name = "MODE", .help = "deny, allow, or migrating (allow, but log what deny would reject)", .optional = true}},
               .examples = {{"meshctl acl mode migrating", "log the clients that still need a token in the agent logs"}},
               .run = acl_mode},
              {.path = "acl secrets",
               .summary = "Show or set whether token secrets can be read back",
               .details = "By default, only a secret's hash is stored. With readable, the secrets of new tokens and\n"
                          "prepared queries are also stored encrypted, and clients with acl:write can read them.\n"
                          "Setting hashed erases them permanently; the tokens keep working.",
               .arguments = {{.name = "STORAGE", .help = "hashed or readable", .optional = true}},
               .flags = {{.name = "yes", .help = "do not prompt for confirmation"}},
               .examples = {{"meshctl acl secrets readable", "let Terraform read the secrets of the tokens that it creates"}},
               .run = acl_secrets}});
  return all;
}

}  // namespace mesh::cli
