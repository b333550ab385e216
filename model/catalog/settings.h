// Cluster-wide settings that are not in the Cluster row, to which released agents allow no new field.
#pragma once

#include "base/schema/message.h"
#include "model/cluster/autopilot.h"
#include "model/row.h"

namespace mesh::model {

// `auto` turns subscriptions on above this many instances, and off again at half as many.
inline constexpr std::size_t kSubscriptionsThreshold = 5'000;

#define MESH_REPLICATION_VALUES(E) E(0, Full, "full") E(1, Auto, "auto") E(2, Subscriptions, "subscriptions")
MESH_ENUM(Replication, std::uint8_t, MESH_REPLICATION_VALUES)

// Release 0.2 knows only the first field. Any other invalidates its catalog cache.
#define MESH_CLUSTER_SETTINGS_FIELDS(F)                                                \
  F(1, Replication, replication, "Replication", "how much of the catalog agents hold") \
  F(10, Duration, leaf_ttl, "LeafCertTTL", "of service certificates; 0: the default")  \
  F(11, std::string, ca_config, "CAConfig", "JSON, as it was written")                 \
  F(12, std::optional<AutopilotExtras>, autopilot_extras, "AutopilotExtras", "")       \
  MESH_ROW_FIELDS(F)
struct ClusterSettings {
  MESH_MESSAGE(ClusterSettings, MESH_CLUSTER_SETTINGS_FIELDS)
};

}  // namespace mesh::model
