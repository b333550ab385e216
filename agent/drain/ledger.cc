#include "agent/drain/ledger.h"

#include <algorithm>
#include <tuple>

#include "model/peering/service_key.h"

namespace mesh::agent {
namespace {

// A UDP caller counts as one open connection for this long after a datagram.
constexpr Duration kDatagramCallTime = seconds(1);

class DrainedInstanceIndex {
 public:
  explicit DrainedInstanceIndex(const DrainScope& scope) {
    for (const DrainedInstance& instance : scope.instances) {
      by_id_[instance.id] = &instance;
      for (const std::string& id : instance.forwarded) by_id_[id] = &instance;
      if (instance.awaits_outside_clients) by_listener_[instance.service] = &instance;
    }
  }

  // Null if the drain does not cover these calls.
  [[nodiscard]] const DrainedInstance* find(const model::CallerActivity& calls) const {
    const auto& table = calls.outside ? by_listener_ : by_id_;
    const auto found = table.find(calls.target);
    return found == table.end() ? nullptr : found->second;
  }

 private:
  std::map<std::string, const DrainedInstance*, model::NameLess> by_id_;
  std::map<std::string, const DrainedInstance*, model::NameLess> by_listener_;
};

// The members of a cluster stay connected until one stops. But a service also calls under its own name for
// the clients of its ingress, and its requests to interchangeable instances end like any other caller's.
bool is_between_members(const model::CallerActivity& calls, const DrainedInstance& instance) {
  return model::same_name(calls.caller, instance.service) && !instance.has_ingress &&
         (instance.dialed_directly || calls.kind != model::CallKind::Request);
}

struct MeshCallers {
  std::vector<model::DrainCaller> callers{};
  std::optional<Duration> since_awaited_call{};  // since the last one began
};

MeshCallers mesh_callers_of(const DrainScope& scope, std::span<const model::CallActivity> workers) {
  const DrainedInstanceIndex index(scope);
  MeshCallers found;
  std::map<std::tuple<std::string, std::string, std::string, bool>, model::DrainCaller> merged;
  for (const model::CallActivity& worker : workers) {
    for (const model::CallerActivity& calls : worker.callers) {
      const DrainedInstance* instance = index.find(calls);
      if (instance == nullptr) continue;
      const bool member = is_between_members(calls, *instance);
      std::string name = calls.caller;
      if (name.empty()) name = calls.outside ? model::kOutsideCallers : model::kOtherCallers;
      const std::string node = model::is_peer_key(name) ? "" : calls.node;  // only this site's have names
      const auto [row, is_new] = merged.try_emplace({instance->id, name, node, member});
      model::DrainCaller& caller = row->second;
      if (is_new)
        caller = {
            .instance = instance->id, .name = name, .node = node, .member = member, .idle = Duration::max()};
      const Duration idle = calls.open != 0 ? Duration{} : calls.idle.value_or(Duration{});
      caller.idle = std::min(caller.idle, idle);
      (calls.kind == model::CallKind::Request ? caller.requests : caller.connections) += calls.open;
      if (calls.kind == model::CallKind::Datagram && idle < kDatagramCallTime) ++caller.connections;
      if (calls.idle && !member)
        found.since_awaited_call = std::min(found.since_awaited_call.value_or(*calls.idle), *calls.idle);
    }
  }
  for (auto& [key, caller] : merged) found.callers.push_back(std::move(caller));
  return found;
}

}  // namespace

DrainLedger::Drain& DrainLedger::drain_of(const DrainScope& scope, MonoTime now) {
  std::erase_if(drains_,
                [now](const auto& row) { return now - row.second.observed_at >= model::kDrainWatchTime; });
  Drain& drain = drains_[scope.target];
  if (!scope.epoch || drain.epoch != scope.epoch) {
    drain.epoch = scope.epoch;
    drain.published_at = drain.busy_at = now;
    drain.has_stragglers = false;
  }
  drain.observed_at = now;
  return drain;
}

void DrainLedger::add_closed_callers(Drain& drain, std::vector<model::DrainCaller>& direct, MonoTime now) {
  std::erase_if(drain.seen_open,
                [now](const auto& row) { return now - row.second.second >= model::kDrainWatchTime; });
  auto closed = drain.seen_open;
  for (model::DrainCaller& caller : direct) {
    const std::pair key(caller.instance, caller.name);
    const auto known = closed.extract(key);
    if (known) caller.idle = std::min(caller.idle, now - known.mapped().second);
    if (caller.connections != 0 && (known || drain.seen_open.size() < kRememberedDirectCallersMax))
      drain.seen_open[key] = {caller, now};
  }
  for (auto& [key, seen] : closed) {
    model::DrainCaller& caller = direct.emplace_back(std::move(seen.first));
    caller.connections = 0;
    caller.idle = now - seen.second;
  }
}

model::DrainEvidence DrainLedger::observe(const DrainScope& scope,
                                          std::span<const model::CallActivity> workers, DirectCallers direct,
                                          MonoTime now) {
  Drain& drain = drain_of(scope, now);
  MeshCallers mesh = mesh_callers_of(scope, workers);
  model::DrainEvidence evidence{.callers = std::move(mesh.callers), .unchecked = std::move(direct.unchecked)};

  const auto note_busy = [&drain, now](Duration ago) {
    drain.busy_at = std::max<MonoTime>(drain.busy_at, now - ago);
  };
  for (const model::CallActivity& worker : workers) {
    evidence.unattributed += worker.unattributed;
    if (worker.watched) note_busy(*worker.watched);
  }
  if (evidence.unattributed != 0) note_busy({});
  for (const model::DrainCaller& caller : evidence.callers)
    if (!caller.member) note_busy(caller.idle);
  if (mesh.since_awaited_call &&
      now - *mesh.since_awaited_call > drain.published_at + model::kDrainQuietPeriod)
    drain.has_stragglers = true;

  const bool is_pinned = std::ranges::any_of(scope.instances, &DrainedInstance::dialed_directly);
  evidence.quiet_period =
      is_pinned || drain.has_stragglers ? model::kLongDrainQuietPeriod : model::kDrainQuietPeriod;
  evidence.quiet_for = std::max(now - drain.busy_at, Duration{});

  add_closed_callers(drain, direct.callers, now);
  for (model::DrainCaller& caller : direct.callers) evidence.callers.push_back(std::move(caller));
  std::ranges::stable_sort(evidence.callers, {}, [](const model::DrainCaller& caller) {
    return std::tuple(caller.member, caller.idle, caller.direct);
  });
  model::judge_drain(evidence);
  return evidence;
}

}  // namespace mesh::agent
