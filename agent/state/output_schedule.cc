#include "agent/state/output_schedule.h"

#include <algorithm>

namespace mesh::agent {
namespace {

// With subscriptions, only the servers know who holds a service. Many instances are the case that matters,
// because each is a writer. A node's check is part of all its services.
std::size_t estimate_receivers(const model::Check& check, const model::Catalog& catalog) {
  const bool shares_server_catalog = catalog.server_on(check.node_id) != nullptr;
  if (!catalog.is_partial() && !shares_server_catalog) return catalog.node_count();
  std::size_t instances = catalog.instance_count(check.service_name);
  if (check.service_id.empty())
    for (const model::ServiceInstance* instance : catalog.instances_on(check.node_id))
      instances = std::max(instances, catalog.instance_count(instance->name));
  return std::min(instances, catalog.node_count());
}

Duration spread(Rng& rng, Duration nominal) { return rng.between(nominal / 2, nominal + nominal / 2); }

}  // namespace

void OutputSchedule::add(MonoTime now, const model::Check& check, const model::Catalog& catalog) {
  if (due_.contains(check.check_id)) return;
  const Duration hold =
      kOutputHoldPerReceiver * static_cast<Duration::rep>(estimate_receivers(check, catalog));
  const MonoTime due = hold > kSyncOutputInterval ? now + spread(rng_, hold) : now;
  due_.emplace(check.check_id, due);
  queue_.emplace(due, check.check_id);
}

void OutputSchedule::remove(const std::string& check_id) {
  const auto found = due_.find(check_id);
  if (found == due_.end()) return;
  queue_.erase({found->second, found->first});
  due_.erase(found);
}

std::optional<std::string> OutputSchedule::take_due(MonoTime now) {
  if (first_due() > now) return std::nullopt;
  std::string check_id = queue_.begin()->second;
  remove(check_id);
  return check_id;
}

Duration OutputSchedule::draw_interval(const model::Catalog& catalog) {
  const Duration interval = kOutputIntervalPerNode * static_cast<Duration::rep>(catalog.node_count());
  if (interval <= kSyncOutputInterval) return kSyncOutputInterval;
  return std::max(spread(rng_, interval), kSyncOutputInterval);
}

}  // namespace mesh::agent
