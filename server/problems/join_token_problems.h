// Warns of a join token that provisioning depends on, before and after it expires or is used up
// (docs/reference/problems.md). No I/O; one thread at a time.
#pragma once

#include <memory>
#include <vector>

#include "model/problems/problem.h"
#include "server/auth/rejected_joins.h"
#include "server/state/state.h"

namespace mesh::server {

// Before the expiry, unless a quarter of the token's lifetime is shorter; and after its end.
inline constexpr Duration kJoinTokenNotice = hours(7 * 24);
inline constexpr Duration kJoinTokenIdleMax = hours(30 * 24);  // since its last join
inline constexpr std::size_t kJoinTokenProblemsMax = 32;

// What the members' records show of a token that has, or had, several uses.
struct JoinTokenUsage {
  std::shared_ptr<const model::JoinToken> token;
  std::uint64_t joins = 0;  // too low once records of removed hosts have been deleted
  WallTime first{};
  WallTime last{};
  bool replaced = false;  // a token with the same settings was created after `last`, and has admitted a host
};

class JoinTokenProblems {
 public:
  // Adds one problem for each such token, critical ones first.
  void add_to(std::vector<model::Problem>& problems, const State& state, const RejectedJoins& rejected,
              WallTime now);

 private:
  void refresh(const State& state, WallTime now);

  model::RowTable<model::JoinToken> tokens_;  // from which `usages_` was computed
  WallTime refreshed_{};
  std::vector<JoinTokenUsage> usages_;
};

}  // namespace mesh::server
