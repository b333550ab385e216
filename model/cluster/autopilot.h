// Autopilot: by what the leader of the servers gives and takes votes (server/membership/membership_plan.h), and by what a server counts as well.
// What was set for the cluster stands in its row; until then the leader goes by its own configuration. JSON is Consul's. Plain value;
// any thread.
#pragma once

#include <cstdint>
#include <string>

#include "base/schema/message.h"
#include "base/time.h"
#include "model/row.h"

namespace mesh::model {

#define MESH_AUTOPILOT_FIELDS(F)                                                                                       \
  F(1, bool, cleanup_dead_servers, "CleanupDeadServers", "a dead server loses its vote where that helps the others")   \
  F(2, Duration, last_contact_threshold, "LastContactThreshold", "a server that was not heard for longer is not well") \
  F(3, std::uint64_t, max_trailing_logs, "MaxTrailingLogs", "nor is one that lacks more entries")                      \
  F(4, std::uint64_t, min_quorum, "MinQuorum", "so many keep their vote, dead or not")                                 \
  F(5, Duration, server_stabilization_time, "ServerStabilizationTime", "a learner keeps up for so long, then votes")   \
  MESH_ROW_FIELDS(F)
struct Autopilot {
  MESH_MESSAGE(Autopilot, MESH_AUTOPILOT_FIELDS)
};

// Settings of Consul Enterprise. As in Consul's community edition, they read back and have no effect.
#define MESH_AUTOPILOT_EXTRAS_FIELDS(F)                                            \
  F(1, std::string, redundancy_zone_tag, "RedundancyZoneTag", "", kOmitEmpty)      \
  F(2, bool, disable_upgrade_migration, "DisableUpgradeMigration", "", kOmitEmpty) \
  F(3, std::string, upgrade_version_tag, "UpgradeVersionTag", "", kOmitEmpty)
struct AutopilotExtras {
  MESH_MESSAGE(AutopilotExtras, MESH_AUTOPILOT_EXTRAS_FIELDS)
};
inline constexpr std::size_t kAutopilotTagBytesMax = 128;

// A leader hears everybody twenty times a second.
inline constexpr Autopilot kDefaultAutopilot{.cleanup_dead_servers = true,
                                             .last_contact_threshold = seconds(2),
                                             .max_trailing_logs = 250,
                                             .server_stabilization_time = milliseconds(500)};

}  // namespace mesh::model
