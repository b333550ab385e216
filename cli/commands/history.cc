// meshctl history: who changed what, how it was, and the way back (docs/observability.md).
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>

#include "base/near_miss.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/hints.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "cli/people/rule_notes.h"
#include "cli/terminal.h"
#include "model/acl/acl.h"
#include "model/names.h"
#include "model/routing/config_entry.h"

namespace mesh::cli {
namespace {

using Leaves = std::map<std::string, std::string>;  // by path, as Routes[0].Match.HTTP.PathPrefix

// What the servers put in is left out.
void collect_leaves(const JsonValue& value, const std::string& path, Leaves& leaves) {
  static const std::set<std::string_view> kNoise = {"CreateIndex", "ModifyIndex", "CreatedAt", "UpdatedAt", "UpdatedBy", "Precedence"};
  for (const auto& [name, member] : value.members())
    if (!kNoise.contains(name)) collect_leaves(member, path.empty() ? name : path + "." + name, leaves);
  for (std::size_t i = 0; i < value.items().size(); ++i) collect_leaves(value.items()[i], fmt::format("{}[{}]", path, i), leaves);
  if (value.is_object() || value.is_list() || value.is_null() || value.string() == "") return;
  leaves[path] = json_text(value);
}

// One leaf per service and consumer. By list position, a withdrawn export would seem to rename all later ones.
void collect_exports(const JsonValue& services, Leaves& leaves) {
  for (const JsonValue& service : services.items()) {
    for (const JsonValue& consumer : service.at("Consumers").items()) {
      const std::string peer = cell(consumer, "Peer");
      leaves[fmt::format("{} to {}", cell(service, "Name"), peer.empty() ? "group " + cell(consumer, "SamenessGroup") : peer)] = "exported";
    }
  }
}

// With permissions, an intention's stored action does not decide requests.
bool has_http_rules(const JsonValue& row) { return !row.at("Permissions").items().empty() && row.find("Audit") == nullptr; }

Leaves leaves_of(const JsonValue& entry, std::string_view side) {
  Leaves leaves;
  const JsonValue& row = entry.at(side);
  collect_leaves(row, {}, leaves);
  std::erase_if(leaves, [](const auto& leaf) { return leaf.first.starts_with("CanaryStatus.History"); });
  if (has_http_rules(row)) leaves["Action"] = "HTTP rules";
  if (const JsonValue* services = row.find("Services"); services != nullptr && cell(entry, "Kind") == "exported-services") {
    std::erase_if(leaves, [](const auto& leaf) { return leaf.first.starts_with("Services["); });
    collect_exports(*services, leaves);
  }
  return leaves;
}

// "Path: before -> after" for each that differs.
std::vector<std::string> entry_differences(const JsonValue& entry) {
  if (const std::string summary = cell(entry, "Summary"); !summary.empty()) return {summary};
  Leaves before = leaves_of(entry, "Before"), after = leaves_of(entry, "After");
  for (const auto& [path, text] : before) after.try_emplace(path);
  std::vector<std::string> lines;
  for (const auto& [path, text] : after)
    if (before[path] != text) lines.push_back(fmt::format("{}: {} -> {}", path, before[path].empty() ? "none" : before[path], text.empty() ? "none" : text));
  return lines;
}

// What is first asked of such a row; empty: nothing.
std::string gist_of(const JsonValue& row) {
  if (has_http_rules(row)) return "HTTP rules";
  for (const std::string_view name : {"Status", "Action", "Mode", "Port", "Address"})
    if (const std::string text = cell(row, name); !text.empty() && text != "0") return name == "Port" ? "port " + text : text;
  return {};
}

std::string change_cell(const JsonValue& entry) {
  constexpr std::size_t kShownBytes = 60;
  const JsonValue &before = *entry.find("Before"), &after = *entry.find("After");
  if (after.is_null()) return "deleted";
  if (before.is_null()) return gist_of(after).empty() ? "created" : "created: " + gist_of(after);
  if (gist_of(before) != gist_of(after)) return fmt::format("{} -> {}", gist_of(before), gist_of(after));
  const std::vector<std::string> lines = entry_differences(entry);
  if (lines.empty()) return "unchanged";
  const std::string first = lines.front().size() > kShownBytes ? lines.front().substr(0, lines.front().find(':')) : lines.front();
  return lines.size() == 1 ? first : fmt::format("{}, and {} more", first, lines.size() - 1);
}

std::string name_cell(const JsonValue& entry) {
  const bool on_node = !cell(entry, "Node").empty() && cell(entry, "Kind") != "node";
  return on_node ? fmt::format("{} on {}", cell(entry, "Name"), cell(entry, "Node")) : cell(entry, "Name");
}

std::string time_cell(const JsonValue& entry) { return format_time(std::chrono::floor<seconds>(parse_time(cell(entry, "Time")).value_or(WallTime()))); }
std::string by_cell(const JsonValue& entry) { return cell(entry, "By").empty() ? "the servers" : cell(entry, "By"); }

// Not an error: earlier releases accepted any kind, and a newer agent may record more (model/catalog/history.cc).
void warn_of_unknown_kind(const Invocation& run) {
  std::vector<std::string_view> kinds{"node", "service", "check", "intention", "grant", "silence", "acl-secrets", "person", "group", "forwarding-host", "member", "cluster", "peering", "peer-link", "imported-service"};
  for (const EnumTable* table : {&enum_table(model::ConfigKind{}), &enum_table(model::AclKind{})})
    for (const EnumRow& row : table->rows)
      if (!row.text.empty()) kinds.push_back(row.text);
  const std::string kind = run.flag("kind");
  if (kind.empty() || std::ranges::any_of(kinds, [&kind](std::string_view known) { return model::same_name(known, kind); })) return;
  const auto near = near_miss(kind, kinds);
  print_warnings({fmt::format("--kind: '{}' is not a known kind; {}", kind,
                              near ? fmt::format("did you mean '{}'?", *near) : fmt::format("choose from {}", fmt::join(kinds, ", ")))});
}

// Only for an empty result, because a service that was deregistered still has a history.
void warn_of_unknown_history_service(Invocation& run, const std::string& service) {
  const auto client = run.client();
  if (service.empty() || run.json() || !client.ok()) return;
  const std::string warning = unknown_target_warning(**client, service);
  if (warning.empty()) return;
  print_warnings({is_catalog_node(**client, service) ? fmt::format("'{0}' is a node, not a service; use --node {0}", service) : warning});
}

// query: ends in ? or has a parameter. `service` stands for --service where that is an argument.
Result<JsonValue> read_history(Invocation& run, std::string query, std::string service = {}) {
  warn_of_unknown_kind(run);
  if (run.has("service")) service = run.flag("service");
  if (!service.empty()) query += "&service=" + url_escape(service);
  for (const std::string_view flag : {"node", "kind", "since", "limit"})
    if (run.has(flag)) query += fmt::format("&{}={}", flag, url_escape(run.flag(flag)));
  MESH_TRY(answer, run.get_json("/v1/mesh/history" + query));
  if (answer.find("Entries") == nullptr) return error(Code::Corrupt, "the agent's response has no entries");
  if (answer.at("Entries").items().empty()) warn_of_unknown_history_service(run, service);
  return answer;
}

std::string changes_text(const JsonValue& history) {
  std::string text;
  for (const JsonValue& entry : history.find("Entries")->items()) {
    text += printable(fmt::format("{} {}: change {} at {} by {}", cell(entry, "Kind"), name_cell(entry), cell(entry, "Index"), time_cell(entry), by_cell(entry))) + "\n";
    for (const std::string& line : entry_differences(entry)) text += fmt::format("  {}\n", printable(line));
  }
  return text;
}

Status list_history(Invocation& run) {
  MESH_TRY(history, read_history(run, "?", run.argument_count() == 0 ? "" : run.argument(0)));
  Table table({"CHANGE", "TIME", "KIND", "NAME", "WHAT", "BY"});
  for (const JsonValue& entry : history.find("Entries")->items())
    table.add({cell(entry, "Index"), time_cell(entry), cell(entry, "Kind"), name_cell(entry), change_cell(entry), by_cell(entry)});
  run.show(history, table.text());
  return {};
}

Status show_change(Invocation& run) {
  MESH_TRY(history, read_history(run, "?limit=4096&change=" + url_escape(run.argument(0))));
  if (history.find("Entries")->items().empty()) return error(Code::NotFound, "the history has no change {}; 'meshctl history' lists them", run.argument(0));
  run.show(history, changes_text(history));
  return {};
}

Status show_state_at(Invocation& run) {
  MESH_TRY(state, read_history(run, "/state?at=" + url_escape(run.argument(0))));
  Table table({"KIND", "NAME", "WAS"});
  for (const JsonValue& entry : state.find("Entries")->items()) table.add({cell(entry, "Kind"), name_cell(entry), gist_of(*entry.find("After"))});
  run.show(state, table.text());
  return {};
}

Status show_history_diff(Invocation& run) {
  MESH_TRY(diff, read_history(run, fmt::format("/diff?from={}&to={}", url_escape(run.argument(0)), run.argument_count() > 1 ? url_escape(run.argument(1)) : "")));
  const std::string text = changes_text(diff);
  run.show(diff, text.empty() ? "no differences\n" : text);
  return {};
}

template <bool undo>
Status roll_back(Invocation& run) {
  if (run.flag("why").empty()) return error(Code::Invalid, "--why TEXT is required; the reason is recorded in the history");
  MESH_TRY(client, run.client());
  std::string path = fmt::format("/v1/mesh/history/rollback?change={}&undo={}&reason={}", url_escape(run.argument(0)), undo, url_escape(run.flag("why")));
  for (const std::string_view flag : {"kind", "name"})
    if (run.has(flag)) path += fmt::format("&{}={}", flag, url_escape(run.flag(flag)));
  const auto answer = client->call(net::HttpMethod::Post, path);
  if (!answer.ok()) {
    warn_of_unknown_kind(run);
    return answer.error();
  }
  MESH_TRY(written, parse_json(answer->body));
  MESH_TRY(history, read_history(run, "?change=" + cell(written, "Index")));
  const std::string text = changes_text(history);
  const char* unchanged = terminal().interactive ? "nothing to change: the object is already in that state\n" : "nothing to change\n";
  run.show(history, text.empty() ? unchanged : text);
  std::vector<model::Intention> restored;  // a name may have passed to another person since
  for (const JsonValue& entry : history.at("Entries").items())
    if (auto rule = from_json<model::Intention>(entry.at("After")); rule.ok() && cell(entry, "Kind") == "intention") restored.push_back(std::move(*rule));
  show_people_in_rules(run, restored);
  return {};
}

std::vector<Flag> history_flags(std::vector<Flag> more) {
  more.insert(more.begin(), {{.name = "node", .value = "NAME", .help = "filter by node, including its services and checks"},
                             {.name = "kind", .value = "KIND", .help = "filter by kind: service, check, intention, service-router, policy, member, peering, peer-link, ..."}});
  return more;
}

}  // namespace

std::vector<Command> history_commands() {
  const Argument change{.name = "CHANGE", .help = "change number from 'meshctl history'"};
  const std::vector<Flag> rollback_flags{{.name = "why", .value = "TEXT", .help = "reason to record in the history (required)"},
                                         {.name = "kind", .value = "KIND", .help = "kind of the object, if the change modified several"},
                                         {.name = "name", .value = "NAME", .help = "name of the object, if the change modified several"}};
  const Flag service{.name = "service", .value = "NAME", .help = "filter by service"};
  constexpr std::string_view kTime = "timestamp (2024-05-01T12:00:00Z) or time ago (1h30m)";
  return {{.path = "history",
           .summary = "List changes to services, health, policy, ACLs, members and peers",
           .arguments = {{.name = "SERVICE", .help = "filter by service", .optional = true}},
           .flags = history_flags({{.name = "since", .value = "TIME", .help = kTime}, {.name = "limit", .value = "N", .help = "show the last N changes (default: 100)"}}),
           .examples = {{"meshctl history --service web --since 2h", "list recent changes to web and their authors"}},
           .run = list_history},
          {.path = "history show", .summary = "Show the fields modified by one change", .arguments = {change}, .examples = {{"meshctl history show 4711", "print the old and new values"}}, .run = show_change},
          {.path = "history at",
           .summary = "Show the state at a past time",
           .arguments = {{.name = "TIME", .help = kTime}},
           .flags = history_flags({service}),
           .examples = {{"meshctl history at 30m --service web", "show web's instances, health and policy 30 minutes ago"}},
           .run = show_state_at},
          {.path = "history diff",
           .summary = "Compare the state at two times",
           .arguments = {{.name = "FROM", .help = kTime}, {.name = "TO", .help = "end of the period (default: now)", .optional = true}},
           .flags = history_flags({service}),
           .examples = {{"meshctl history diff 24h", "show the net changes of the last 24 hours"}},
           .run = show_history_diff},
          {.path = "history undo",
           .summary = "Revert a change to an intention, config entry, policy or role",
           .details = "Later changes are never discarded. If the object was changed again, the command\n"
                      "fails and lists those changes. Changes to unrelated exports do not conflict.",
           .arguments = {change},
           .flags = rollback_flags,
           .examples = {{"meshctl history undo 4711 --why 'broke checkout'", "revert change 4711; the undo is itself a change"}},
           .run = roll_back<true>},
          {.path = "history rollback",
           .summary = "Restore the version of an object that a change produced",
           .arguments = {change},
           .flags = rollback_flags,
           .examples = {{"meshctl history rollback 4690 --why 'last good one'", "discard all later changes to that intention, entry, policy or role"}},
           .run = roll_back<false>}};
}

}  // namespace mesh::cli
