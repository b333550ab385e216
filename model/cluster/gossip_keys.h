// The keys of the gossip pool as servers keep them and hosts get them: one behind the other, the first is the one that is
// sealed with; all of them open. A rotation installs the new key everywhere, then uses it, then removes the old one.
// Pure; any thread. Never logged.
#pragma once

#include <cstddef>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"

namespace mesh::model {

inline constexpr std::size_t kGossipKeyBytes = 32;
inline constexpr std::size_t kGossipKeysMax = 8;

// Invalid: not 1 to kGossipKeysMax keys.
[[nodiscard]] Status check_gossip_keys(ByteView keys);

// REQUIRES, here and below, what has passed check_gossip_keys, and a key of kGossipKeyBytes.
[[nodiscard]] std::vector<Bytes> split_gossip_keys(ByteView keys);
[[nodiscard]] bool has_gossip_key(ByteView keys, ByteView key);

// The keys afterwards. One that is there already: the same. Overloaded: no room.
[[nodiscard]] Result<Bytes> with_gossip_key(ByteView keys, ByteView key);
// NotFound: install it first.
[[nodiscard]] Result<Bytes> with_primary_gossip_key(ByteView keys, ByteView key);
// NotFound; Precondition: it is the one that is sealed with.
[[nodiscard]] Result<Bytes> without_gossip_key(ByteView keys, ByteView key);

}  // namespace mesh::model
