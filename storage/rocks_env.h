// RocksDB treats a file that it cannot open as a fatal error. This environment waits for a free file
// descriptor instead, so that the descriptor limit has the effect of a slow disk. Any thread.
#pragma once

namespace rocksdb {
class Env;
}

namespace mesh::storage {

// Lives as long as the process.
[[nodiscard]] rocksdb::Env* descriptor_waiting_env();

}  // namespace mesh::storage
