#include "model/cluster/gossip_keys.h"

#include <algorithm>

namespace mesh::model {
namespace {

Bytes joined(const std::vector<Bytes>& keys) {
  Bytes out;
  for (const Bytes& key : keys) out += key;
  return out;
}

Error no_such_key() { return error(Code::NotFound, "the gossip pool has no such key: install it first"); }

}  // namespace

Status check_gossip_keys(ByteView keys) {
  if (!keys.empty() && keys.size() % kGossipKeyBytes == 0 && keys.size() <= kGossipKeysMax * kGossipKeyBytes) return {};
  return error(Code::Invalid, "invalid gossip keyring of {} bytes; expected 1 to {} keys of {} bytes each", keys.size(), kGossipKeysMax, kGossipKeyBytes);
}

std::vector<Bytes> split_gossip_keys(ByteView keys) {
  std::vector<Bytes> out;
  for (; !keys.empty(); keys.remove_prefix(kGossipKeyBytes)) out.emplace_back(keys.substr(0, kGossipKeyBytes));
  return out;
}

bool has_gossip_key(ByteView keys, ByteView key) {
  const std::vector<Bytes> all = split_gossip_keys(keys);
  return std::find(all.begin(), all.end(), key) != all.end();
}

Result<Bytes> with_gossip_key(ByteView keys, ByteView key) {
  if (has_gossip_key(keys, key)) return Bytes(keys);
  if (keys.size() < kGossipKeysMax * kGossipKeyBytes) return Bytes(keys) += key;
  return error(Code::Overloaded, "the gossip keyring is full ({} keys): remove one first", kGossipKeysMax);
}

Result<Bytes> with_primary_gossip_key(ByteView keys, ByteView key) {
  std::vector<Bytes> all = split_gossip_keys(keys);
  const auto found = std::find(all.begin(), all.end(), key);
  if (found == all.end()) return no_such_key();
  std::rotate(all.begin(), found, found + 1);
  return joined(all);
}

Result<Bytes> without_gossip_key(ByteView keys, ByteView key) {
  std::vector<Bytes> all = split_gossip_keys(keys);
  const auto found = std::find(all.begin(), all.end(), key);
  if (found == all.end()) return no_such_key();
  if (found == all.begin()) return error(Code::Precondition, "this is the primary gossip key: switch to another key first");
  all.erase(found);
  return joined(all);
}

}  // namespace mesh::model
