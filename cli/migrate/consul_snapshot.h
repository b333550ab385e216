// Reads the file that `consul snapshot save` writes: a gzipped tar archive of meta.json, state.bin and
// SHA256SUMS. state.bin has a header, then a type byte and a MessagePack value for each record. No I/O.
#pragma once

#include "cli/migrate/consul_data.h"

namespace mesh::cli {

inline constexpr std::size_t kConsulSnapshotBytesMax = std::size_t{1} << 30;  // after decompression
inline constexpr std::size_t kConsulRecordValuesMax = std::size_t{1} << 20;
inline constexpr std::size_t kConsulSnapshotValuesMax = std::size_t{32} << 20;

// Verifies all checksums before it decodes any record.
[[nodiscard]] Result<ConsulData> read_consul_snapshot(ByteView file,
                                                      std::size_t bytes_max = kConsulSnapshotBytesMax);

// The last step of read_consul_snapshot(), which a fuzzer could not reach through the checksums.
[[nodiscard]] Result<ConsulData> read_consul_state(ByteView state);

}  // namespace mesh::cli
