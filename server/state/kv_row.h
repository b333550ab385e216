// KvRow: an entry of the key-value store as a server keeps it, by the hundred thousand: one block of memory with its numbers and
// texts, where a model::KvEntry has a block for each text.
//
// Immutable; any thread. What its functions return points into it.
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/bytes.h"
#include "base/persistent_set.h"
#include "model/kv/kv.h"

namespace mesh::server {

class KvRow : public PersistentItem {
 public:
  static constexpr std::uint64_t kOverheadBytes = 128;  // its numbers, its place in the table, the allocator's, with room to spare

  // hash: model::row_hash of the row as it is stored.
  [[nodiscard]] static PersistentRef<KvRow> make(const model::KvEntry& entry, std::uint64_t hash);
  KvRow(const KvRow&) = delete;

  [[nodiscard]] ByteView key() const { return {texts(), key_size_}; }
  [[nodiscard]] ByteView session() const { return {texts() + key_size_, session_size_}; }
  [[nodiscard]] ByteView value() const { return {texts() + key_size_ + session_size_, value_size_}; }
  [[nodiscard]] std::uint64_t modify_index() const { return modify_index_; }
  [[nodiscard]] std::uint64_t hash() const { return hash_; }
  // What it takes in memory, about.
  [[nodiscard]] std::uint64_t bytes() const { return bytes_for(key()) + session_size_ + value_size_; }
  // The same for an empty row. A snapshot holds each key twice, and a full store must remain restorable.
  [[nodiscard]] static std::uint64_t bytes_for(ByteView name) { return kOverheadBytes + name.size() * (model::is_long_key(name) ? 2 : 1); }

  // A copy in the form of commands and answers.
  [[nodiscard]] model::KvEntry entry() const;

 private:
  friend PersistentRef<KvRow>;
  KvRow(const model::KvEntry& entry, std::uint64_t hash);
  [[nodiscard]] const char* texts() const { return reinterpret_cast<const char*>(this + 1); }

  std::uint32_t key_size_, session_size_, value_size_;
  std::uint64_t hash_, flags_, lock_index_, create_index_, modify_index_;
  // Behind it: key, session and value.
};

}  // namespace mesh::server
