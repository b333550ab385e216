#include "agent/proxy/balancing/sessions.h"

#include <algorithm>

namespace mesh::proxy {

SessionTable::Hold SessionTable::hold(std::uint64_t key, model::InstanceHash instance) {
  held_.change([key, instance](Table& table) {
    std::vector<Held>& all = table[key];
    const auto known = std::ranges::find(all, instance, &Held::instance);
    ++(known == all.end() ? all.emplace_back(Held{instance, 0}) : *known).connections;
  });
  return {this, [this, key, instance](const void*) { release(key, instance); }};
}

std::vector<model::InstanceHash> SessionTable::instances(std::uint64_t key) const {
  return held_.read([key](const Table& table) {
    std::vector<model::InstanceHash> out;
    if (const auto all = table.find(key); all != table.end())
      for (const Held& one : all->second) out.push_back(one.instance);
    return out;
  });
}

void SessionTable::release(std::uint64_t key, model::InstanceHash instance) {
  held_.change([key, instance](Table& table) {
    std::vector<Held>& all = table[key];
    const auto known = std::ranges::find(all, instance, &Held::instance);
    if (--known->connections == 0) all.erase(known);
    if (all.empty()) table.erase(key);
  });
}

}  // namespace mesh::proxy
