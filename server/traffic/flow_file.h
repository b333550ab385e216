// The flow record as a file (docs/internals/formats/flows.md). Pure; any thread.
#pragma once

#include <cstdint>
#include <string>

#include "model/telemetry/flow.h"

namespace mesh::server {

// Enough for full tables whose names and paths all have the maximum length.
inline constexpr std::size_t kFlowFileBytesMax = std::size_t{192} << 20;
// Leaves room for adding to a time, because WallTime overflows a few years later.
inline constexpr WallTime kFlowTimeMax{seconds(9'000'000'000)};

#define MESH_CALL_COUNTS_FIELDS(F)            \
  F(1, std::uint64_t, count, "Count", "")     \
  F(2, std::uint64_t, refused, "Refused", "") \
  F(3, std::uint64_t, audited, "Audited", "") \
  F(4, std::uint64_t, granted, "Granted", "")
struct CallCounts {
  MESH_MESSAGE(CallCounts, MESH_CALL_COUNTS_FIELDS)
};

#define MESH_STORED_FLOW_FIELDS(F)                                                \
  F(1, model::Flow, flow, "Flow", "with the counts of all hosts")                 \
  F(2, CallCounts, settled, "Settled", "the part that no host will report again") \
  F(3, bool, collapsed, "Collapsed", "it replaces the paths of its method and verdict")
struct StoredFlow {
  MESH_MESSAGE(StoredFlow, MESH_STORED_FLOW_FIELDS)
};

#define MESH_STORED_DIRECT_FLOW_FIELDS(F)                                                      \
  F(1, model::DirectFlow, flow, "Flow", "with a source, Address is that of the caller's host") \
  F(2, CallCounts, settled, "Settled", "the part that no host will report again")
struct StoredDirectFlow {
  MESH_MESSAGE(StoredDirectFlow, MESH_STORED_DIRECT_FLOW_FIELDS)
};

#define MESH_RECORD_LOSS_FIELDS(F)                                         \
  F(1, std::string, service, "Service", "the destination; empty: any")     \
  F(2, WallTime, paths, "Paths", "the latest call whose path was dropped") \
  F(3, WallTime, callers, "Callers", "the latest call whose caller was dropped")
struct RecordLoss {
  MESH_MESSAGE(RecordLoss, MESH_RECORD_LOSS_FIELDS)
};

#define MESH_STORED_RECORD_FIELDS(F)                                             \
  F(1, WallTime, began, "Began", "when a leader first stored the record")        \
  F(2, WallTime, since, "Since", "it has the reports of all hosts from then on") \
  F(3, ListOf<StoredFlow>, flows, "Flows", "")                                   \
  F(4, ListOf<StoredDirectFlow>, direct, "Direct", "")                           \
  F(5, ListOf<RecordLoss>, losses, "Losses", "")
struct StoredRecord {
  MESH_MESSAGE(StoredRecord, MESH_STORED_RECORD_FIELDS)
};

// Of two files, the one with the later `saved_at` is newer.
[[nodiscard]] Bytes encode_flow_file(const StoredRecord& record, WallTime saved_at);
// Verifies the header and the checksum. Errors of both: Corrupt, Unsupported (a newer version).
[[nodiscard]] Result<WallTime> flow_file_time(ByteView file);
[[nodiscard]] Result<StoredRecord> decode_flow_file(ByteView file);

// Puts the header with its checksum before a body.
[[nodiscard]] Bytes frame_flow_file(ByteView body);

}  // namespace mesh::server
