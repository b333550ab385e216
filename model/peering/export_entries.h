// The fields and validation of exported-services and sameness-group entries. Pure; any thread.
#pragma once

#include "base/schema/message.h"

namespace mesh::model {

class Faults;
struct ConfigEntry;

inline constexpr std::string_view kExportedServicesName = "default";
inline constexpr std::size_t kExportedServicesMax = 4096;

#define MESH_SERVICE_CONSUMER_FIELDS(F)                    \
  F(1, std::string, peer, "Peer|PeerName", "", kOmitEmpty) \
  F(2, std::string, sameness_group, "SamenessGroup", "instead of Peer", kOmitEmpty)
struct ServiceConsumer {
  MESH_MESSAGE(ServiceConsumer, MESH_SERVICE_CONSUMER_FIELDS)
};

#define MESH_SAMENESS_MEMBER_FIELDS(F)            \
  F(1, std::string, peer, "Peer", "", kOmitEmpty) \
  F(2, std::string, partition, "Partition", "default: this cluster, instead of Peer", kOmitEmpty)
struct SamenessMember {
  MESH_MESSAGE(SamenessMember, MESH_SAMENESS_MEMBER_FIELDS)
};

// Checks the fields that name peers or sameness groups, in an entry of any kind.
void peer_field_faults(const ConfigEntry& entry, Faults& faults);

// Whether a service-resolver or service-defaults entry sets Peer or SamenessGroup. Release 0.1 skips these
// fields, and would apply the entry to the local service.
[[nodiscard]] bool has_peer_fields(const ConfigEntry& entry);

}  // namespace mesh::model
