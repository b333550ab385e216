// The leader's checks that keep one team from using up a cluster-wide limit. A caller holds everything that
// its token may write, so further tokens or names gain it nothing. Pure; any thread.
#pragma once

#include "base/text/regex_scope.h"
#include "model/acl/rights.h"
#include "model/rpc/command.h"
#include "server/state/state.h"

namespace mesh::server {

// A caller may hold this many times what it leaves free. When it is stopped, those that hold less are not.
inline constexpr std::size_t kHeldPerFreeMax = 7;

// Whether check_reserves() applies. Operators may use a limit completely.
[[nodiscard]] bool must_leave_reserve(const model::Rights& rights, const model::Command& command);
// Overloaded. A write that adds nothing passes. REQUIRES a valid command.
[[nodiscard]] Status check_reserves(const State& state, const model::Rights& rights,
                                    const model::Command& command, WallTime now);

struct RegexChange {
  RegexPrograms added;     // not in the stored version, and therefore not validated yet
  std::size_t growth = 0;  // of the cost
};
// Invalid if `wanted`, the command's expressions, exceed its budget. Compiles nothing.
[[nodiscard]] Result<RegexChange> regex_change(const model::Catalog& catalog, const model::Command& command,
                                               RegexPrograms wanted);
// Returns the cluster's cost after the write, or Overloaded. `pending` is the growth of accepted writes that
// the catalog lacks. It reads every entry and intention, so do not call it on a loop.
[[nodiscard]] Result<std::size_t> check_regex_reserve(const model::Catalog& catalog,
                                                      const model::Rights& rights, std::size_t growth,
                                                      std::size_t pending = 0);

// The growth that cannot reach the reserve. It spares most writes the call of check_regex_reserve().
class RegexHeadroom {
 public:
  // Returns false if the write needs that check.
  [[nodiscard]] bool take(const model::Rights& rights, std::size_t growth);
  void refill(std::size_t cluster_cost);

 private:
  std::size_t left_ = 0;
};

}  // namespace mesh::server
