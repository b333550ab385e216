#include "agent/http_api/v1/service_intentions.h"

#include <algorithm>
#include <map>
#include <set>
#include <vector>

#include "agent/http_api/v1/shapes.h"
#include "base/schema/message_json.h"
#include "base/text/regex_scope.h"
#include "model/acl/credentials.h"
#include "model/config/unsupported_fields.h"
#include "model/policy/intention_check.h"
#include "model/names.h"
#include "model/policy/service_intentions.h"

namespace mesh::agent {
namespace {

using Rules = std::vector<const model::Intention*>;

void sort_as_listed(Rules& rules) {
  std::ranges::sort(rules, [](const auto* a, const auto* b) { return is_listed_before(*a, *b); });
}

std::map<std::string, Rules, model::NameLess> rules_by_destination(const model::Catalog& catalog) {
  std::map<std::string, Rules, model::NameLess> out;
  for (const model::Intention* rule : catalog.intentions()) out[rule->destination].push_back(rule);
  for (auto& [destination, rules] : out) sort_as_listed(rules);
  return out;
}

Rules rules_to(const model::Catalog& catalog, const std::string& destination) {
  Rules rules = catalog.intentions_to(destination);
  sort_as_listed(rules);
  return rules;
}

// The rule for everybody ends before its exceptions.
Rules ending_rules(const model::Catalog& catalog, const std::string& destination) {
  Rules rules = rules_to(catalog, destination);
  std::reverse(rules.begin(), rules.end());
  std::stable_sort(rules.begin(), rules.end(), [](const auto* a, const auto* b) { return specificity(*a) < specificity(*b); });
  return rules;
}

Status check_write(const Call& call) {
  MESH_TRY_STATUS(call.check_datacenter());
  if (!call.view().replica_ready || !call.view().connected)
    return error(Code::Unavailable, "this agent's catalog is not current, so it cannot tell which intentions to delete; retry later");
  if (!call.target().query.has("cas")) return {};
  return error(Code::Unsupported,
               "cas: not supported for service-intentions, which is written one source at a time");
}

model::Command end_of(const model::Intention& rule, const std::string& by) {
  model::IntentionDeleteCommand command;
  command.source = rule.source;
  command.destination = rule.destination;
  command.by = by;
  return model::make_command(std::move(command));
}

// The new rules first, so that an exception is there before what it excepts is gone.
Result<std::vector<model::Command>> writes_of(Call& call) {
  MESH_TRY_STATUS(check_write(call));
  MESH_TRY(json, call.json_body());
  MESH_TRY(entry, from_json<model::ServiceIntentions>(json, {.refuse_unknown = true, .allow_idle = true, .replacement = model::entry_field_replacement}));
  if (entry.name.empty()) return error(Code::Invalid, "Name: required");
  MESH_TRY_STATUS(call.rights().require(model::intentions_to(entry.name, model::AclAccess::Write)));
  if (entry.sources.empty())
    return error(Code::Invalid, "Sources: at least one is required; DELETE /v1/config/service-intentions/{} removes them all",
                 entry.name);
  std::vector<model::Intention> rules;
  Rules stored;
  std::set<std::string, model::NameLess> sources;
  const std::string by = user_of(call);
  RegexScope bounded(kRequestRegexCostMax);  // the leader validates the rest
  for (const model::IntentionSource& source : entry.sources) {
    MESH_TRY(rule, model::intention_of(entry, source));
    if (!sources.insert(rule.source).second) return error(Code::Invalid, "Sources: {} is given twice", rule.source);
    stored.push_back(call.view().catalog.intention_between(rule.source, rule.destination));
    MESH_TRY_STATUS(model::prepare_write(rule, stored.back()));
    rules.push_back(std::move(rule));
  }
  assign_positions(rules, stored);
  std::vector<model::Command> out;
  for (model::Intention& rule : rules)
    out.push_back(model::make_command(model::IntentionUpsertCommand{.intention = std::move(rule), .by = by}));
  std::stable_sort(out.begin(), out.end(), [](const model::Command& a, const model::Command& b) {  // and is written after them
    return specificity(a.intention_upsert()->intention) > specificity(b.intention_upsert()->intention);
  });
  for (const model::Intention* present : ending_rules(call.view().catalog, entry.name)) {
    if (!sources.contains(present->source)) out.push_back(end_of(*present, by));
  }
  return out;
}

void write_all(std::unique_ptr<Call> call, std::vector<model::Command> commands, std::size_t next,
               std::string_view answer) {
  if (next == commands.size()) return call->reply_json(std::string(answer));
  ServerClient& servers = call->servers();
  const MonoTime deadline = call->deadline(kWriteTime);
  std::string token = call->caller().token;
  model::Command command = std::move(commands[next]);
  servers.apply(std::move(command), std::move(token), deadline,
                [call = std::move(call), commands = std::move(commands), next,
                 answer](const Result<model::CommandResult>& result) mutable {
                  const bool gone =
                      !result.ok() && result.error().code == Code::NotFound;  // somebody else has ended it
                  if (!result.ok() && !gone)
                    return call->fail(result.error().reworded("{} ({} of {} rules were written)",
                                            result.error().message, next, commands.size()));
                  write_all(std::move(call), std::move(commands), next + 1, answer);
                });
}

}  // namespace

std::vector<model::ServiceIntentions> all_service_intentions(const model::Catalog& catalog) {
  std::vector<model::ServiceIntentions> entries;
  for (const auto& [destination, rules] : rules_by_destination(catalog)) entries.push_back(model::service_intentions_of(rules));
  return entries;
}

model::ServiceIntentions shown_intentions(Reading& reading, model::ServiceIntentions entry) {
  if (reading.rights().allows(model::intentions_to(entry.name, model::AclAccess::Write))) return entry;
  return model::masked(std::move(entry));
}

Status list_service_intentions(Reading& reading) {
  if (!reading.newer(reading.catalog().intentions_index())) return {};
  MESH_TRY(selection, Selection::of(reading));
  if (reading.defer(reading.catalog().intentions().size())) return {};
  reading.json().begin_list();
  for (const auto& [destination, rules] : rules_by_destination(reading.catalog())) {
    if (!reading.rights().shows(model::intentions_to(destination, model::AclAccess::Read))) continue;
    const model::ServiceIntentions entry = shown_intentions(reading, model::service_intentions_of(rules));
    selection.write(reading.json(), [&entry](JsonWriter& json) { write_json(json, entry); });
  }
  reading.json().end_list();
  return {};
}

Status show_service_intentions(Reading& reading) {
  MESH_TRY_STATUS(reading.rights().require(model::intentions_to(reading.argument(1), model::AclAccess::Read)));
  if (!reading.newer(reading.catalog().intentions_index())) return {};
  const Rules rules = rules_to(reading.catalog(), reading.argument(1));
  if (rules.empty())
    return error(Code::NotFound, "Config entry not found for \"{}\" / \"{}\"", reading.argument(0),
                 reading.argument(1));
  write_json(reading.json(), shown_intentions(reading, model::service_intentions_of(rules)));
  return {};
}

void put_service_intentions(std::unique_ptr<Call> call) {
  auto commands = writes_of(*call);
  if (!commands.ok()) return call->fail(commands.error());
  write_all(std::move(call), std::move(commands).value(), 0, "true");
}

void delete_service_intentions(std::unique_ptr<Call> call) {
  if (!call->permits(model::intentions_to(call->argument(1), model::AclAccess::Write))) return;
  if (const Status ready = check_write(*call); !ready.ok()) return call->fail(ready.error());
  std::vector<model::Command> commands;
  for (const model::Intention* rule : ending_rules(call->view().catalog, call->argument(1)))
    commands.push_back(end_of(*rule, user_of(*call)));
  write_all(std::move(call), std::move(commands), 0, "{}");
}

}  // namespace mesh::agent
