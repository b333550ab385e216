// The rules that name the cause of a symptom and the next actions. Pure; any thread.
#pragma once

#include <set>

#include "server/problems/byte_flow.h"
#include "server/problems/check_watch.h"
#include "server/problems/problem_finder.h"
#include "server/problems/symptom.h"

namespace mesh::server {

// The hosts that completed calls with other hosts in the latest step, and those that could not.
struct WorkingHosts {
  std::set<std::string> destinations;
  std::set<std::string> callers;
  std::set<std::pair<std::string, std::string>> blocked;  // the caller's host and the instance's
  std::map<std::string, std::set<std::string>> zones;  // by service: where it served a caller without errors

  void note_blocked(const Symptom& symptom);
};

// A service that the destination of a symptom calls.
struct CalledService {
  std::string name;
  bool tcp = false;
  bool stalled = false;  // a steady flow of completed calls has nearly stopped
  Silence silence;
};

struct CauseContext {
  const ProblemInput& input;
  const CheckWatch& checks;
  const WorkingHosts& working;
  std::vector<std::string> sources;         // of the symptom, which may cover several pairs
  std::vector<CalledService> dependencies;  // of the destination
  std::vector<CalledService> related;       // the services that the first source calls
};

// The result's ID is the key under which problems with the same cause merge. It has no callers yet.
[[nodiscard]] model::Problem diagnose_symptom(const Symptom& symptom, const CauseContext& context);

// Whether the event is a change of routing or intentions that may have ended the symptom.
[[nodiscard]] bool may_repair(const model::ProblemEvent& event, const Symptom& symptom);

// Whether the event happened shortly before a problem that began in the step starting at `since`.
[[nodiscard]] bool precedes_problem(const model::ProblemEvent& event, WallTime since);

[[nodiscard]] bool is_denial_reason(const FailureReason& reason);

}  // namespace mesh::server
