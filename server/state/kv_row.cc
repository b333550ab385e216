#include "server/state/kv_row.h"

#include <algorithm>

namespace mesh::server {

PersistentRef<KvRow> KvRow::make(const model::KvEntry& entry, std::uint64_t hash) {
  return PersistentRef<KvRow>::make(entry.key.size() + entry.session.size() + entry.value.size(), entry, hash);
}

KvRow::KvRow(const model::KvEntry& entry, std::uint64_t hash)
    : key_size_(static_cast<std::uint32_t>(entry.key.size())),
      session_size_(static_cast<std::uint32_t>(entry.session.size())),
      value_size_(static_cast<std::uint32_t>(entry.value.size())),
      hash_(hash),
      flags_(entry.flags),
      lock_index_(entry.lock_index),
      create_index_(entry.create_index),
      modify_index_(entry.modify_index) {
  char* end = reinterpret_cast<char*>(this + 1);
  for (const Bytes* text : {&entry.key, &entry.session, &entry.value}) end = std::copy(text->begin(), text->end(), end);
}

model::KvEntry KvRow::entry() const {
  model::KvEntry out;
  out.key = key();
  out.value = value();
  out.flags = flags_;
  out.lock_index = lock_index_;
  out.session = session();
  out.create_index = create_index_;
  out.modify_index = modify_index_;
  return out;
}

}  // namespace mesh::server
