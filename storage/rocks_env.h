// Protects RocksDB from the process's resource limits, which it treats as fatal. Any thread.
#pragma once

#include "base/result.h"

namespace rocksdb {
class Env;
}

namespace mesh::storage {

// Waits for a free file descriptor, so that the descriptor limit has the effect of a slow disk. Lives as long
// as the process.
[[nodiscard]] rocksdb::Env* descriptor_waiting_env();

// RocksDB aborts if it cannot start its threads. Overloaded: the task limit has no room for them.
[[nodiscard]] Status check_room_for_rocks_threads();

}  // namespace mesh::storage
