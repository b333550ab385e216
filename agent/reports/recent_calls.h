// Remembers which services the callers on this host have called. It attributes failed DNS lookups to those
// callers, and finds the signs of harm that justify active checks. No I/O; one thread.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>

#include "agent/dns/failed_lookups.h"
#include "model/telemetry/traffic_history.h"

namespace mesh::agent {

inline constexpr Duration kRecentCallAge = hours(1);
inline constexpr std::size_t kRecentPairsMax = 4096;
inline constexpr std::uint32_t kSteadySteps = 3;  // in a row with calls

// What one step of traffic shows.
struct Harm {
  bool has_calls = false;
  bool has_errors = false;
  bool calls_stopped = false;     // between a pair that had steady calls
  std::set<std::string> hosts{};  // to which calls broke off, stalled or were retransmitted
  std::set<std::string> active_sources{};
  std::set<std::string> silent_sources{};  // all of their calls stopped, and some had been steady
};

struct SuspectInstance {
  enum class Doubt : std::uint8_t { Protocol, Link, Timeouts };  // timeouts over a link that seems sound

  std::string source;
  std::string destination;
  std::string instance;  // a value of the instance dimension
  Doubt doubt = Doubt::Link;
  std::uint64_t failures = 0;  // at that instance
};

// The instance with the most failures, if a probe can explain most of the pair's failures.
[[nodiscard]] std::optional<SuspectInstance> suspect_instance(const model::PairCounts& pair);

class RecentCalls {
 public:
  using IsRegistered = std::function<bool(const std::string& service)>;  // on this host

  RecentCalls(std::shared_ptr<dns::FailedLookups> lookups, std::string node, IsRegistered is_registered)
      : lookups_(std::move(lookups)), node_(std::move(node)), is_registered_(std::move(is_registered)) {}

  // Takes the workers' tallies of one step, and appends the failed lookups as failed calls.
  [[nodiscard]] Harm update(std::vector<model::PairCounts>& parts, MonoTime now);
  [[nodiscard]] bool empty() const { return callers_.empty(); }

 private:
  struct Caller {
    MonoTime last{};  // its last call, or failed lookup while it is registered
    MonoTime succeeded{};
    std::uint32_t steps = 0;  // in a row with calls
  };
  using Callers = std::map<std::string, Caller>;

  void remember(const model::PairCounts& pair, MonoTime now);
  void end_step(Harm& harm, MonoTime now);
  void add_failed_lookups(std::vector<model::PairCounts>& parts, MonoTime now);

  std::shared_ptr<dns::FailedLookups> lookups_;
  std::string node_;
  IsRegistered is_registered_;
  std::map<std::string, Callers> callers_;  // by destination
  std::size_t pairs_ = 0;
};

}  // namespace mesh::agent
