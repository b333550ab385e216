#include "agent/proxy/telemetry/handshake_table.h"

#include "model/telemetry/traffic_history.h"

namespace mesh::proxy {

bool HandshakeTable::claim(const std::string& node_id, MonoTime now) {
  return state_.change([&](State& state) {
    if (now >= state.next_prune) {
      state.next_prune = now + minutes(1);
      std::erase_if(state.entries,
                    [now](const auto& entry) { return now - entry.second.claimed > minutes(1); });
    }
    const auto [at, added] = state.entries.try_emplace(node_id);
    if (!added && now - at->second.claimed < model::kTrafficStep / 2) return false;
    at->second.claimed = now;
    return true;
  });
}

void HandshakeTable::record(const std::string& node_id, Duration round_trip, MonoTime now) {
  state_.change([&](State& state) {
    const auto found = state.entries.find(node_id);
    if (found == state.entries.end()) return;
    found->second.measured = now;
    found->second.round_trip = round_trip;
  });
}

std::optional<Duration> HandshakeTable::recent(const std::string& node_id, MonoTime now) const {
  return state_.read([&](const State& state) -> std::optional<Duration> {
    const auto found = state.entries.find(node_id);
    if (found == state.entries.end() || now - found->second.measured > model::kTrafficStep)
      return std::nullopt;
    return found->second.round_trip;
  });
}

}  // namespace mesh::proxy
