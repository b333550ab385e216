// Whether each service is open, observed or protected, for the commands that list services. Main thread.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "model/names.h"
#include "model/protect/plan.h"

namespace mesh::cli {

class Invocation;

class ProtectionStates {
 public:
  ProtectionStates() = default;
  // Queries the agent. If that fails, or the command concerns another datacenter, every state is unknown.
  explicit ProtectionStates(Invocation& run);

  // Empty for a service without a port.
  [[nodiscard]] std::string state(const std::string& service) const;
  // The state with its explanation, or nothing.
  [[nodiscard]] std::string line(const std::string& service) const;

 private:
  std::optional<std::map<std::string, model::ServiceProtection, model::NameLess>> services_;
};

}  // namespace mesh::cli
