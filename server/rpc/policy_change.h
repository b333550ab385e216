// Changes of who may call whom and of where requests go, as the leader takes them in: intentions, grants, configuration entries, ACL.
// It writes into the command who asked and, of a grant, when it begins and ends; and it logs each change that was made: when, who,
// what. Raft loop.
#pragma once

#include <optional>
#include <string>

#include "base/bytes.h"
#include "base/result.h"
#include "base/time.h"
#include "model/rpc/command.h"
#include "server/rpc/authorize.h"
#include "server/state/state.h"

namespace mesh::server {

struct PolicyChange {
  std::string what;  // allow, deny, audit, HTTP rules, delete, grant, end of grant; set or delete service-router, ...
  std::string source;
  std::string destination;
  std::string by;
  std::string why;         // of a grant
  Duration life{};         // likewise
  std::optional<WallTime> batch_since{};  // of an IntentionBatch, whose changes the history has from this command time on
};

// "uid 0 (ann) on host-a, with token ops". The first part is the word of that host's agent.
[[nodiscard]] std::string change_author(const State& state, const Caller& caller, const std::string& own_node, const std::string& user);

// Checks an authorized intention or grant against the stored rules and settles what node/* means in it.
// Errors: those of model::prepare_write and check_level.
[[nodiscard]] Status prepare_rule(const State& state, model::Command& command);

// Completes the command, and says in it who asks; none: it changes no policy. `own_node`: of this server.
[[nodiscard]] std::optional<PolicyChange> take_policy_change(const State& state, const Caller& caller,
                                                             const std::string& own_node, WallTime now, model::Command& command);
// result: of the command; one that was refused changed nothing.
void log_policy_change(const State& state, const PolicyChange& change, const Result<Bytes>& result);

}  // namespace mesh::server
