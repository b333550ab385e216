// Maps that are pinned on a bpf file system. Blocks; any thread.
#pragma once

#include <bpf/bpf.h>

#include <cerrno>
#include <map>
#include <string>
#include <vector>

#include <fmt/core.h>

#include "base/os/fd.h"
#include "daemon/steer/trouble.h"

namespace mesh::steer {

template <class Key>
std::vector<Key> keys_of(const UniqueFd& map) {
  std::vector<Key> keys;
  Key key{};
  for (const void* from = nullptr; bpf_map_get_next_key(map.get(), from, &key) == 0; from = &key) keys.push_back(key);
  return keys;
}

// What else is in the pinned map stays.
template <class Key, class Value>
[[nodiscard]] Trouble put_all(const std::string& path, const std::map<Key, Value>& wanted) {
  const UniqueFd map(bpf_obj_get(path.c_str()));
  if (!map) return kernel_trouble(path, errno);
  for (const auto& [key, value] : wanted)
    if (bpf_map_update_elem(map.get(), &key, &value, BPF_ANY) != 0) return kernel_trouble(fmt::format("updating {}", path), errno);
  return {};
}

// Makes the pinned map hold exactly what is wanted: what is new first, then without what is left over.
template <class Key, class Value>
[[nodiscard]] Trouble make_equal(const std::string& path, const std::map<Key, Value>& wanted) {
  const bool incomplete = put_all(path, wanted).any();  // old and new entries together may not fit
  const UniqueFd map(bpf_obj_get(path.c_str()));
  if (!map) return kernel_trouble(path, errno);
  for (const Key& key : keys_of<Key>(map))
    if (!wanted.contains(key)) bpf_map_delete_elem(map.get(), &key);
  return incomplete ? put_all(path, wanted) : Trouble();
}

}  // namespace mesh::steer
