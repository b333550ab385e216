#include "agent/proxy/telemetry/handshake_table.h"

#include "model/telemetry/traffic_history.h"

namespace mesh::proxy {

bool HandshakeTable::claim(const std::string& node_id, MonoTime now) {
  const std::lock_guard lock(mutex_);
  if (now >= next_prune_) {
    next_prune_ = now + minutes(1);
    std::erase_if(entries_, [now](const auto& entry) { return now - entry.second.claimed > minutes(1); });
  }
  const auto [at, added] = entries_.try_emplace(node_id);
  if (!added && now - at->second.claimed < model::kTrafficStep / 2) return false;
  at->second.claimed = now;
  return true;
}

void HandshakeTable::record(const std::string& node_id, Duration round_trip, MonoTime now) {
  const std::lock_guard lock(mutex_);
  const auto found = entries_.find(node_id);
  if (found == entries_.end()) return;
  found->second.measured = now;
  found->second.round_trip = round_trip;
}

std::optional<Duration> HandshakeTable::recent(const std::string& node_id, MonoTime now) const {
  const std::lock_guard lock(mutex_);
  const auto found = entries_.find(node_id);
  if (found == entries_.end() || now - found->second.measured > model::kTrafficStep) return std::nullopt;
  return found->second.round_trip;
}

}  // namespace mesh::proxy
