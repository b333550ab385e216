// Explains from the data directory why an agent is not running. Blocking.
#pragma once

#include <string>

namespace mesh::cli {

struct StoppedAgent {
  std::string cause;  // empty if the agent only needs to be started
  std::string fix;
  bool outside_mesh = false;  // the host has left, or has never joined
};

[[nodiscard]] StoppedAgent diagnose_stopped_agent(const std::string& data_dir);

}  // namespace mesh::cli
