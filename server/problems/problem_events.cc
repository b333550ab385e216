#include "server/problems/problem_events.h"

#include <deque>

#include "model/plan/undo.h"
#include "model/problems/problem_names.h"

namespace mesh::server {
namespace {

// Each source has a separate limit, so that flapping checks cannot displace the other events.
enum class EventSource : std::uint8_t { None, Policy, Registration, Check, Address };

// The row before and after the change. Empty if it was created or deleted.
template <class Row>
std::optional<std::pair<Row, Row>> changed_row(const model::HistoryEntry& entry) {
  if (!entry.before || !entry.after) return std::nullopt;
  auto before = decode<Row>(*entry.before);
  auto after = decode<Row>(*entry.after);
  if (!before.ok() || !after.ok()) return std::nullopt;
  return std::pair(std::move(*before), std::move(*after));
}

EventSource event_source(const model::HistoryEntry& entry) {
  if (entry.table_id == model::kTableInstances) return EventSource::Registration;
  if (entry.table_id == model::kTableChecks && entry.before && entry.after) return EventSource::Check;
  const auto node = entry.table_id == model::kTableNodes ? changed_row<model::Node>(entry) : std::nullopt;
  if (node && node->first.address != node->second.address) return EventSource::Address;
  const bool policy = entry.table_id == model::kTableIntentions || entry.table_id == model::kTableCluster;
  return policy || model::is_config_table(entry.table_id) ? EventSource::Policy : EventSource::None;
}

using NewestEntries = std::map<EventSource, std::deque<std::reference_wrapper<const model::HistoryEntry>>>;

NewestEntries newest_history(const HistoryTable& history, WallTime since) {
  const auto& rows = history.rows().rows();
  NewestEntries newest;
  for (const auto part : {model::HistoryPart::Policy, model::HistoryPart::Catalog}) {
    const auto end = rows.lower_bound(model::history_key(part, WallTime::max(), 0, 0));
    for (auto row = rows.lower_bound(model::history_key(part, since, 0, 0)); row != end; ++row) {
      const model::HistoryEntry& entry = *row->second.value;
      const EventSource source = event_source(entry);
      if (source == EventSource::None || entry.time < since) continue;
      auto& entries = newest[source];
      entries.emplace_back(entry);
      if (entries.size() > kProblemEventsMax) entries.pop_front();
    }
  }
  return newest;
}

// The describe functions complete an event. They return false for a change that cannot affect traffic.
bool describe_config_change(const model::HistoryEntry& entry, model::ProblemEvent& event) {
  if (event.kind.in({"http-route", "tcp-route"})) {
    const std::set<std::string> backends = model::routed_services(entry).backends;
    event.services.assign(backends.begin(), backends.end());
  }
  event.summary = fmt::format("The {} entry {} was {}.", event.kind, event.name, event.action);
  auto change = changed_row<model::ConfigEntry>(entry);
  if (!change) return true;
  auto& [before, after] = *change;
  const auto old_status = std::exchange(before.canary_status, after.canary_status);
  std::tie(before.modify_index, before.updated_by) = std::tie(after.modify_index, after.updated_by);
  if (before != after) return true;
  if (!after.canary_status || (old_status && old_status->weight == after.canary_status->weight)) return false;
  const model::CanaryStatus& status = *after.canary_status;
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
  std::tie(event.source, event.destination) = std::tie(rule->source, rule->destination);
  event.summary = fmt::format("The intention {} ({}) was {}.", event.name, effect, event.action);
  return true;
}

bool describe_cluster_change(const model::HistoryEntry& entry, model::ProblemEvent& event) {
  const auto change = changed_row<model::Cluster>(entry);
  if (!change || change->first.default_action == change->second.default_action) return false;
  event.summary = fmt::format("The default intention policy was changed to {}.",
                              enum_text(change->second.default_action));
  return true;
}

bool describe_registration(const model::HistoryEntry& entry, model::ProblemEvent& event) {
  event.instance = event.name;
  event.summary = fmt::format("Instance {} of {} on {} was {}.", event.instance, event.services.front(),
                              entry.node, event.action->of_instance);
  auto change = changed_row<model::ServiceInstance>(entry);
  if (!change) return true;
  // Closing ports affects neither calls through the mesh nor the host's own checks.
  auto& [before, after] = *change;
  std::tie(before.exposure, before.exposure_except, before.modify_index) =
      std::tie(after.exposure, after.exposure_except, after.modify_index);
  return before != after;
}

bool describe_check_change(const model::HistoryEntry& entry, model::ProblemEvent& event) {
  const auto change = changed_row<model::Check>(entry);
  if (!change) return false;
  const auto& [before, after] = *change;
  if (!after.service_id.empty() && (before.timeout != after.timeout || before.interval != after.interval)) {
    event.summary =
        fmt::format("The timeout or interval of check {} on {} was changed.", event.name, entry.node);
    event.kind = "service";  // a check is part of its instance's definition
    event.instance = after.service_id;
    return true;
  }
  event.summary = fmt::format("Check {} on {} changed from {} to {}.", event.name, entry.node,
                              enum_text(before.status), enum_text(after.status));
  event.passing = after.status == model::CheckStatus::Passing;
  return before.status != after.status;
}

bool describe_address_change(const model::HistoryEntry& entry, model::ProblemEvent& event) {
  const auto change = changed_row<model::Node>(entry);
  if (!change) return false;
  event.node = event.name;
  event.summary = fmt::format("Host {} changed its address from {} to {}.", event.name, change->first.address,
                              change->second.address);
  return true;
}

std::optional<model::ProblemEvent> event_of_change(const model::HistoryEntry& entry) {
  auto subject = model::subject_of(entry);
  if (!subject.ok()) return std::nullopt;
  const model::EventKind kind(subject->kind);
  model::ProblemEvent event{entry.time, kind, subject->name, "changed", subject->services, entry.node};
  if (!entry.before) event.action = "created";
  if (!entry.after) event.action = "deleted";
  if (kind->mesh_wide) event.services = {"*"};
  event.change = entry.index;
  auto* describe = describe_config_change;
  if (entry.table_id == model::kTableIntentions) describe = describe_intention_change;
  if (entry.table_id == model::kTableCluster) describe = describe_cluster_change;
  if (entry.table_id == model::kTableInstances) describe = describe_registration;
  if (entry.table_id == model::kTableChecks) describe = describe_check_change;
  if (entry.table_id == model::kTableNodes) describe = describe_address_change;
  if (!describe(entry, event)) return std::nullopt;
  if (!event.instance.empty()) event.name = fmt::format("{}/{}", event.node, event.instance);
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
  for (const auto& [source, newest] : newest_history(history, since)) {
    const std::vector<model::HistoryEntry> entries(newest.begin(), newest.end());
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
