// Times the failing health checks and the restarts of instances, and describes them as problems.
// No I/O; one thread at a time.
#pragma once

#include "model/problems/problem_names.h"
#include "server/problems/problem_finder.h"

namespace mesh::server {

struct CheckProblem {
  model::Problem problem;  // its ID is the key under which problems with the same cause merge
  bool reported = false;   // otherwise it is brief, planned or over, and only serves to explain failing calls
  bool outage = false;     // it has left a service without a healthy instance
  bool planned = false;    // it is in maintenance mode, or its host is ephemeral and was stopped cleanly
  std::optional<WallTime> recovered;
  WallTime began;        // unlike the problem's start, also for planned work
  std::string instance;  // its ID; empty for a check of the host
};

[[nodiscard]] bool has_usable_instance(const model::Catalog& catalog, std::string_view service);
// Adds the changes that preceded a check's problem, and the resource that its instance lacks.
[[nodiscard]] model::Problem diagnose_check(const CheckProblem& check, const ProblemInput& input);

class CheckWatch {
 public:
  // The cost follows the changes since the last call and the failing checks, not the size of the catalog.
  void update(const model::Catalog& catalog, WallTime now, std::span<const model::ProblemEvent> events = {},
              const model::RowTable<model::Member>& members = {});

  [[nodiscard]] std::span<const CheckProblem* const> of(std::string_view service) const;
  [[nodiscard]] const std::vector<CheckProblem>& problems() const { return problems_; }
  [[nodiscard]] bool has_failing_checks() const { return !unhealthy_.empty(); }
  // Whether more checks fail than are tracked.
  [[nodiscard]] bool truncated() const { return truncated_; }
  // The problem that takes the service's instances on `node` out of load balancing, or else its last ones.
  [[nodiscard]] const CheckProblem* outage_of(std::string_view service, std::string_view node) const;
  // Null unless a check of the service or its hosts passed again after `time`. Prefers an outage.
  [[nodiscard]] const CheckProblem* recovery_after(std::string_view service, WallTime time) const;

 private:
  struct Failing : CheckProblem {  // without the text; it is remembered for a while after its recovery
    std::string node;
    model::Check check;
    std::vector<WallTime> falls;  // the last three times that it turned critical or restarted
    bool flapping = false;
  };
  using CheckKey = std::pair<std::string, std::string>;  // node ID and check ID

  static void note_fall(Failing& failing, WallTime now);
  bool note_restart(const model::Catalog& catalog, const model::ProblemEvent& event);
  void follow_changes(const model::Catalog& catalog);
  [[nodiscard]] std::vector<const model::Check*> checks_in(model::CheckStatus status) const;
  void scan(const model::Catalog& catalog, WallTime now, const model::RowTable<model::Member>& members);
  void describe(const model::Catalog& catalog);
  [[nodiscard]] static model::Problem describe(const Failing& failing, const model::Catalog& catalog,
                                               const std::string& lost_zone);

  std::pair<std::uint64_t, std::uint64_t> indexes_{};
  model::Catalog seen_;                               // at the last update
  std::set<Bytes> unhealthy_;                         // its checks that do not pass, by row key
  std::map<std::string, std::size_t> hosts_in_zone_;  // of its nodes
  std::map<CheckKey, Failing> failing_;
  std::vector<CheckProblem> problems_;
  std::map<std::string_view, std::vector<const CheckProblem*>> by_service_;
  bool truncated_ = false;
};

}  // namespace mesh::server
