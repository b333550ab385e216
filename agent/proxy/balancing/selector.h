// Endpoint selection for any transport. EndpointSelector holds the load-balancing state of each service, and
// each connection or request walks through it with an Attempts. No I/O; one per worker.
#pragma once

#include <map>
#include <string>
#include <unordered_map>

#include "agent/proxy/balancing/answer_times.h"
#include "agent/proxy/balancing/attempts.h"
#include "agent/proxy/limits/retry_budget.h"

namespace mesh::proxy {

class EndpointSelector {
 public:
  // `snapshot` is the owner's pointer to the current snapshot. It and `rng` must outlive this object.
  EndpointSelector(const ProxySnapshotPtr& snapshot, Rng& rng, const CandidateOptions& options,
                   std::size_t attempts_max, Duration silence_timeout = kSilenceTimeout)
      : snapshot_(snapshot),
        rng_(rng),
        options_(options),
        attempts_max_(attempts_max),
        silence_timeout_(silence_timeout) {}

  // A service must be retained while its state is in use. prune() drops the rest once they are deregistered.
  void retain(const std::string& service) { ++services_[service].users; }
  void release(const std::string& service);
  void prune();

  // `pool` is the service or one of its route targets. Returns null if no instance has the port.
  [[nodiscard]] Candidates* candidates(const Asked& asked, const std::string& pool, const std::string& port,
                                       MonoTime now);
  // Why candidates() withholds usable instances from a person. Empty if it does not.
  [[nodiscard]] std::string why_closed_to_people(const ServiceName& service, const std::string& pool,
                                                 const std::string& port) const;
  [[nodiscard]] const ProxySnapshot& snapshot() const { return *snapshot_; }
  [[nodiscard]] RetryBudget& retries(const std::string& service) { return services_[service].retries; }
  [[nodiscard]] AnswerTimes& answer_times(const std::string& service) { return services_[service].latency; }
  [[nodiscard]] std::size_t attempts_max() const { return attempts_max_; }  // per route target
  [[nodiscard]] Duration silence_timeout() const { return silence_timeout_; }
  [[nodiscard]] Rng& rng() { return rng_; }

 private:
  struct Service {
    std::size_t users = 0;
    std::map<std::string, std::map<std::string, Candidates>> pools;  // by name and port
    RetryBudget retries;
    AnswerTimes latency;  // for hedging
  };

  const ProxySnapshotPtr& snapshot_;
  Rng& rng_;
  CandidateOptions options_;
  std::size_t attempts_max_;
  Duration silence_timeout_;
  std::unordered_map<std::string, Service> services_;
};

enum class Payload : std::uint8_t { Opaque, Http };

struct LocalPort {
  const net::Endpoint* address;  // null on failure
  model::ReasonCode reason;
  std::string_view text;

  [[nodiscard]] EndReport failure() const { return {reason, std::string(text), {}}; }
};
// The address of a local instance's port, if it accepts this payload. `instance` may be null.
[[nodiscard]] LocalPort select_port(const LocalInstance* instance, std::string_view port, Payload payload);

}  // namespace mesh::proxy
