// The settings of configuration entries that command level 4 added, by what an older agent does with them:
//
//   - It would misapply header variables, TLS restrictions and several certificates on a listener. The
//     servers keep such entries and older agents apart (server/state/agent_levels.h).
//   - It can do without DialedDirectly, and without TLS versions that hold anyway. But a field that it does
//     not know invalidates its catalog cache, so the leader drops these optional settings.
//   - It handles long header values, literal percent signs and `*` among other hosts. Only servers differ.
//
// Pure; any thread.
#pragma once

#include <cstdint>
#include <string_view>

#include "model/rpc/command.h"

namespace mesh::model {

inline constexpr std::uint32_t kEntrySettingsLevel = 4;
inline constexpr std::string_view kDirectDialingTooEarly =
    "DialedDirectly has no effect yet and was not stored; write the entry again once the cluster uses "
    "command level 4 (see 'meshctl cluster status')";

// Names a setting that an older agent would misapply. Empty if there is none.
[[nodiscard]] std::string_view setting_needing_new_agents(const ConfigEntry& entry);

[[nodiscard]] bool has_optional_settings(const ConfigEntry& entry);
// Applies to every entry that the command writes, and updates its level. REQUIRES is_whole().
void drop_optional_settings(Command& command);
[[nodiscard]] bool enables_direct_dialing(const Command& command);

// Whether a server at level 3 would reject an entry of the command, or store it differently.
[[nodiscard]] bool has_level_4_entry(const Command& command);

}  // namespace mesh::model
