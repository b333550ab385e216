#include "agent/proxy/balancing/sessions.h"

#include <algorithm>

namespace mesh::proxy {

SessionTable::Hold SessionTable::hold(std::uint64_t key, model::InstanceHash instance) {
  Hold made(this, [this, key, instance](const void*) { release(key, instance); });
  const std::lock_guard lock(mutex_);
  std::vector<Held>& all = held_[key];
  const auto known = std::ranges::find(all, instance, &Held::instance);
  ++(known == all.end() ? all.emplace_back(Held{instance, 0}) : *known).connections;
  return made;
}

std::vector<model::InstanceHash> SessionTable::instances(std::uint64_t key) const {
  std::vector<model::InstanceHash> out;
  const std::lock_guard lock(mutex_);
  if (const auto all = held_.find(key); all != held_.end())
    for (const Held& one : all->second) out.push_back(one.instance);
  return out;
}

void SessionTable::release(std::uint64_t key, model::InstanceHash instance) {
  const std::lock_guard lock(mutex_);
  std::vector<Held>& all = held_[key];
  const auto known = std::ranges::find(all, instance, &Held::instance);
  if (--known->connections == 0) all.erase(known);
  if (all.empty()) held_.erase(key);
}

}  // namespace mesh::proxy
