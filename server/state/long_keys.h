// Keeps keys of more than model::kKvShortKeyMax bytes and agents below model::kLongKeysLevel apart.
//
// Such an agent lists, watches and restores long keys, but rejects any request that names one. An application
// like Vault would work on some hosts and fail on others. No rule is weakened, so a member that is downgraded
// keeps its certificates, and existing keys can still be changed and deleted.
// Pure functions of the state; any thread. Each returns Unsupported.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/result.h"
#include "model/rpc/command.h"
#include "server/state/state.h"

namespace mesh::server {

// For the leader: the command names a long key below that level, or creates one while a member is too old.
[[nodiscard]] Status check_long_key_write(const State& state, const model::Command& command);

// A state that has just been restored has long keys, and a member is too old.
[[nodiscard]] Status check_restored_keys(const State& state);

// The store has long keys, and the joining host is too old.
[[nodiscard]] Status check_long_key_join(const State& state, std::string_view host, std::uint32_t level);

}  // namespace mesh::server
