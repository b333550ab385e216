// Lets an agent's workers share one handshake per host and report (link_probes.h). No I/O; any thread.
#pragma once

#include <optional>
#include <string>
#include <unordered_map>

#include "base/monitor.h"
#include "base/time.h"

namespace mesh::proxy {

class HandshakeTable {
 public:
  // True for the first worker that wants to probe the host after a report.
  [[nodiscard]] bool claim(const std::string& node_id, MonoTime now);
  void record(const std::string& node_id, Duration round_trip, MonoTime now);
  // None unless it was measured within the last traffic step.
  [[nodiscard]] std::optional<Duration> recent(const std::string& node_id, MonoTime now) const;

 private:
  struct Entry {
    MonoTime claimed{};
    MonoTime measured{};
    std::optional<Duration> round_trip;
  };

  struct State {
    std::unordered_map<std::string, Entry> entries;  // only those that were claimed recently
    MonoTime next_prune{};
  };

  Monitor<State> state_;
};

}  // namespace mesh::proxy
