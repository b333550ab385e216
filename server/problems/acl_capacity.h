// Warns before ACL objects reach their limit. No I/O; one thread at a time.
#pragma once

#include <optional>

#include "model/catalog/catalog.h"
#include "model/problems/problem.h"

namespace mesh::server {

inline constexpr std::size_t kAclWarningShare = 75;  // percent of either limit

class AclCapacityProblem {
 public:
  // Keeps `problems` sorted by severity.
  void add_to(std::vector<model::Problem>& problems, const model::Catalog& catalog, WallTime now);

 private:
  std::optional<WallTime> since_;
};

}  // namespace mesh::server
