#include "server/problems/problem_events.h"

#include <deque>

#include "base/text/scan.h"
#include "model/plan/undo.h"
#include "model/problems/problem_names.h"

namespace mesh::server {
namespace {

// Each source has a separate limit, so that flapping checks cannot displace the other events.
enum class EventSource : std::uint8_t { None, Policy, Registration, Check, Address };

// The node's old and new address. Empty unless the entry changes it.
std::optional<std::pair<std::string, std::string>> changed_node_address(const model::HistoryEntry& entry) {
  if (entry.table_id != model::kTableNodes || !entry.before || !entry.after) return std::nullopt;
  const auto before = decode<model::Node>(*entry.before);
  const auto after = decode<model::Node>(*entry.after);
  if (!before.ok() || !after.ok() || before->address == after->address) return std::nullopt;
  return std::pair(before->address, after->address);
}

EventSource event_source(const model::HistoryEntry& entry) {
  if (entry.table_id == model::kTableInstances) return EventSource::Registration;
  if (entry.table_id == model::kTableChecks && entry.before && entry.after) return EventSource::Check;
  if (changed_node_address(entry)) return EventSource::Address;
  const bool policy = entry.table_id == model::kTableIntentions || entry.table_id == model::kTableCluster;
  return policy || model::is_config_table(entry.table_id) ? EventSource::Policy : EventSource::None;
}

std::vector<model::HistoryEntry> newest_history(const HistoryTable& history, EventSource source,
                                                WallTime since) {
  const auto part = source == EventSource::Policy ? model::HistoryPart::Policy : model::HistoryPart::Catalog;
  const Bytes prefix = model::history_key(part);
  const auto& rows = history.rows().rows();
  std::deque<std::reference_wrapper<const model::HistoryEntry>> newest;
  for (auto row = rows.lower_bound(model::history_key(part, since, 0, 0));
       row != rows.end() && row->first.starts_with(prefix); ++row) {
    const model::HistoryEntry& entry = *row->second.value;
    if (event_source(entry) == source && entry.time >= since) newest.emplace_back(entry);
    if (newest.size() > kProblemEventsMax) newest.pop_front();
  }
  return {newest.begin(), newest.end()};
}

// The describe functions complete an event. They return false for a change that cannot affect traffic.
bool describe_config_change(const model::HistoryEntry& entry, model::ProblemEvent& event) {
  if (is_among(event.kind, "proxy-defaults mesh exported-services sameness-group jwt-provider"))
    event.services = {"*"};
  if (event.kind == "http-route" || event.kind == "tcp-route") {
    const std::set<std::string> backends = model::routed_services(entry).backends;
    event.services.assign(backends.begin(), backends.end());
  }
  event.summary = fmt::format("The {} entry {} was {}.", event.kind, event.name, event.action);
  if (!entry.before || !entry.after) return true;
  auto before = decode<model::ConfigEntry>(*entry.before);
  const auto after = decode<model::ConfigEntry>(*entry.after);
  if (!before.ok() || !after.ok()) return false;
  const auto old_status = std::exchange(before->canary_status, after->canary_status);
  before->modify_index = after->modify_index;
  before->updated_by = after->updated_by;
  if (*before != *after) return true;
  if (!after->canary_status || (old_status && old_status->weight == after->canary_status->weight))
    return false;
  const model::CanaryStatus& status = *after->canary_status;
  event.summary =
      status.state == model::CanaryState::RolledBack
          ? fmt::format("The canary of {} was rolled back.", event.name)
          : fmt::format("The canary of {} {} {:g}% of the calls.", event.name,
                        old_status && old_status->weight > 0 ? "moved to" : "started with", status.weight);
  return true;
}

bool describe_intention_change(const model::HistoryEntry& entry, model::ProblemEvent& event) {
  const auto rule = decode<model::Intention>(entry.after ? *entry.after : entry.before.value_or(""));
  if (!rule.ok()) return false;
  const std::string_view effect = rule->permissions.empty() ? enum_text(rule->action) : "HTTP permissions";
  event.summary = fmt::format("The intention {} ({}) was {}.", event.name, effect, event.action);
  return true;
}

bool describe_cluster_change(const model::HistoryEntry& entry, model::ProblemEvent& event) {
  if (!entry.before || !entry.after) return false;
  const auto before = decode<model::Cluster>(*entry.before);
  const auto after = decode<model::Cluster>(*entry.after);
  if (!before.ok() || !after.ok() || before->default_action == after->default_action) return false;
  event.services = {"*"};
  event.summary =
      fmt::format("The default intention policy was changed to {}.", enum_text(after->default_action));
  return true;
}

bool describe_registration(const model::HistoryEntry& entry, model::ProblemEvent& event) {
  const std::string_view verb = !entry.before ? "registered" : entry.after ? "changed" : "deregistered";
  event.summary =
      fmt::format("Instance {} of {} on {} was {}.", event.name, event.services.front(), entry.node, verb);
  event.name = fmt::format("{}/{}", entry.node, event.name);
  return true;
}

bool describe_check_change(const model::HistoryEntry& entry, model::ProblemEvent& event) {
  const auto before = decode<model::Check>(entry.before.value_or(""));
  const auto after = decode<model::Check>(entry.after.value_or(""));
  if (!before.ok() || !after.ok()) return false;
  if (!after->service_id.empty() &&
      (before->timeout != after->timeout || before->interval != after->interval)) {
    event.summary =
        fmt::format("The timeout or interval of check {} on {} was changed.", event.name, entry.node);
    event.kind = "service";  // a check is part of its instance's definition
    event.name = fmt::format("{}/{}", entry.node, after->service_id);
    return true;
  }
  event.summary = fmt::format("Check {} on {} changed from {} to {}.", event.name, entry.node,
                              enum_text(before->status), enum_text(after->status));
  return before->status != after->status;
}

bool describe_address_change(const model::HistoryEntry& entry, model::ProblemEvent& event) {
  const auto addresses = changed_node_address(entry);
  if (!addresses) return false;
  event.node = event.name;
  event.summary = fmt::format("Host {} changed its address from {} to {}.", event.name, addresses->first,
                              addresses->second);
  return true;
}

std::optional<model::ProblemEvent> event_of_change(const model::HistoryEntry& entry) {
  auto subject = model::subject_of(entry);
  if (!subject.ok()) return std::nullopt;
  using model::EventAction;
  const EventAction action = !entry.before ? "created" : entry.after ? EventAction("changed") : "deleted";
  model::ProblemEvent event{
      entry.time, model::EventKind(subject->kind), subject->name, action, subject->services, entry.node};
  event.change = entry.index;
  auto* describe = describe_config_change;
  if (entry.table_id == model::kTableIntentions) describe = describe_intention_change;
  if (entry.table_id == model::kTableCluster) describe = describe_cluster_change;
  if (entry.table_id == model::kTableInstances) describe = describe_registration;
  if (entry.table_id == model::kTableChecks) describe = describe_check_change;
  if (entry.table_id == model::kTableNodes) describe = describe_address_change;
  if (!describe(entry, event)) return std::nullopt;
  return event;
}

// An index alone does not identify a change if its command changed several objects.
bool undo_would_succeed(const model::Catalog& catalog, std::span<const model::HistoryEntry> entries,
                        const model::HistoryEntry& entry) {
  if (!model::is_config_table(entry.table_id) && entry.table_id != model::kTableIntentions) return false;
  if (std::ranges::count(entries, entry.index, &model::HistoryEntry::index) != 1) return false;
  const auto plan = model::plan_undo(catalog, entries, entry, model::Rights());
  return plan.ok() && plan->before != plan->after;
}

}  // namespace

std::vector<model::ProblemEvent> recent_changes(const model::Catalog& catalog, const HistoryTable& history,
                                                WallTime since) {
  std::vector<model::ProblemEvent> events;
  for (const EventSource source :
       {EventSource::Policy, EventSource::Registration, EventSource::Check, EventSource::Address}) {
    const std::vector<model::HistoryEntry> entries = newest_history(history, source, since);
    for (const model::HistoryEntry& entry : entries) {
      std::optional<model::ProblemEvent> event = event_of_change(entry);
      if (!event) continue;
      event->undoable = undo_would_succeed(catalog, entries, entry);
      events.push_back(std::move(*event));
    }
  }
  std::ranges::stable_sort(events, {}, &model::ProblemEvent::change);
  return events;
}

}  // namespace mesh::server
