// Cluster-wide settings that are not in the Cluster row, to which released agents allow no new field.
#pragma once

#include "base/schema/message.h"
#include "model/row.h"

namespace mesh::model {

// `auto` turns subscriptions on above this many instances, and off again at half as many.
inline constexpr std::size_t kSubscriptionsThreshold = 5'000;

#define MESH_REPLICATION_VALUES(E) E(0, Full, "full") E(1, Auto, "auto") E(2, Subscriptions, "subscriptions")
MESH_ENUM(Replication, std::uint8_t, MESH_REPLICATION_VALUES)

#define MESH_CLUSTER_SETTINGS_FIELDS(F)                                                \
  F(1, Replication, replication, "Replication", "how much of the catalog agents hold") \
  MESH_ROW_FIELDS(F)
struct ClusterSettings {
  MESH_MESSAGE(ClusterSettings, MESH_CLUSTER_SETTINGS_FIELDS)
};

}  // namespace mesh::model
