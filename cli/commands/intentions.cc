#include <algorithm>

#include "base/clock.h"
#include "base/schema/message_json.h"
#include "base/text/shell.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/commands/policy.h"
#include "model/plan/intention_file.h"
#include "cli/policy/intention_notes.h"
#include "cli/policy/intention_writer.h"
#include "cli/policy/unenforced_changes.h"
#include "cli/hints.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "cli/people/rule_notes.h"
#include "model/policy/grant.h"
#include "model/policy/principal.h"
#include "model/policy/rule_source.h"
#include "model/names.h"

namespace mesh::cli {
namespace {

std::string pair_query(const Invocation& run) {
  return fmt::format("source={}&destination={}", url_escape(run.argument(0)), url_escape(run.argument(1)));
}

// For a command that the user may copy. A group's name can contain spaces.
std::string source_word(const Invocation& run) { return model::is_principal_source(run.argument(0)) ? shell_word(run.argument(0)) : run.argument(0); }

Result<std::vector<model::Grant>> grants_from(Client& client) {
  MESH_TRY(answer, client.get_json("/v1/mesh/grants"));
  std::vector<model::Grant> out;
  for (const JsonValue& one : answer.items()) {
    MESH_TRY(grant, read_response<model::Grant>(one));
    out.push_back(std::move(grant));
  }
  std::sort(out.begin(), out.end(), [](const model::Grant& a, const model::Grant& b) { return a.created_at < b.created_at; });
  return out;
}

std::string time_left(const model::Grant& grant) { return format_duration(ceil<seconds>(grant.until - wall_now())); }

Status list_intentions(Invocation& run) {
  MESH_TRY(client, run.client());
  MESH_TRY(intentions, client->get_json("/v1/connect/intentions"));
  if (run.json()) {
    run.print_json(intentions);
    return {};
  }
  MESH_TRY(grants, grants_from(*client));
  Table table({"SOURCE", "DESTINATION", "ACTION", "PRECEDENCE", "ID"});
  table.order_on_terminal(RowOrder::ByName);
  table.allow_hiding({"ID"});
  const std::string http_rules = terminal().interactive ? "HTTP rules" : "by request";
  for (const model::Grant& one : grants)
    if (is_in_force(one, wall_now()) && !is_inactive(one)) table.add({one.source, one.destination, "allow for " + time_left(one), "first", one.id});
  for (const JsonValue& one : intentions.items()) {
    MESH_TRY(rule, from_json<model::Intention>(one));
    std::fputs(inactive_rule_notes({rule}).c_str(), stderr);
    const std::string action = is_inactive(rule) ? "inactive" : one.find("Audit") != nullptr ? "audit" : one.find("Permissions") != nullptr ? http_rules : cell(one, "Action");
    table.add({cell(one, "SourceName"), cell(one, "DestinationName"), action + (one.find("JWT") == nullptr ? "" : " with a token"), cell(one, "Precedence"), cell(one, "ID")});
  }
  run.print(table.text());
  return {};
}

Status show_intention(Invocation& run) {
  MESH_TRY(one, run.get_json("/v1/connect/intentions/exact?" + pair_query(run)));
  run.print_json(one);
  return {};
}

// One permission for each path, or one for the methods alone.
JsonList permissions_of(const Invocation& run, std::string_view action) {
  std::vector<std::string> paths = run.flags("path");
  if (paths.empty()) paths.emplace_back();
  JsonList permissions;
  for (const std::string& path : paths) {
    JsonMembers http;
    if (!path.empty()) http.emplace_back("PathPrefix", path);
    http.emplace_back("Methods", json_list(run.flags("method")));
    permissions.emplace_back(JsonMembers{{"Action", JsonValue(std::string(action))}, {"HTTP", JsonValue(std::move(http))}});
  }
  return permissions;
}

// "realm.team=blue". A dot separates nested claims, unless it is escaped or the name is a URL or begins with a domain,
// as in "https://example.com/roles=admin".
Result<JsonValue> claim_of(std::string_view text) {
  const std::size_t equals = text.find('=');
  if (equals == text.npos || equals == 0) return error(Code::Invalid, "--claim: '{}' is not in the form NAME=VALUE", text);
  const std::string_view name = text.substr(0, equals);
  const bool is_whole = name.find("\\.") == name.npos && name.find('/', name.find('.')) != name.npos;
  std::vector<std::string> path(1);
  for (std::size_t i = 0; i < name.size(); ++i) {
    if (name.substr(i).starts_with("\\.")) path.back() += name[++i];
    else if (name[i] == '.' && !is_whole) path.emplace_back();
    else path.back() += name[i];
  }
  return JsonValue(JsonMembers{{"Path", json_list(path)}, {"Value", JsonValue(std::string(text.substr(equals + 1)))}});
}

Status add_tokens(JsonMembers& rule, const Invocation& run) {
  JsonList claims, providers;
  for (const std::string& text : run.flags("claim")) {
    MESH_TRY(claim, claim_of(text));
    claims.push_back(std::move(claim));
  }
  for (const std::string& name : run.flags("jwt")) providers.push_back(JsonValue(JsonMembers{{"Name", JsonValue(name)}, {"VerifyClaims", JsonValue(claims)}}));
  rule.emplace_back("JWT", JsonMembers{{"Providers", JsonValue(std::move(providers))}});
  return {};
}

// A pair has one rule. Who adds a path would lose the others, or the need for a token, without noticing; a plain denial loses nothing.
Status check_replaces(const Invocation& run, const model::Intention* present, const JsonValue& json) {
  MESH_TRY(wanted, from_json<model::Intention>(json));
  if (present == nullptr || (wanted.permissions.empty() && wanted.action == model::IntentionAction::Deny)) return {};
  const bool loses = (!present->permissions.empty() && present->permissions != wanted.permissions) || (present->jwt && present->jwt != wanted.jwt);
  if (!loses) return {};
  return error(Code::Conflict, "{0} -> {1} already has HTTP permissions or a JWT requirement, which this "
                               "command would remove; see 'meshctl intentions show {2} {1}'. Specify the "
                               "complete intention with --replace, or use 'meshctl apply' to combine several "
                               "permissions", run.argument(0), run.argument(1), source_word(run));
}

// A rule may precede its peering, so an unknown peer is only a warning.
Status check_peers_of_pair(const Invocation& run, Client& client) {
  if (!model::RuleSource::parse(run.argument(1)).peer.empty())
    return error(Code::Invalid, "the destination '{}' is in another cluster; write the intention there, "
                                "with the source peer/NAME/SERVICE", run.argument(1));
  const std::string peer(model::RuleSource::parse(run.argument(0)).peer);
  if (peer.empty()) return {};
  const auto peering = client.get_json("/v1/peering/" + url_escape(peer));
  if (!peering.ok() && peering.error().code == Code::NotFound)
    fmt::print(stderr, "warning: there is no peer '{}' yet; see 'meshctl peer list'\n", printable(peer));
  return {};
}

Status set(Invocation& run, std::string_view action) {
  MESH_TRY_STATUS(reject_empty_flag(run, "path"));
  if (run.has("claim") && !run.has("jwt")) return error(Code::Invalid, "--claim needs --jwt PROVIDER to identify the token issuer");
  MESH_TRY(client, run.client());
  const bool requests = run.has("path") || run.has("method");
  JsonMembers rule;
  if (requests) rule.emplace_back("Permissions", permissions_of(run, action));
  else rule.emplace_back("Action", std::string(action));
  if (run.has("jwt")) MESH_TRY_STATUS(add_tokens(rule, run));
  if (run.argument(0) == model::kAnyNode) rule.emplace_back("AllNodes", true);
  MESH_TRY_STATUS(check_peers_of_pair(run, *client));
  const model::Intention named{.source = run.argument(0), .destination = run.argument(1),
                               .action = action == "deny" ? model::IntentionAction::Deny : model::IntentionAction::Allow};
  MESH_TRY_STATUS(check_people_known(*client, {&named, 1}));
  const auto written_over = [&run, &rule](const model::Intention* present) -> Result<std::string> {
    JsonMembers fields = rule;
    fields.emplace_back("Description", run.flag("description", present == nullptr ? "" : present->description));
    if (present != nullptr) fields.emplace_back("Meta", JsonMembers(present->meta.begin(), present->meta.end()));
    const JsonValue json(std::move(fields));
    MESH_TRY_STATUS(check_replaces(run, present, json));
    return json_text(json);
  };
  if (run.has("replace")) {
    MESH_TRY(body, written_over(nullptr));
    MESH_TRY_STATUS(client->call(net::HttpMethod::Put, "/v1/connect/intentions/exact?" + pair_query(run), std::move(body)));
  } else {
    MESH_TRY_STATUS(edit_intention(*client, run.argument(0), run.argument(1), written_over));
  }
  rule_name_warnings(*client, {run.argument(0), run.argument(1)}).print();
  warn_of_unenforced_changes(run);
  run.show(JsonValue(true), fmt::format("{} -> {}: {}{}{}\n", run.argument(0), run.argument(1), action, run.has("jwt") ? " with a token" : "",
                                        !requests ? "" : model::is_principal_source(named.source) ? " matching requests; this rule allows no others"
                                                                                                  : " matching requests; the default action applies to the rest"));
  show_people_in_rules(run, {&named, 1});
  return {};
}

Status grant(Invocation& run) {
  const std::string life = run.flag("for");
  if (!parse_duration(life)) return error(Code::Invalid, "--for: '{}' is not a duration such as 30m", life);
  if (run.flag("why").empty()) return error(Code::Invalid, "--for needs --why TEXT; the reason is recorded with the grant");
  if (run.has("description")) return error(Code::Invalid, "--description applies only to permanent intentions; with --for, use --why");
  if (run.has("path") || run.has("method") || run.has("jwt")) return error(Code::Invalid, "--for temporarily allows all traffic and cannot be combined with --path, --method or --jwt");
  MESH_TRY(client, run.client());
  MESH_TRY_STATUS(check_peers_of_pair(run, *client));
  const model::Intention named{.source = run.argument(0), .destination = run.argument(1), .action = model::IntentionAction::Allow};
  MESH_TRY_STATUS(check_people_known(*client, {&named, 1}));
  const JsonValue body(JsonMembers{{"For", JsonValue(life)}, {"Why", JsonValue(run.flag("why"))}});
  MESH_TRY(answer, client->call(net::HttpMethod::Put, "/v1/mesh/grants?" + pair_query(run), json_text(body)));
  rule_name_warnings(*client, {run.argument(0), run.argument(1)}).print();
  warn_of_unenforced_changes(run);
  run.show(JsonValue(true), fmt::format("{} -> {}: allowed for {}, then intentions apply again\n", run.argument(0), run.argument(1), life));
  show_people_in_rules(run, {&named, 1});
  return {};
}

Status allow(Invocation& run) {
  if (run.has("for")) return grant(run);
  if (run.has("why")) return error(Code::Invalid, "--why requires --for; for a permanent intention, use --description");
  return set(run, "allow");
}

Result<std::string> access_after_denial(Invocation& run) {
  MESH_TRY(client, run.client());
  MESH_TRY(present, present_intentions(*client));
  MESH_TRY(temporary, grants_from(*client));
  MESH_TRY(default_action, present_default(*client));
  std::erase_if(temporary, [](const model::Grant& one) { return !is_in_force(one, wall_now()); });
  const model::Intention denial{.source = run.argument(0), .destination = run.argument(1)};
  return remaining_access(denial.destination, laid_over(present, {denial}), temporary, default_action);
}

Status deny(Invocation& run) {
  MESH_TRY_STATUS(set(run, "deny"));
  if (run.argument(0) != model::kAnyService || run.has("path") || run.has("method")) return {};
  const auto access = access_after_denial(run);  // the rule is stored, so a failure here is only a warning
  const std::string text = access.ok() ? *access : fmt::format("warning: cannot list the remaining callers: {}\n", access.error().message);
  if (run.json()) std::fputs(text.c_str(), stderr);
  else run.print(text);
  return {};
}

Status audit(Invocation& run) { return set(run, "audit"); }

Status revoke_grant(Invocation& run) {
  MESH_TRY(answer, run.call(net::HttpMethod::Delete, "/v1/mesh/grants?" + pair_query(run)));
  warn_of_unenforced_changes(run);
  run.show(JsonValue(true), fmt::format("{} -> {}: grant revoked; intentions apply again\n", run.argument(0), run.argument(1)));
  return {};
}

Status grants(Invocation& run) {
  MESH_TRY(client, run.client());
  if (run.json()) {
    MESH_TRY(answer, client->get_json("/v1/mesh/grants"));
    run.print_json(answer);
    return {};
  }
  MESH_TRY(found, grants_from(*client));
  Table table({"SOURCE", "DESTINATION", "FROM", "TO", "LEFT", "BY", "WHY"});
  for (const model::Grant& one : found) {
    const bool holds = is_in_force(one, wall_now());
    table.add({one.source, one.destination, format_time(floor<seconds>(one.created_at)), format_time(floor<seconds>(one.ended_at.value_or(one.until))),
               holds ? time_left(one) : one.ended_at ? "revoked by " + one.ended_by : "expired", one.by, one.why});
  }
  run.print(table.text());
  return {};
}

Status remove_intention(Invocation& run) {
  MESH_TRY(answer, run.call(net::HttpMethod::Delete, "/v1/connect/intentions/exact?" + pair_query(run)));
  warn_of_unenforced_changes(run);
  run.show(JsonValue(true), fmt::format("{} -> {}: intention deleted\n", run.argument(0), run.argument(1)));
  return {};
}

// The exit status tells too: scripts ask by it.
Status check(Invocation& run) {
  MESH_TRY(decision, run.get_json("/v1/connect/intentions/check?" + pair_query(run)));
  const bool yes = decision.at("Allowed").boolean().value_or(false);
  const std::string rule = cell(decision, "Rule");
  const bool depends = decision.find("DependsOnRequest") != nullptr;
  const std::string_view word = depends ? "depends on the request" : !yes ? "denied" : decision.find("Audited") == nullptr ? "allowed" : "allowed in audit mode; it would be denied";
  const std::string fallback = model::is_principal_source(run.argument(0)) ? "no rule matches; * and the default do not apply to people" : "the default";
  run.show(decision, fmt::format("{} -> {}: {} ({})\n", run.argument(0), run.argument(1), word, rule.empty() ? fallback : "rule " + rule));
  if (depends && !run.json()) run.print(fmt::format("to check a request, run 'meshctl explain {} {} METHOD PATH'\n", source_word(run), run.argument(1)));
  run.set_exit(yes ? Exit::Ok : Exit::Denied);
  return {};
}

std::vector<Argument> pair_arguments() {
  return {{.name = "SOURCE", .help = "calling service, * for any service, peer/PEER/SERVICE, node/NAME or node/* for other processes, or person/NAME, person/* or group/NAME"},
          {.name = "DESTINATION", .help = "destination service, or * for any service"}};
}

std::vector<Flag> description_flags() {
  return {{.name = "description", .value = "TEXT", .help = "human-readable description"},
          {.name = "replace", .help = "overwrite the intention even if it has HTTP permissions or requires a JWT"}};
}

std::vector<Command> rule_commands() {
  const std::vector<Flag> description = description_flags();
  std::vector<Flag> denying = description;
  denying.push_back({.name = "path", .value = "PREFIX", .help = "match only HTTP requests with this path prefix; repeatable", .repeated = true});
  denying.push_back({.name = "method", .value = "METHOD", .help = "match only HTTP requests with this method; repeatable", .repeated = true});
  std::vector<Flag> allowing = denying;
  allowing.push_back({.name = "jwt", .value = "PROVIDER", .help = "require a token from this jwt-provider; repeat to accept several", .repeated = true});
  allowing.push_back({.name = "claim", .value = "NAME=VALUE", .help = "with --jwt, require this claim, such as roles=admin, the nested realm.team=blue, https://example.com/roles=admin or user\\.role=admin", .repeated = true});
  allowing.push_back({.name = "for", .value = "TIME", .help = "grant temporary access that overrides all intentions, such as 30m"});
  allowing.push_back({.name = "why", .value = "TEXT", .help = "reason to record with a temporary grant (required with --for)"});
  return {{.path = "intentions list",
           .summary = "List intentions (service authorization rules)",
           .flags = {watch_flag()},
           .examples = {{"meshctl intentions list", "the most specific matching intention takes precedence"}},
           .run = list_intentions},
          {.path = "intentions show",
           .summary = "Print an intention as JSON",
           .arguments = pair_arguments(),
           .examples = {{"meshctl intentions show web db", "print the intention for exactly this pair"}},
           .run = show_intention},
          {.path = "intentions allow",
           .summary = "Allow one service to call another",
           .details = "--for creates a temporary break-glass grant that immediately overrides all\n"
                      "intentions. When it expires, the connections that depend on it are closed. The\n"
                      "author, time and reason are recorded in 'meshctl intentions grants' and the\n"
                      "server log. See docs/authorization.md.",
           .arguments = pair_arguments(),
           .flags = allowing,
           .examples = {{"meshctl intentions allow web db", "allow web to call db"},
                        {"meshctl intentions allow web api --method GET --path /v1/public/ --path /docs/", "allow only these requests"},
                        {"meshctl intentions allow web api --jwt okta --claim roles=admin", "require a JWT with this claim"},
                        {"meshctl intentions allow web db --for 30m --why 'incident 42'", "grant access for 30 minutes"},
                        {"meshctl intentions allow person/alice@example.com db --for 1h --why 'ticket 7'", "let a person use 'meshctl forward db'"}},
           .run = allow},
          {.path = "intentions audit",
           .summary = "Allow traffic, but log and count it as a would-be denial",
           .details = "The destination host logs 'connection would be denied' and increments\n"
                      "meshd_proxy_audited_total.",
           .arguments = pair_arguments(),
           .flags = description,
           .examples = {{"meshctl intentions audit '*' '*'", "find the traffic that no other intention covers, before denying it"}},
           .run = audit},
          {.path = "intentions deny",
           .summary = "Deny calls between two services and close their connections",
           .arguments = pair_arguments(),
           .flags = denying,
           .examples = {{"meshctl intentions deny web db", "deny calls from web to db"},
                        {"meshctl intentions deny web api --path /admin/", "deny these requests; the default action applies to the rest"}},
           .run = deny},
          {.path = "intentions delete",
           .summary = "Delete an intention",
           .arguments = pair_arguments(),
           .examples = {{"meshctl intentions delete web db", "wildcard intentions or the default action then apply"}},
           .run = remove_intention},
          {.path = "intentions grants",
           .summary = "List temporary grants with their author, reason and expiry",
           .details = "Shows the last 256 grants, including expired ones.",
           .examples = {{"meshctl intentions grants", "list the grants created by 'intentions allow --for'"}},
           .run = grants},
          {.path = "intentions revoke",
           .summary = "Revoke a temporary grant before it expires",
           .arguments = pair_arguments(),
           .examples = {{"meshctl intentions revoke web db", "the regular intentions apply again"}},
           .run = revoke_grant},
          {.path = "intentions check",
           .summary = "Check whether a connection would be allowed",
           .arguments = pair_arguments(),
           .examples = {{"meshctl intentions check web db", "exits with status 0 if the proxy would allow it, or 4 if it denies some or all calls"}},
           .run = check}};
}

}  // namespace

std::vector<Command> intentions_commands() {
  std::vector<Command> all = rule_commands();
  all.push_back(intention_default_command());
  auto files = intention_file_commands();
  std::move(files.begin(), files.end(), std::back_inserter(all));
  return all;
}

}  // namespace mesh::cli
