// The command levels of configuration entries, derived from the Feature (base/schema/feature.h) of the kind
// and of each field that is set, at any depth. server/state/agent_levels.h keeps older agents and security
// fields apart. Optional fields are dropped instead, because an unknown field invalidates an agent's catalog
// cache. Pure; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "model/rpc/command.h"

namespace mesh::model {

// `table` describes ConfigEntry.
[[nodiscard]] std::uint32_t entry_level(const ConfigEntry& entry, const MessageTable& table);
// Names the first setting of this level that an older agent would misapply. Empty if there is none.
[[nodiscard]] std::string_view security_setting(const ConfigEntry& entry, std::uint32_t level,
                                                const MessageTable& table);
[[nodiscard]] bool uses_feature(const ConfigEntry& entry, const Feature& feature);
// The highest level of the entries that the command writes or restores; 0 if there are none.
[[nodiscard]] std::uint32_t entries_level(const Command& command);

[[nodiscard]] bool has_optional_settings(const ConfigEntry& entry);
// Applies to every entry that the command writes, and updates its level. REQUIRES is_whole().
void drop_optional_settings(Command& command);
// Lists the settings whose removal by drop_optional_settings() would change traffic. Empty if there are none.
[[nodiscard]] std::string effective_optional_settings(const Command& command);
// The warning for dropping them, or empty. `cause` names an older host; without it, the cluster's level is
// too low.
[[nodiscard]] std::string dropped_settings_warning(const Command& command, std::string_view cause = {});

}  // namespace mesh::model
