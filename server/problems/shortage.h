// Finds and names the resource that ran short at a place. Pure; any thread.
#pragma once

#include "server/problems/hop_history.h"
#include "server/problems/problem_finder.h"

namespace mesh::server {

struct ShortageQuery {
  std::string service;
  std::string instance;  // NODE/ID, or NODE for only the host; empty for all instances of the service
  StepRange range;
  float wait = 0;  // the added wait to explain (see HopChange); zero if calls fail promptly
};

struct Shortage {
  model::Resource resource = model::Resource::Cpu;
  model::ResourceShift shift;
  std::string node;
  std::string instance;  // its ID
  bool host_wide = false;
  bool felt = true;  // the instance's own measurements show it

  // Whether it makes a process wait, rather than fail.
  [[nodiscard]] bool delays() const;
};

[[nodiscard]] std::optional<Shortage> find_shortage(const ProblemInput& input, const ShortageQuery& query);
// Puts it first in the problem's cause and actions. A host's shortage makes it a problem of that host, unless
// the service may have `caused` it.
void name_shortage(model::Problem& problem, const Shortage& shortage, bool caused = false);
// Adds to the cause which resources were measured and calm, and whether connections are queueing.
void name_calm_resources(model::Problem& problem, const ProblemInput& input, const ShortageQuery& query);

}  // namespace mesh::server
