// Handlers of the history: /v1/mesh/history. The servers hand it out page by page, whatever is asked for; selecting, and going back in
// time, is this agent's work, so that it delays no leader.
#include "base/clock.h"
#include "model/acl/attribution.h"
#include "model/acl/delegation.h"
#include "model/acl/visible_traffic.h"
#include "model/catalog/history.h"

#include <map>
#include <set>

#include "agent/http_api/mesh/fresh_view.h"
#include "agent/http_api/mesh/intention_batches.h"
#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/remote/read_forwarder.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/shapes.h"
#include "base/text/time_text.h"
#include "model/acl/permit.h"
#include "model/names.h"
#include "model/peering/history_records.h"
#include "model/plan/config_entries.h"
#include "model/plan/undo.h"
#include "model/routing/canary_control.h"
#include "model/rpc/intention_batch.h"

namespace mesh::agent {
namespace {

using model::HistoryEntry;

constexpr long kHistoryReadsMax = 4;             // at a time: each holds up to the whole history
constexpr std::size_t kHistoryShownUsual = 100;  // the last entries

struct History {
  std::vector<HistoryEntry> entries{};  // oldest first
  WallTime start{};                     // no change behind it is missing, except of links and imports
  std::shared_ptr<char> place{};        // counts toward kHistoryReadsMax
};

// Reads all entries from a time on, part after part. Owned by the completion that it waits for.
struct HistoryRead {
  using Done = UniqueFunction<void(std::unique_ptr<Call>, History)>;

  static void begin(std::unique_ptr<Call> call, WallTime since, Done done) {
    const std::shared_ptr<char> place = call->parts().history_reads;
    if (place.use_count() > kHistoryReadsMax + 1) return call->fail(error(Code::Overloaded, "too many concurrent history reads ({}); retry later", kHistoryReadsMax));
    ask(HistoryRead{std::move(call), since, std::move(done), place}, {model::HistoryPart::Policy, model::history_key(model::HistoryPart::Policy, since, 0, 0)});
  }

  static void ask(HistoryRead read, model::HistoryRequest request) {
    ServerClient& servers = read.call->parts().servers;
    const MonoTime deadline = read.call->deadline(kReadTime);
    servers.ask<model::HistoryResponse>({model::kHistoryPath}, encode(request), deadline, [read = std::move(read), part = request.part](Result<model::HistoryResponse> page) mutable {
      page.ok() ? on_page(std::move(read), part, std::move(*page)) : read.call->fail(page.error());
    });
  }

  static model::HistoryPart last_part(const Call& call) {
    if (call.target().flag("undoable")) return model::HistoryPart::Policy;
    return has_level(call, model::kPeerHistoryLevel) ? model::HistoryPart::Imports : model::HistoryPart::Catalog;
  }

  static void on_page(HistoryRead read, model::HistoryPart part, model::HistoryResponse page) {
    History& all = read.history;
    // Until a cluster time in the future is reset, keys are later than the times of their entries.
    std::erase_if(page.entries, [&read](const HistoryEntry& entry) { return entry.time < read.since; });
    std::move(page.entries.begin(), page.entries.end(), std::back_inserter(all.entries));
    if (part < model::HistoryPart::Links) all.start = std::max(all.start, page.start);  // a peer must not shorten the history
    if (!page.next.empty()) return ask(std::move(read), {part, std::move(page.next)});
    if (part < last_part(*read.call)) {
      const auto next = static_cast<model::HistoryPart>(static_cast<int>(part) + 1);
      const Bytes from = model::history_key(next, read.since, 0, 0);
      return ask(std::move(read), {next, from});
    }
    std::stable_sort(all.entries.begin(), all.entries.end(), [](const HistoryEntry& a, const HistoryEntry& b) { return a.index < b.index; });
    all.place = std::move(read.place);
    read.done(std::move(read.call), std::move(all));
  }

  std::unique_ptr<Call> call;
  WallTime since;
  Done done;
  std::shared_ptr<char> place;
  History history{};
};

// A time, or how long ago. `otherwise`: if it is not given.
Result<WallTime> time_asked(const Call& call, std::string_view parameter, WallTime otherwise) {
  const std::string_view text = call.target().query.get(parameter).value_or("");
  if (text.empty()) return otherwise;
  if (const auto time = parse_time(text)) return *time;
  const auto ago = parse_duration(text);
  if (ago && *ago >= Duration{} && *ago <= model::kHistoryKept * 12) return wall_now() - call.view().clock_ahead.value_or(Duration{}) - *ago;
  return error(Code::Invalid, "{}: \"{}\" is neither a time such as 2024-05-01T12:00:00Z nor a duration such as 1h30m", parameter, text);
}

// Empty unless the entry records only a canary's progress.
std::string canary_step_of(const HistoryEntry& entry) {
  if (entry.table_id != model::kTableConfig || !entry.before || !entry.after) return {};
  if (!entry.key.starts_with(model::config_key(model::ConfigKind::ServiceSplitter, {}))) return {};
  const auto before = decode<model::ConfigEntry>(*entry.before), after = decode<model::ConfigEntry>(*entry.after);
  return before.ok() && after.ok() ? model::describe_canary_step(*before, *after) : std::string();
}

bool is_undoable(const HistoryEntry& entry, std::string_view kind) {
  if (!canary_step_of(entry).empty()) return false;
  return entry.table_id == model::kTableIntentions || model::is_config_table(entry.table_id) ||
         (entry.table_id == model::kTableAcl && kind != "token");
}

// Whether a change to the exported-services entry affects this service.
bool changes_export_of(const HistoryEntry& entry, std::string_view service) {
  const auto exports_in = [service](const std::optional<Bytes>& row) {
    std::vector<model::GatewayBackend> exports;
    if (!row) return exports;
    const auto decoded = decode<model::ConfigEntry>(*row);
    if (!decoded.ok()) return exports;
    for (const model::GatewayBackend& one : decoded->services)
      if (one.name == "*" || model::same_name(one.name, service)) exports.push_back(one);
    return exports;
  };
  return exports_in(entry.before) != exports_in(entry.after);
}

bool changes_route_of(const HistoryEntry& entry, std::string_view service) {
  const model::RoutedServices routed = model::routed_services(entry);
  const std::string name = model::fold_name(service);
  return routed.backends.contains(name) || routed.backends.contains("*") || routed.gateways.contains(name);
}

bool concerns_own_service(const model::Rights& rights, const HistoryEntry& entry, const model::HistorySubject& subject) {
  const auto owns = [&rights](const std::string& name) { return model::owns_service(rights, name); };
  if (subject.resource == model::AclResource::Service || subject.resource == model::AclResource::Intention) return owns(subject.services.front());
  return std::ranges::any_of(model::routed_services(entry).backends, owns);
}

// Both versions count, because a route can change its owner.
bool changes_delegated_route(const model::Rights& rights, const model::Catalog& catalog, const HistoryEntry& entry) {
  const auto is_own = [&](const std::optional<Bytes>& row) {
    if (!row) return true;
    const auto route = decode<model::ConfigEntry>(*row);
    return route.ok() && check_route_owner(rights, catalog, *route).ok();
  };
  return is_own(entry.before) && is_own(entry.after);
}

// None: the request does not ask for it, or may not see it.
std::optional<model::HistorySubject> subject_wanted(const Target& target, model::Rights& rights, const model::Catalog& catalog, const HistoryEntry& entry) {
  const auto subject = model::subject_of(entry);
  if (!subject.ok()) return std::nullopt;  // of a later release
  if (target.flag("undoable") && !is_undoable(entry, subject->kind)) return std::nullopt;
  const auto fits = [&target](std::string_view parameter, const std::vector<std::string>& own) {
    const std::string_view wanted = target.query.get(parameter).value_or("");
    return wanted.empty() || std::any_of(own.begin(), own.end(), [wanted](const std::string& one) { return model::same_name(one, wanted); });
  };
  const std::string_view service = target.query.get("service").value_or("");
  const bool of_service = fits("service", subject->services) || changes_route_of(entry, service) ||
                          (subject->kind == "exported-services" && changes_export_of(entry, service));
  const bool wanted = of_service && fits("node", {subject->kind == "member" ? subject->name : entry.node}) && fits("kind", {subject->kind}) &&
                      fits("name", {subject->name}) && fits("change", {std::to_string(entry.index)});
  if (wanted && subject->kind == "http-route" && changes_delegated_route(rights, catalog, entry)) return *subject;
  if (wanted && !rights.allows(to_read(model::AclResource::Operator)) && !concerns_own_service(rights, entry, *subject)) return std::nullopt;
  return wanted && shows(rights, entry, *subject) ? std::optional(*subject) : std::nullopt;
}

// Adds the changed fields, without the servers' bookkeeping, and whether a rollback can restore the row.
void write_history_change(JsonWriter& out, model::Rights& rights, const HistoryEntry& entry, std::string_view kind) {
  const auto json = [&](const std::optional<Bytes>& row) {
    std::string text;
    JsonWriter writer(text);
    model::write_history_row(writer, rights, entry.table_id, row);
    return text;
  };
  constexpr auto kBookkeeping = std::to_array<std::string_view>({"CreatedAt", "UpdatedAt", "UpdatedBy", "Precedence"});
  if (const std::string step = canary_step_of(entry); !step.empty()) write_text(out, "Summary", step);
  out.key("Lines");
  out.begin_list();
  for (const std::string& line : model::differences(json(entry.before), json(entry.after)))
    if (std::ranges::count(kBookkeeping, line.substr(2, line.find(':') - 2)) == 0) out.string(line);
  out.end_list();
  write_bool(out, "Undoable", is_undoable(entry, kind));
}

// The last `most` of those that are wanted.
void write_history(JsonWriter& out, const Target& target, model::Rights& rights, const model::Catalog& catalog, const History& history, std::size_t most) {
  std::vector<std::pair<const HistoryEntry*, model::HistorySubject>> shown;
  for (auto entry = history.entries.rbegin(); entry != history.entries.rend() && shown.size() < most; ++entry)
    if (auto subject = subject_wanted(target, rights, catalog, *entry)) shown.emplace_back(&*entry, std::move(*subject));
  out.begin_object();
  write_text(out, "Start", format_time(history.start));
  out.key("Entries");
  out.begin_list();
  for (auto one = shown.rbegin(); one != shown.rend(); ++one) {
    const auto& [entry, subject] = *one;
    out.begin_object();
    if (entry->index != 0) write_members(out, model::redacted(rights, *entry));
    else if (!entry->node.empty()) write_text(out, "Node", entry->node);
    write_text(out, "Kind", subject.kind);
    write_text(out, "Name", subject.name);
    out.key("Before");
    model::write_history_row(out, rights, entry->table_id, entry->before);
    out.key("After");
    model::write_history_row(out, rights, entry->table_id, entry->after);
    if (entry->index != 0) write_history_change(out, rights, *entry, subject.kind);
    out.end_object();
  }
  out.end_list();
  out.end_object();
}

// Reads the history from `since` on. Off the loop, `select` then replaces its entries, which are written.
void reply_history(std::unique_ptr<Call> call, WallTime since, std::size_t most, const std::function<Status(History&)>& select) {
  HistoryRead::begin(std::move(call), since, [most, select](std::unique_ptr<Call> done, History read) {
    auto job = [most, select, target = done->target(), rights = rights_of(done->view(), done->target().bearer),
                catalog = done->view().catalog, input = std::move(read)](JsonWriter& out) mutable -> Status {
      History history = std::move(input);  // releases its place before the response is sent
      MESH_TRY_STATUS(select(history));
      write_history(out, target, rights, catalog, history, most);
      log_refusal(rights, target.bearer);
      return {};
    };
    ApiJobs& jobs = done->parts().mesh->jobs;
    jobs.run(std::move(done), std::move(job));
  });
}

using NetChanges = std::map<std::pair<model::TableId, Bytes>, HistoryEntry>;

// Each row that changed behind `from` and up to `to`, once: as it was before the first change and after the last.
Result<NetChanges> net_changes(History& history, WallTime from, WallTime to) {
  if (from < history.start) return error(Code::NotFound, "the history reaches back to {} only", format_time(history.start));
  NetChanges rows;
  for (HistoryEntry& entry : history.entries) {
    if (entry.time <= from || entry.time > to) continue;
    const auto [place, first] = rows.try_emplace({entry.table_id, entry.key});
    if (!first) entry.before = std::move(place->second.before);
    place->second = std::move(entry);
  }
  history.entries.clear();
  return rows;
}

// The catalog with the later changes undone.
Status select_state_at(const model::Catalog& catalog, History& history, WallTime time) {
  auto rows = net_changes(history, time, WallTime::max());
  if (!rows.ok()) return rows.error();
  for (model::RowCursor cursor; !cursor.done;)
    for (model::RowChange& row : catalog.next_rows(cursor, kBodyBytesMax))
      if (model::history_part(row.table_id))
        rows->try_emplace({row.table_id, row.key}, HistoryEntry{.table_id = row.table_id, .before = std::move(row.value), .node = model::node_of_row(catalog, row.table_id, row.key)});
  for (const model::PeeringRecord& peering : model::peering_records(catalog))
    rows->try_emplace({model::kPeeringRecordTable, peering.name}, HistoryEntry{.table_id = model::kPeeringRecordTable, .before = encode(peering)});
  // The history alone does not give the complete state of these.
  constexpr std::array kIncomplete{model::kTableMembers, model::kTableSilences, model::kTablePrincipals, model::kPeerLinkRecordTable, model::kImportedInstanceRecordTable};
  for (auto& [place, row] : *rows)
    if (row.before && std::ranges::count(kIncomplete, row.table_id) == 0) history.entries.push_back({.table_id = row.table_id, .after = std::move(row.before), .node = std::move(row.node)});
  return {};
}

template <Message M>
Result<M> rolled_back_row(const HistoryEntry& entry, bool undo) {
  const std::optional<Bytes>&wanted = undo ? entry.before : entry.after, &other = undo ? entry.after : entry.before;
  return decode<M>(wanted ? *wanted : other.value_or(""));
}

// What makes the row what it was after the change or, with `undo`, before.
Result<model::Command> rollback_of(const model::Catalog& catalog, const HistoryEntry& entry, bool undo, const std::string& by,
                                   std::optional<std::uint64_t> cas) {
  const bool exists = (undo ? entry.before : entry.after).has_value();
  if (entry.table_id == model::kTableIntentions) {
    MESH_TRY(rule, rolled_back_row<model::Intention>(entry, undo));
    if (!exists) return model::make_command(model::IntentionDeleteCommand{.source = rule.source, .destination = rule.destination, .by = by, .cas = cas});
    if (catalog.intention(rule.id) == nullptr) rule.id.clear();
    if (is_inactive(rule)) rule.all_nodes = false;
    const model::Intention* current = catalog.intention_between(rule.source, rule.destination);
    if (!rule.protection && current != nullptr && current->protection) rule.protection.emplace();  // removes it
    return model::make_command(model::IntentionUpsertCommand{.intention = std::move(rule), .by = by, .cas = cas});
  }
  if (model::is_config_table(entry.table_id)) {
    MESH_TRY(config, rolled_back_row<model::ConfigEntry>(entry, undo));
    if (!exists) return model::make_command(model::ConfigDeleteCommand{.kind = config.kind, .name = config.name, .cas = cas.has_value(), .index = cas.value_or(0), .by = by});
    return model::make_command(model::ConfigPutCommand{.entry = std::move(config), .cas = cas.has_value(), .index = cas.value_or(0), .by = by});
  }
  const auto object = entry.table_id == model::kTableAcl ? rolled_back_row<model::AclObject>(entry, undo) : model::AclObject{};
  if (!object.ok() || object->kind == model::AclKind::Token)
    return error(Code::Invalid, "change {} cannot be rolled back; only intentions, configuration entries, policies and roles can", entry.index);
  if (!exists) return model::make_command(model::AclDeleteCommand{object->kind, object->id, cas});
  return model::make_command(model::AclPutCommand{.object = *object, .replace = catalog.acl_object(object->kind, object->id) != nullptr, .cas = cas});
}

// Whether they are the rules of one service-intentions entry, and none has moved to another pair.
bool is_one_entry(const std::vector<const HistoryEntry*>& entries) {
  std::set<std::string, model::NameLess> destinations;
  for (const HistoryEntry* entry : entries) {
    if (entry->table_id != model::kTableIntentions) return false;
    const auto before = rolled_back_row<model::Intention>(*entry, true), after = rolled_back_row<model::Intention>(*entry, false);
    if (!before.ok() || !after.ok() || !model::same_name(before->source, after->source)) return false;
    destinations.insert({before->destination, after->destination});
  }
  return destinations.size() == 1;
}

// One command can change several objects: a restore, a migration, the deletion of an auth method. The result has several only for one entry.
Result<std::vector<const HistoryEntry*>> change_to_roll_back(Call& call, const History& history, std::uint64_t index) {
  const HistoryEntry* found = nullptr;
  std::vector<const HistoryEntry*> undoable;
  for (const HistoryEntry& entry : history.entries) {
    const auto subject = entry.index == index ? subject_wanted(call.target(), call.rights(), call.view().catalog, entry) : std::nullopt;
    const bool can_undo = subject && is_undoable(entry, subject->kind);
    if (can_undo || (subject && found == nullptr)) found = &entry;
    if (can_undo) undoable.push_back(&entry);
  }
  if (found == nullptr) return error(Code::NotFound, "the history has no change {}", index);
  if (undoable.size() <= 1) return std::vector{found};
  if (has_level(call, model::kAtomicWritesLevel) && undoable.size() <= 2 * model::kIntentionBatchRulesMax && is_one_entry(undoable)) return undoable;
  return error(Code::Conflict, "change {0} modified {1} objects; select one by its kind and name ('meshctl history show {0}' lists them)", index, undoable.size());
}

// None: there is nothing to change.
Result<std::optional<model::Command>> undo_of(Call& call, const model::Catalog& catalog, const History& history, const HistoryEntry& entry,
                                              const std::string& by, std::optional<std::uint64_t> cas) {
  MESH_TRY(current, model::current_version(catalog, entry));
  MESH_TRY(plan, model::plan_undo(catalog, history.entries, entry, call.rights()));
  if (plan.before == plan.after) return std::optional<model::Command>();
  MESH_TRY(command, rollback_of(catalog, plan, true, by, current.modify_index));
  // Servers of release 0.1 cannot compare the index of an intention or ACL object.
  const bool compares = command.config_put() || command.config_delete() || (catalog.cluster() != nullptr && catalog.cluster()->level >= command.level);
  if (cas || compares) return std::optional(std::move(command));
  MESH_TRY(unconditional, rollback_of(catalog, plan, true, by, std::nullopt));
  return std::optional(std::move(unconditional));
}

void reply_rolled_back(Call& call, std::uint64_t index) { call.reply_json(fmt::format(R"({{"Index":{}}})", index)); }

void write_rollback(std::unique_ptr<Call> call, model::Command command, std::uint64_t index, bool conditional) {
  apply_and_show(std::move(call), std::move(command), [index, conditional](Call& done, const AgentView&, const model::CommandResult& result) {
    if (result.applied) return reply_rolled_back(done, result.index);
    if (conditional) return done.reply_bool(false);
    done.fail(error(Code::Conflict, "change {} was not undone, because its object was changed at the same time; retry", index));
  });
}

// The rules of one entry return together, or not at all.
void roll_back_entry(std::unique_ptr<Call> call, const model::Catalog& catalog, const History& history, const std::vector<const HistoryEntry*>& rules,
                     const std::string& by, std::optional<std::uint64_t> cas) {
  const bool undo = call->target().flag("undo");
  std::vector<model::Command> commands;
  for (const HistoryEntry* rule : rules) {
    auto command = rollback_of(catalog, *rule, undo, by, std::nullopt);
    const Status may = command.ok() ? model::permit(call->rights(), catalog, *command) : Status(command.error());
    if (!may.ok()) return call->fail(may.error());
    if (!undo) {
      commands.push_back(std::move(*command));
      continue;
    }
    auto planned = undo_of(*call, catalog, history, *rule, by, std::nullopt);
    if (!planned.ok()) return call->fail(planned.error());
    if (*planned) commands.push_back(std::move(**planned));
  }
  if (commands.empty()) return reply_rolled_back(*call, 0);
  model::IntentionBatchCommand batch = batch_of(commands);
  batch.cas = cas;
  batch.by = by;
  write_rollback(std::move(call), model::make_command(std::move(batch)), rules.front()->index, cas.has_value());
}

void roll_back(std::unique_ptr<Call> call, const model::Catalog& catalog, const History& history, std::uint64_t index, const std::string& why) {
  const auto entries = change_to_roll_back(*call, history, index);
  const auto cas = call->target().number("cas");
  if (!entries.ok() || !cas.ok()) return call->fail(entries.ok() ? cas.error() : entries.error());
  const HistoryEntry& entry = *entries->front();
  const bool undo = call->target().flag("undo");
  if (undo && !canary_step_of(entry).empty())
    return call->fail(error(Code::Invalid, "change {} is a canary step and cannot be undone; run 'meshctl canary abort', or undo the change that started the canary", index));
  const std::string by = undo ? model::undo_author(user_of(*call), index, why) : fmt::format("{}, going back to {} for \"{}\",", user_of(*call), index, why);
  if (entries->size() > 1) return roll_back_entry(std::move(call), catalog, history, *entries, by, *cas);
  auto command = rollback_of(catalog, entry, undo, by, *cas);
  if (!command.ok()) return call->fail(command.error());
  if (undo) {
    if (const Status may = model::permit(call->rights(), catalog, *command); !may.ok()) return call->fail(may.error());
    const auto current = model::current_version(catalog, entry);
    if (current.ok() && cas->value_or(current->modify_index) != current->modify_index) return call->reply_bool(false);
    auto planned = undo_of(*call, catalog, history, entry, by, *cas);
    if (!planned.ok()) return call->fail(planned.error());
    if (!*planned) return reply_rolled_back(*call, 0);
    command = std::move(**planned);
  }
  command->by = by;
  write_rollback(std::move(call), std::move(*command), index, cas->has_value());
}

}  // namespace

void handlers::history_list(std::unique_ptr<Call> call) {
  const auto since = time_asked(*call, "since", {});
  const auto limit = call->target().number("limit");
  if (!since.ok() || !limit.ok()) return call->fail(since.ok() ? limit.error() : since.error());
  reply_history(std::move(call), *since, limit->value_or(kHistoryShownUsual), [](History&) { return Status(); });
}

void handlers::history_diff(std::unique_ptr<Call> call) {
  const auto from = time_asked(*call, "from", {}), to = time_asked(*call, "to", WallTime::max());
  if (!from.ok() || !to.ok()) return call->fail((from.ok() ? to : from).error());
  if (*from > *to) return call->fail(error(Code::Invalid, "from is later than to"));
  reply_history(std::move(call), *from, SIZE_MAX, [from = *from, to = *to](History& history) -> Status {
    auto rows = net_changes(history, from, to);
    if (!rows.ok()) return rows.error();
    for (auto& [place, row] : *rows)
      if (row.before != row.after) history.entries.push_back(std::move(row));
    return {};
  });
}

// First a fresh catalog, then the history: every change in the one is in the other.
void handlers::history_state(std::unique_ptr<Call> call) {
  const auto time = time_asked(*call, "at", WallTime::max());
  if (!time.ok()) return call->fail(time.error());
  with_fresh_view(std::move(call), kReadTime, [time = *time](std::unique_ptr<Call> goes_on) {
    const model::Catalog catalog = goes_on->view().catalog;
    if (catalog.is_partial()) return forward_to_server(std::move(goes_on), &history_state);
    reply_history(std::move(goes_on), time, SIZE_MAX, [catalog, time](History& history) { return select_state_at(catalog, history, time); });
  });
}

void handlers::history_rollback(std::unique_ptr<Call> call) {
  constexpr std::size_t kWhyBytesMax = 128;
  const auto index = call->target().number("change");
  const std::string why(call->target().query.get("reason").value_or(""));
  if (!index.ok()) return call->fail(index.error());
  if (!*index || why.empty() || why.size() > kWhyBytesMax) return call->fail(error(Code::Invalid, "change, and a reason of at most {} bytes, are required", kWhyBytesMax));
  if (const Status here = call->check_datacenter(); !here.ok()) return call->fail(here.error());
  with_fresh_view(std::move(call), kReadTime, [index = **index, why](std::unique_ptr<Call> fresh) {
    HistoryRead::begin(std::move(fresh), {}, [index, why](std::unique_ptr<Call> goes_on, const History& history) {
      const model::Catalog catalog = goes_on->view().catalog;
      roll_back(std::move(goes_on), catalog, history, index, why);
    });
  });
}

}  // namespace mesh::agent
