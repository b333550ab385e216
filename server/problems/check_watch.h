// Times the failing health checks and describes them as problems. No I/O; one thread at a time.
#pragma once

#include <map>

#include "model/catalog/catalog.h"
#include "model/problems/problem.h"

namespace mesh::server {

struct CheckProblem {
  model::Problem problem;  // its ID is the key under which problems with the same cause merge
  bool lasting = false;    // if false, it may be a restart and only serves to explain failing calls
};

// A service's critical check that passed again.
struct CheckRecovery {
  WallTime time;
  bool ended_outage = false;  // the service had no healthy instance
  std::string id;             // these are for the problem of the calls that failed meanwhile
  std::string rule;
  std::string node;
  std::string cause;
};

class CheckWatch {
 public:
  void update(const model::Catalog& catalog, WallTime now);

  [[nodiscard]] const std::vector<CheckProblem>& problems() const { return problems_; }
  // Whether more checks fail than are tracked.
  [[nodiscard]] bool truncated() const { return truncated_; }
  // The problem that takes the service's instances out of load balancing; only those on `node`, unless it is
  // empty.
  [[nodiscard]] const CheckProblem* outage_of(std::string_view service, std::string_view node) const;
  // Null unless a critical check of the service or its hosts passed again after `time`.
  [[nodiscard]] const CheckRecovery* recovery_after(std::string_view service, WallTime time) const;

 private:
  struct Failing {
    std::string node;
    std::string zone;  // set if every agent in a zone of several hosts is down
    model::Check check;
    std::vector<std::string> services;
    WallTime since;
    std::optional<WallTime> recovered;
    bool lasting = false;
    bool flapping = false;
    bool outage = false;  // it has left a service without a healthy instance
  };
  using CheckKey = std::pair<std::string, std::string>;  // node ID and check ID

  void scan(const model::Catalog& catalog, WallTime now);
  void note_fall(const CheckKey& key, Failing& failing, WallTime now);
  void note_recovery(const Failing& failing, const model::Catalog& catalog, WallTime now);
  void mark_lost_zones(const model::Catalog& catalog);
  void describe(const model::Catalog& catalog);
  [[nodiscard]] static model::Problem describe(const Failing& failing, const model::Catalog& catalog);

  std::pair<std::uint64_t, std::uint64_t> indexes_{};
  std::map<CheckKey, Failing> failing_;
  std::map<CheckKey, std::vector<WallTime>> falls_;               // when each check recently turned critical
  std::map<std::string, CheckRecovery, std::less<>> recoveries_;  // by service
  std::vector<CheckProblem> problems_;
  bool truncated_ = false;
};

}  // namespace mesh::server
