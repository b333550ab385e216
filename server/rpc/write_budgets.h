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
// Overloaded. It reads every entry and intention, so do not call it on a loop.
[[nodiscard]] Status check_regex_reserve(const model::Catalog& catalog, const model::Rights& rights,
                                         std::size_t growth);

}  // namespace mesh::server
