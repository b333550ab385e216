// Protects RocksDB from the process's resource limits, which it treats as fatal. Any thread.
#pragma once

#include <memory>

#include "base/result.h"

namespace rocksdb {
class Env;
class EventListener;
}  // namespace rocksdb

namespace mesh::storage {

// Waits for a free file descriptor, so that the descriptor limit has the effect of a slow disk. Lives as long
// as the process.
[[nodiscard]] rocksdb::Env* descriptor_waiting_env();

// On a full disk, RocksDB starts a thread that waits for space. This listener prevents that at the task
// limit. The database then rejects writes until it is resumed.
[[nodiscard]] std::shared_ptr<rocksdb::EventListener> make_recovery_guard();

// RocksDB aborts if it cannot start its threads. Overloaded: the task limit has no room for them.
[[nodiscard]] Status check_room_for_rocks_threads();

}  // namespace mesh::storage
