#include "agent/http_api/v1/service_intentions.h"

#include <algorithm>
#include <map>
#include <set>
#include <vector>

#include "agent/http_api/mesh/fresh_view.h"
#include "agent/http_api/mesh/intention_batches.h"
#include "agent/http_api/try_apply.h"
#include "agent/http_api/v1/shapes.h"
#include "base/schema/message_json.h"
#include "base/text/regex_scope.h"
#include "model/acl/credentials.h"
#include "model/config/unsupported_fields.h"
#include "model/policy/intention_check.h"
#include "model/names.h"
#include "model/policy/people_list.h"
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

model::Command end_of(const model::Intention& rule, const std::string& by) {
  model::IntentionDeleteCommand command;
  command.source = rule.source;
  command.destination = rule.destination;
  command.by = by;
  return model::make_command(std::move(command));
}

// Without rules it deletes the entry.
Result<model::IntentionBatchCommand> replacement_of(Call& call, const std::string& destination) {
  MESH_TRY_STATUS(call.check_datacenter());
  MESH_TRY_STATUS(call.rights().require(model::intentions_to(destination, model::AclAccess::Write)));
  MESH_TRY(cas, call.target().number("cas"));
  return model::IntentionBatchCommand{.destination = destination, .replace = true, .cas = cas, .by = user_of(call)};
}

Result<model::IntentionBatchCommand> replacement_in_body(Call& call) {
  MESH_TRY(json, call.json_body());
  MESH_TRY(entry, from_json<model::ServiceIntentions>(json, {.refuse_unknown = true, .allow_idle = true, .replacement = model::entry_field_replacement}));
  if (entry.name.empty()) return error(Code::Invalid, "Name: required");
  MESH_TRY(batch, replacement_of(call, entry.name));
  if (entry.sources.empty())
    return error(Code::Invalid, "Sources: at least one is required; DELETE /v1/config/service-intentions/{} removes them all",
                 entry.name);
  std::set<std::string, model::NameLess> sources;
  RegexScope bounded(kRequestRegexCostMax);  // the leader validates the rest
  for (const model::IntentionSource& source : entry.sources) {
    MESH_TRY(rule, model::intention_of(entry, source));
    if (!sources.insert(rule.source).second) return error(Code::Invalid, "Sources: {} is given twice", rule.source);
    // Older servers get one source at a time, and would store those before this one.
    if (model::is_principal_source(rule.source) && !call.is_forwarded()) MESH_TRY_STATUS(model::check_people_supported(call.view().catalog));
    batch.writes.push_back({.intention = std::move(rule)});
  }
  return batch;
}

// The new rules first, so that an exception is there before what it excepts is gone.
Result<std::vector<model::Command>> single_writes_of(const model::Catalog& catalog, model::IntentionBatchCommand batch) {
  std::vector<model::Intention> rules;
  Rules stored;
  std::set<std::string, model::NameLess> sources;
  RegexScope bounded(kRequestRegexCostMax);
  for (model::IntentionUpsertCommand& write : batch.writes) {
    sources.insert(write.intention.source);
    stored.push_back(catalog.intention_between(write.intention.source, batch.destination));
    MESH_TRY_STATUS(model::prepare_write(write.intention, stored.back()));
    rules.push_back(std::move(write.intention));
  }
  assign_positions(rules, stored);
  std::vector<model::Command> out;
  for (model::Intention& rule : rules)
    out.push_back(model::make_command(model::IntentionUpsertCommand{.intention = std::move(rule), .by = batch.by}));
  std::stable_sort(out.begin(), out.end(), [](const model::Command& a, const model::Command& b) {  // and is written after them
    return specificity(a.intention_upsert()->intention) > specificity(b.intention_upsert()->intention);
  });
  for (const model::Intention* present : ending_rules(catalog, batch.destination)) {
    if (!sources.contains(present->source)) out.push_back(end_of(*present, batch.by));
  }
  return out;
}

void write_all(std::unique_ptr<Call> call, std::vector<model::Command> commands, std::size_t next,
               net::HttpResponse answer) {
  if (next == commands.size()) return call->reply(std::move(answer));
  ServerClient& servers = call->servers();
  const MonoTime deadline = call->deadline(kWriteTime);
  std::string token = call->caller().token;
  model::Command command = std::move(commands[next]);
  servers.apply(std::move(command), std::move(token), deadline,
                [call = std::move(call), commands = std::move(commands), next,
                 answer = std::move(answer)](const Result<model::CommandResult>& result) mutable {
                  const bool gone =
                      !result.ok() && result.error().code == Code::NotFound;  // somebody else has ended it
                  if (!result.ok() && !gone)
                    return call->fail(result.error().reworded("{} ({} of {} rules were written)",
                                            result.error().message, next, commands.size()));
                  write_all(std::move(call), std::move(commands), next + 1, std::move(answer));
                });
}

using Replace = void (*)(std::unique_ptr<Call>, model::IntentionBatchCommand);

// The servers may have more rules to replace than this agent has seen. The call then goes to `if_too_large`, if there is one.
void replace_atomically(std::unique_ptr<Call> call, model::IntentionBatchCommand batch, Replace if_too_large = nullptr) {
  model::Command command = model::make_command(model::IntentionBatchCommand(batch));
  try_apply(std::move(call), std::move(command),
            [batch = std::move(batch), if_too_large](std::unique_ptr<Call> done, const Result<model::CommandResult>& result) mutable {
              if (!result.ok() && result.error().cause == ErrorCause::NoAtomicWrite && if_too_large != nullptr)
                return if_too_large(std::move(done), std::move(batch));
              if (!result.ok()) return done->fail(result.error());
              const bool plain_deletion = batch.writes.empty() && !batch.cas;  // for which Consul returns an empty object
              plain_deletion ? done->reply_json("{}") : answer_applied(*done, *result);
            });
}

// An entry beyond the limits of one command takes several. Older servers need a command for each rule, and so does a
// sibling, whose entry this agent cannot follow between the steps.
void replace_with_fresh_view(std::unique_ptr<Call> call, model::IntentionBatchCommand batch) {
  const Status atomic = check_atomic(*call, batch);
  if (atomic.ok()) return replace_atomically(std::move(call), std::move(batch));
  if (batch.cas) return call->fail(Status(atomic).context("cas").error());
  net::HttpResponse answer = json_response(batch.writes.empty() ? "{}" : "true", call->target());
  auto commands = single_writes_of(call->view().catalog, std::move(batch));
  if (!commands.ok()) return call->fail(commands.error());
  auto steps = split_into_batches(*call, *commands);
  if (steps.ok() && !steps->empty() && !call->is_forwarded()) {
    answer.headers.set("X-Mesh-Warning", fmt::format("the sources were written in {} steps: {}", steps->size(), atomic.error().message));
    return write_in_steps(std::move(call), std::move(*steps), std::move(answer));
  }
  answer.headers.set("X-Mesh-Warning", "the sources were written one at a time: " + atomic.error().message);
  write_all(std::move(call), std::move(*commands), 0, std::move(answer));
}

void refresh_and_replace(std::unique_ptr<Call> call, model::IntentionBatchCommand batch) {
  if (!call->view().replica_ready || !call->view().connected)
    return call->fail(error(Code::Unavailable, "this agent's catalog is not current, so it cannot tell which intentions to delete; retry later"));
  with_fresh_view(std::move(call), kWriteTime, [wanted = std::move(batch)](std::unique_ptr<Call> fresh) mutable {
    replace_with_fresh_view(std::move(fresh), std::move(wanted));
  });
}

void replace_entry(std::unique_ptr<Call> call, Result<model::IntentionBatchCommand> batch) {
  if (!batch.ok()) return call->fail(batch.error());
  if (!check_atomic(*call, *batch).ok()) return refresh_and_replace(std::move(call), std::move(*batch));
  replace_atomically(std::move(call), std::move(*batch), refresh_and_replace);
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
  auto batch = replacement_in_body(*call);
  replace_entry(std::move(call), std::move(batch));
}

void delete_service_intentions(std::unique_ptr<Call> call) {
  auto batch = replacement_of(*call, call->argument(1));
  replace_entry(std::move(call), std::move(batch));
}

}  // namespace mesh::agent
