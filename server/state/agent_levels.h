// Which security rules each agent can enforce.
//
// An agent's level is the command level (model/releases.h) of its release. The agent sends it when it
// joins and in every rollout report, and the servers store it in the member's row. Release 0.1 does not
// report a level and counts as level 2. An agent ignores rules above its level, so the servers keep the two
// apart:
//
//   - a rule is rejected while any member could not enforce it (check_agents_enforce);
//   - while a rule is in effect, such a host cannot join, and a member that was downgraded gets no service
//     certificates (check_agent_level).
//
// The checks of configuration entries follow from their field tables (model/rpc/entry_level.h). For any other
// kind of rule, call check_agents_enforce where it is applied and add it to kEnforcedRules.
// Pure functions of the state; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.h"
#include "model/rpc/command.h"
#include "server/state/state.h"

namespace mesh::server {

[[nodiscard]] std::uint32_t agent_level(const State& state, const model::Member& member);

// Describes a rule in effect that an agent of this level would ignore. Empty if there is none.
[[nodiscard]] std::string rule_beyond(const State& state, std::uint32_t level, WallTime now);

// The names of the members below `level`, for a message. Empty if there are none.
[[nodiscard]] std::string hosts_below(const State& state, std::uint32_t level);

// Unsupported, naming the hosts, if any member is below `level`. `rule` describes the rule for the message.
[[nodiscard]] Status check_agents_enforce(const State& state, std::uint32_t level, std::string_view rule);

// The same check for stored rules with peers or sameness groups that release 0.1 would misread. Exports and
// intentions for remote callers are exempt, because that release accepts no remote caller.
[[nodiscard]] Status check_peer_rules(const State& state);

// The same check for the security fields of an entry, from level 4 (model/rpc/entry_level.h).
[[nodiscard]] Status check_entry_rule(const State& state, const model::ConfigEntry& entry);

// For the leader: removes the optional settings of the command's entries and intentions while a server or
// agent is too old for them. Returns a warning for the client if that changes the effect.
[[nodiscard]] std::string drop_settings_for_older_hosts(const State& state, model::Command& command);

// check_agents_enforce for the rules of a state that has just been restored.
[[nodiscard]] Status check_restored_rules(const State& state);

// Unsupported if a host of this level could not enforce a rule that is in effect.
[[nodiscard]] Status check_agent_level(const State& state, std::string_view host, std::uint32_t level,
                                       WallTime now);

}  // namespace mesh::server
