#include "agent/state/demand.h"

namespace mesh::agent {

void CatalogDemand::use(const model::Topic& topic) {
  const bool first = state_.change([&](State& state) {
    if (state.reported.contains(topic) || state.pending.topics.size() >= model::kTopicsMax) return false;
    if (!topic.is_valid()) return false;
    if (state.reported.size() >= model::kTopicsMax) state.reported.clear();
    state.reported.insert(topic);
    state.pending.topics.push_back(topic);
    return !std::exchange(state.woken, true);
  });
  if (first) wake_();
}

void CatalogDemand::await_index(std::uint64_t index) {
  const bool first = state_.change([&](State& state) {
    if (index <= state.pending.index) return false;
    state.pending.index = index;
    return !std::exchange(state.woken, true);
  });
  if (first) wake_();
}

CatalogDemand::Requests CatalogDemand::take() {
  return state_.change([](State& state) {
    state.woken = false;
    return std::exchange(state.pending, {});
  });
}

void CatalogDemand::reset_reported() {
  state_.change([](State& state) { state.reported.clear(); });
}

}  // namespace mesh::agent
