// The fields and validation of exported-services and sameness-group entries. Pure; any thread.
#pragma once

#include "base/schema/message.h"

namespace mesh::model {

class Faults;
struct ConfigEntry;

inline constexpr std::string_view kExportedServicesName = "default";
inline constexpr std::size_t kExportedServicesMax = 4096;

#define MESH_SERVICE_CONSUMER_FIELDS(F)                                 \
  F(1, std::string, peer, "Peer|PeerName", "", kOmitEmpty, kWithLevel3) \
  F(2, std::string, sameness_group, "SamenessGroup", "instead of Peer", kOmitEmpty, kWithLevel3)
struct ServiceConsumer {
  MESH_VERSIONED_MESSAGE(ServiceConsumer, MESH_SERVICE_CONSUMER_FIELDS)
};

#define MESH_SAMENESS_MEMBER_FIELDS(F)                         \
  F(1, std::string, peer, "Peer", "", kOmitEmpty, kWithLevel3) \
  F(2, std::string, partition, "Partition", "default: this cluster, instead of Peer", kOmitEmpty, kWithLevel3)
struct SamenessMember {
  MESH_VERSIONED_MESSAGE(SamenessMember, MESH_SAMENESS_MEMBER_FIELDS)
};

void exported_services_faults(const ConfigEntry& entry, Faults& faults);
void sameness_group_faults(const ConfigEntry& entry, Faults& faults);
// Checks the fields that name peers or sameness groups in an entry of another kind.
void peer_field_faults(const ConfigEntry& entry, Faults& faults);

}  // namespace mesh::model
