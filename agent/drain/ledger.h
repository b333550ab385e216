// Turns successive observations of a drain into its evidence. No I/O; one thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "agent/drain/direct_callers.h"

namespace mesh::agent {

inline constexpr std::size_t kRememberedDirectCallersMax = 1'024;  // of one drain

class DrainLedger {
 public:
  // Lists every caller, whatever their number.
  [[nodiscard]] model::DrainEvidence observe(const DrainScope& scope,
                                             std::span<const model::CallActivity> workers,
                                             DirectCallers direct, MonoTime now);

 private:
  struct Drain {
    std::optional<std::uint64_t> epoch{};
    MonoTime published_at{};  // as first observed
    MonoTime busy_at{};
    MonoTime observed_at{};
    bool has_stragglers = false;  // a call began after every caller should have learned of the drain
    // A client on this host can be identified only while it is connected. By instance and address.
    std::map<std::pair<std::string, std::string>, std::pair<model::DrainCaller, MonoTime>> seen_open{};
  };

  Drain& drain_of(const DrainScope& scope, MonoTime now);
  static void add_closed_callers(Drain& drain, std::vector<model::DrainCaller>& direct, MonoTime now);

  std::map<std::string, Drain, model::NameLess> drains_;  // by target
};

}  // namespace mesh::agent
