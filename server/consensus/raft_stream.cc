#include "server/consensus/raft_stream.h"

#include "net/address.h"

namespace mesh::server {

MESH_ENUM_TABLE(RaftLane, MESH_RAFT_LANE_VALUES)
MESH_MESSAGE_TABLE(RaftOpening, MESH_RAFT_OPENING_FIELDS)

Result<RaftOpening> read_opening(ByteView bytes) {
  Result<RaftOpening> opening =
      decode<RaftOpening>(bytes, {.size_max = kRaftOpeningBytesMax, .memory_max = 16 * kRaftOpeningBytesMax});
  if (!opening.ok()) return error(Code::Invalid, "invalid Raft stream header: {}", opening.error().message);
  if (opening->version != kRaftStreamVersion) {
    return error(Code::Unsupported, "unsupported Raft stream version {}; this server supports version {}", opening->version, kRaftStreamVersion);
  }
  if (opening->from == raft::kNoServer || opening->to == raft::kNoServer || opening->from == opening->to) {
    return error(Code::Invalid, "invalid server IDs in a Raft stream: from {} to {}", opening->from.value(), opening->to.value());
  }
  const Result<net::Address> address = net::Address::parse(opening->address);
  if (!address.ok()) return error(Code::Invalid, "invalid sender address in a Raft stream: {}", address.error().message);
  return opening;
}

}  // namespace mesh::server
