#include "model/plan/undo.h"

#include <algorithm>
#include <map>
#include <set>

#include "base/text/time_text.h"
#include "model/acl/attribution.h"
#include "model/names.h"
#include "model/policy/rule_source.h"

namespace mesh::model {
namespace {

using HistoryEntries = std::vector<const HistoryEntry*>;

std::string undo_marker(std::uint64_t change) { return fmt::format(", undoing {} for \"", change); }

// --- versions

// These remove what the servers maintain.
void clear_bookkeeping(Intention& rule) {
  rule.id.clear();  // a deleted intention returns with a new one
  rule.precedence = 0;
  rule.position = rule.entry_index = 0;
  rule.created_at = rule.updated_at = {};
  rule.updated_by.clear();
}

void clear_bookkeeping(ConfigEntry& entry) {
  entry.updated_by.clear();
  entry.canary_status.reset();
  entry.sealed_key.clear();  // follows the certificate
}

void clear_bookkeeping(AclObject& object) {
  object.rules.clear();
  object.created_at = {};
}

template <Message Row>
Result<std::optional<Row>> decode_version(const std::optional<Bytes>& bytes) {
  if (!bytes) return std::optional<Row>();
  MESH_TRY(row, decode<Row>(*bytes));
  return std::optional<Row>(std::move(row));
}

// What a user wrote.
template <Message Row>
Result<std::optional<Row>> version_content(const std::optional<Bytes>& bytes) {
  MESH_TRY(row, decode_version<Row>(bytes));
  if (!row) return row;
  clear_bookkeeping(*row);
  row->create_index = row->modify_index = 0;
  row->imported = false;
  return row;
}

template <Message Row>
Result<bool> same_content_as(const std::optional<Bytes>& a, const std::optional<Bytes>& b) {
  MESH_TRY(first, version_content<Row>(a));
  MESH_TRY(second, version_content<Row>(b));
  return first == second;
}

Result<bool> same_content(TableId table, const std::optional<Bytes>& a, const std::optional<Bytes>& b) {
  if (table == kTableIntentions) return same_content_as<Intention>(a, b);
  return table == kTableAcl ? same_content_as<AclObject>(a, b) : same_content_as<ConfigEntry>(a, b);
}

template <Message Row>
Result<CurrentVersion> version_of_row(std::optional<Bytes> bytes) {
  MESH_TRY(row, decode_version<Row>(bytes));
  return CurrentVersion{std::move(bytes), row ? row->modify_index : 0};
}

// --- later changes

// An intention is identified by its ID, and also by its source and destination.
Result<std::set<std::string>> object_identities(const HistoryEntry& entry) {
  std::set<std::string> identities{entry.key};
  if (entry.table_id != kTableIntentions) return identities;
  for (const std::optional<Bytes>* bytes : {&entry.before, &entry.after}) {
    MESH_TRY(rule, decode_version<Intention>(*bytes));
    if (rule) identities.insert(fold_name(rule->source + '\0' + rule->destination));
  }
  return identities;
}

// Newest first, without the changes that were undone and the undos that did it.
Result<HistoryEntries> later_changes(std::span<const HistoryEntry> history, const HistoryEntry& change) {
  MESH_TRY(own, object_identities(change));
  HistoryEntries later;
  for (auto entry = history.rbegin(); entry != history.rend() && entry->index > change.index; ++entry) {
    if (entry->table_id != change.table_id) continue;
    MESH_TRY(other, object_identities(*entry));
    if (std::ranges::find_first_of(own, other) == own.end()) continue;
    MESH_TRY(same, same_content(entry->table_id, entry->before, entry->after));
    if (same) continue;
    const std::string marker = undo_marker(entry->index);
    const auto undo = std::find_if(later.rbegin(), later.rend(), [&marker](const HistoryEntry* newer) {
      return newer->by.find(marker) != std::string::npos;
    });
    if (undo == later.rend()) {
      later.push_back(&*entry);
    } else {
      later.erase(std::next(undo).base());
    }
  }
  return later;
}

Error undo_conflict(const HistoryEntry& change, const HistoryEntries& later, const Rights& rights) {
  const HistorySubject subject = subject_of(change).value();  // its versions were decoded before
  const std::string what =
      fmt::format("cannot undo change {}: {} {} was changed again", change.index, subject.kind, subject.name);
  if (later.empty())
    return error(Code::Conflict, "{} by a write that is not in the history; edit it directly", what);
  std::string list;
  for (std::size_t i = 0; i < std::min(later.size(), kUndoConflictsShown); ++i) {
    std::string author = later[i]->by.empty() ? "the servers" : later[i]->by;
    redact_author(rights, author);
    list += fmt::format("change {} at {} by {}; ", later[i]->index,
                        format_time(std::chrono::floor<seconds>(later[i]->time)), author);
  }
  if (later.size() > kUndoConflictsShown)
    list += fmt::format("and {} more; ", later.size() - kUndoConflictsShown);
  return error(Code::Conflict, "{}: {}undo those first, in this order, or edit it directly", what, list);
}

// --- exports

// One service and one consumer, folded.
struct SingleExport {
  std::string service;
  std::string peer;
  std::string sameness_group;

  SingleExport(const GatewayBackend& exported, const ServiceConsumer& consumer)
      : service(fold_name(exported.name)),
        peer(fold_name(consumer.peer)),
        sameness_group(fold_name(consumer.sameness_group)) {}
  // NOLINTNEXTLINE(modernize-use-nullptr): it mistakes the implicit comparison with 0 for a pointer
  friend auto operator<=>(const SingleExport&, const SingleExport&) = default;
};
using ExportSet = std::set<SingleExport>;

// The exports in `a` that are not in `b`.
ExportSet exports_only_in(const ConfigEntry& a, const ConfigEntry& b) {
  ExportSet exports;
  for (const GatewayBackend& service : a.services)
    for (const ServiceConsumer& consumer : service.consumers) exports.emplace(service, consumer);
  for (const GatewayBackend& service : b.services)
    for (const ServiceConsumer& consumer : service.consumers) exports.erase({service, consumer});
  return exports;
}

struct ExportChange {
  ConfigEntry before;  // empty if there was none, like `after`
  ConfigEntry after;
  ExportSet added;
  ExportSet removed;
};

Result<ExportChange> export_change(const std::optional<Bytes>& before, const std::optional<Bytes>& after) {
  MESH_TRY(old, decode<ConfigEntry>(before.value_or("")));
  MESH_TRY(next, decode<ConfigEntry>(after.value_or("")));
  ExportSet added = exports_only_in(next, old), removed = exports_only_in(old, next);
  return ExportChange{std::move(old), std::move(next), std::move(added), std::move(removed)};
}

// Whether some service may reach some peer through both sets. A sameness group may contain any peer.
bool exports_overlap(const ExportSet& a, const ExportSet& b) {
  constexpr std::string_view kAll = "*";
  // Each export is also indexed under the empty service and the peer kAll, for wildcards and groups in `b`.
  std::set<std::pair<std::string_view, std::string_view>> index;
  for (const SingleExport& one : a)
    for (const std::string_view service : {std::string_view(one.service), std::string_view()})
      for (const std::string_view peer : {std::string_view(one.peer), kAll}) index.emplace(service, peer);
  return std::ranges::any_of(b, [&](const SingleExport& one) {
    const std::string_view service = one.service == kAnyService ? std::string_view() : one.service;
    const std::string_view peer = one.peer.empty() ? kAll : one.peer;
    return index.contains({service, peer}) || index.contains({service, {}}) ||
           index.contains({kAnyService, peer}) || index.contains({kAnyService, {}});
  });
}

// Whether reverting `change` would also revert a part of `later`, or export what `later` has withdrawn.
bool exports_conflict(const ExportChange& change, const ExportChange& later) {
  const auto is_ours = [&](const SingleExport& one) { return change.added.contains(one); };
  const bool both_set_meta = change.before.meta != change.after.meta && later.before.meta != later.after.meta;
  return both_set_meta || std::ranges::any_of(later.added, is_ours) ||
         exports_overlap(change.removed, later.removed);
}

void revert_exports(const ExportChange& change, ConfigEntry& entry) {
  ExportSet missing = exports_only_in(change.before, entry);
  for (GatewayBackend& service : entry.services)
    std::erase_if(service.consumers, [&](const auto& one) { return change.added.contains({service, one}); });
  std::map<std::string, std::size_t> positions;
  for (std::size_t i = 0; i < entry.services.size(); ++i) positions[fold_name(entry.services[i].name)] = i;
  for (const GatewayBackend& service : change.before.services) {
    for (const ServiceConsumer& consumer : service.consumers) {
      if (!change.removed.contains({service, consumer}) || missing.erase({service, consumer}) == 0) continue;
      const auto [position, is_new] = positions.try_emplace(fold_name(service.name), entry.services.size());
      if (is_new) entry.services.push_back({.name = service.name});
      entry.services[position->second].consumers.push_back(consumer);
    }
  }
  std::erase_if(entry.services, [](const GatewayBackend& service) { return service.consumers.empty(); });
  if (change.before.meta != change.after.meta) entry.meta = change.before.meta;
}

Result<std::optional<Bytes>> undo_exports(const HistoryEntry& change, const HistoryEntries& later,
                                          const std::optional<Bytes>& current, const Rights& rights) {
  if (!current) return undo_conflict(change, later, rights);
  MESH_TRY(own, export_change(change.before, change.after));
  MESH_TRY(since, export_change(change.after, current));
  ConfigEntry entry = since.after;
  revert_exports(own, entry);
  if (entry == since.after) return current;
  HistoryEntries conflicts;
  for (const HistoryEntry* other : later) {
    MESH_TRY(theirs, export_change(other->before, other->after));
    if (exports_conflict(own, theirs)) conflicts.push_back(other);
  }
  // The second test covers writes that the history lacks.
  if (!conflicts.empty() || exports_conflict(own, since)) return undo_conflict(change, conflicts, rights);
  return std::optional(encode(entry));
}

// --- references

std::string acl_referrer(const Catalog& catalog, const AclObject& object) {
  const auto links = [&object](const AclLink& link) { return link.id == object.id; };
  for (const AclKind kind : {AclKind::Role, AclKind::BindingRule, AclKind::Token}) {
    for (const AclObjectPtr& other : catalog.acl_objects(kind)) {
      const bool binds = object.method && other->binding && same_name(other->auth_method, object.name);
      if (binds || std::ranges::any_of(other->policies, links) || std::ranges::any_of(other->roles, links))
        return fmt::format("{} {}", enum_text(kind), other->name.empty() ? other->id : other->name);
    }
  }
  return {};
}

// The servers would delete these objects even though they are in use, and a deny rule would go with them.
Status check_unreferenced(const Catalog& catalog, const HistoryEntry& change, const Bytes& current) {
  std::string referrer;
  if (change.table_id == kTableAcl) {
    MESH_TRY(object, decode<AclObject>(current));
    referrer = acl_referrer(catalog, object);
  } else if (change.table_id == kTableExtendedConfig) {
    MESH_TRY(entry, decode<ConfigEntry>(current));
    const auto names_it = [&entry](const Intention* rule) {
      return same_name(RuleSource::parse(rule->source).sameness_group, entry.name);
    };
    if (entry.kind == ConfigKind::SamenessGroup && std::ranges::any_of(catalog.intentions(), names_it))
      referrer = "an intention";
  }
  if (referrer.empty()) return {};
  MESH_TRY(subject, subject_of(change));
  return error(Code::Conflict,
               "cannot undo change {}: {} now uses {} {}; remove that reference first, or delete it directly",
               change.index, referrer, subject.kind, subject.name);
}

Result<std::optional<Bytes>> undone_version(std::span<const HistoryEntry> history, const HistoryEntry& change,
                                            const std::optional<Bytes>& current, const Rights& rights) {
  MESH_TRY(no_change, same_content(change.table_id, change.before, change.after));
  MESH_TRY(reverted, same_content(change.table_id, change.before, current));
  if (no_change || reverted) return current;
  MESH_TRY(later, later_changes(history, change));
  MESH_TRY(untouched, same_content(change.table_id, change.after, current));
  if (untouched && later.empty()) return change.before;
  const bool is_exports = change.table_id == kTableExtendedConfig &&
                          change.key == config_key(ConfigKind::ExportedServices, kExportedServicesName);
  if (is_exports) return undo_exports(change, later, current, rights);
  return undo_conflict(change, later, rights);
}

}  // namespace

Result<CurrentVersion> current_version(const Catalog& catalog, const HistoryEntry& change) {
  std::optional<Bytes> row = catalog.row(change.table_id, change.key);
  if (change.table_id == kTableAcl) return version_of_row<AclObject>(std::move(row));
  if (change.table_id != kTableIntentions) return version_of_row<ConfigEntry>(std::move(row));
  if (!row) {
    MESH_TRY(rule, decode<Intention>(change.after ? *change.after : change.before.value_or("")));
    if (const Intention* paired = catalog.intention_between(rule.source, rule.destination))
      row = encode(*paired);
  }
  return version_of_row<Intention>(std::move(row));
}

Result<HistoryEntry> plan_undo(const Catalog& catalog, std::span<const HistoryEntry> history,
                               const HistoryEntry& change, const Rights& rights) {
  MESH_TRY(current, current_version(catalog, change));
  MESH_TRY(wanted, undone_version(history, change, current.row, rights));
  if (!wanted && current.row) MESH_TRY_STATUS(check_unreferenced(catalog, change, *current.row));
  if (change.table_id == kTableIntentions && wanted && current.row && wanted != current.row) {
    MESH_TRY(stored, decode<Intention>(*current.row));
    MESH_TRY(rule, decode<Intention>(*wanted));
    rule.id = stored.id;
    wanted = encode(rule);
  }
  HistoryEntry plan = change;
  plan.before = std::move(wanted);
  plan.after = std::move(current.row);
  return plan;
}

std::string undo_author(std::string_view user, std::uint64_t change, std::string_view reason) {
  return fmt::format("{}{}{}\",", user, undo_marker(change), reason);
}

}  // namespace mesh::model
