// Turns traffic, health checks and hosts' findings into one problem per cause (docs/reference/problems.md).
// No I/O; one thread at a time.
#pragma once

#include "model/acl/rights.h"
#include "model/catalog/catalog.h"
#include "model/cluster/member.h"
#include "model/problems/problem.h"
#include "model/problems/resources.h"
#include "model/telemetry/finding.h"
#include "model/telemetry/traffic_history.h"

namespace mesh::server {

// A current warning or error from one host's doctor.
#define MESH_HOST_FINDING_FIELDS(F)            \
  F(1, std::string, node, "Node", "")          \
  F(2, model::Finding, finding, "Finding", "") \
  F(3, WallTime, since, "Since", "")
struct HostFinding {
  MESH_MESSAGE(HostFinding, MESH_HOST_FINDING_FIELDS)
};

struct ProblemInput {
  const model::Catalog& catalog;
  std::span<const HostFinding> findings;
  std::span<const model::ProblemEvent> events;  // recent changes, registrations and restarts, oldest first
  WallTime now;
  model::RowTable<model::Member> members{};
  model::ResourcesByNode resources{};
};

class ProblemFinder {
 public:
  ProblemFinder();
  ~ProblemFinder();

  // Steps arrive in order, and some may be missing.
  void add_step(model::TrafficStepPtr step);
  // Worst first. Call it after each step and at least every few seconds: it times the failing checks.
  [[nodiscard]] std::vector<model::Problem> evaluate(const ProblemInput& input);
  // Whether a limit on pairs, checks or problems may have kept problems out of the last evaluation.
  [[nodiscard]] bool truncated() const;
  // Whether any check was critical or warning in the last evaluation.
  [[nodiscard]] bool has_failing_checks() const;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

// Removes the problems and details that `rights` may not read.
[[nodiscard]] std::vector<model::Problem> visible_problems(std::vector<model::Problem> problems,
                                                           model::Rights& rights);

}  // namespace mesh::server
