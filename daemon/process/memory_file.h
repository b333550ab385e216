// Anonymous in-memory files, for passing data to another process as a descriptor. Any thread.
#pragma once

#include <cstddef>

#include "base/bytes.h"
#include "base/os/fd.h"
#include "base/result.h"
#include "base/schema/message.h"

namespace mesh::daemon {

inline constexpr std::size_t kMemoryFileBytesMax = std::size_t{1} << 30;

[[nodiscard]] Result<UniqueFd> write_memory_file(ByteView bytes);
// Ignores the file offset, so several processes can read one descriptor.
[[nodiscard]] Result<Bytes> read_memory_file(int file);

template <Message M>
[[nodiscard]] Result<M> decode_memory_file(int file) {
  MESH_TRY(bytes, read_memory_file(file));
  return decode<M>(bytes, {.size_max = kMemoryFileBytesMax, .memory_max = 2 * kMemoryFileBytesMax});
}

}  // namespace mesh::daemon
