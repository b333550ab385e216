// Finds the login tokens that clients have abandoned. Without MaxTokenTTL, a client that never logs out
// leaves one behind at each login. Pure; any thread.
#pragma once

#include <vector>

#include "model/catalog/catalog.h"

namespace mesh::server {

inline constexpr std::uint32_t kLoginEvictionLevel = 5;
// An identity is an auth method with one set of permissions. It keeps this many tokens against its own
// logins.
inline constexpr std::size_t kLoginTokensKept = 100;
// It keeps this many against the logins of others, so that a flood cannot end a service's tokens.
inline constexpr std::size_t kLoginTokensKeptFromOthers = 1000;
inline constexpr std::size_t kLoginEvictionsMax = 16;  // per login

// The keys of tokens without expiry that may make room for `login`, oldest first. They belong to the identity
// with the most such tokens, or else to that of `login`. O(tokens).
[[nodiscard]] std::vector<Bytes> evictable_login_tokens(const model::Catalog& catalog,
                                                        const model::AclObject& login);

}  // namespace mesh::server
