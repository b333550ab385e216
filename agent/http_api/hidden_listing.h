// Listings of keys or sessions of which the token may read nothing. The servers deny them, but Consul's
// clients expect an empty result. Its headers and timing depend on the token's rules alone, so that it does
// not reveal what is stored. API loop only.
#pragma once

#include <memory>

#include "agent/http_api/call.h"

namespace mesh::agent {

inline constexpr std::uint64_t kHiddenListingIndex = 1;
// Nothing wakes a blocking query, so this bounds how long it takes to notice a new permission.
inline constexpr Duration kHiddenListingWaitMax = seconds(30);

[[nodiscard]] bool is_listing(const model::KvReadRequest& request);

// Calls `then` with an empty result at `until`, unless the client leaves first. Holds `slot` meanwhile.
void respond_with_hidden_listing(std::unique_ptr<Call> call, MonoTime until, FairQuota::Slot slot,
                                 ThenStored then);

}  // namespace mesh::agent
