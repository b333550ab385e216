// Keeps the mesh address of each instance fixed. An instance normally uses its first choice in the service's
// block, which agents derive. Any other address is stored in its row. See docs/internals/formats/state.md.
#pragma once

#include <cstddef>

#include "base/time.h"
#include "server/state/transaction.h"

namespace mesh::server {

// The address of an instance that has left is reserved for it this long.
inline constexpr Duration kInstanceQuarantine = hours(24);
inline constexpr Duration kInstanceQuarantineMin = minutes(10);  // if no other address is left
// A command inspects at most this many instances of a service. In a larger one, new instances use chunks.
inline constexpr std::size_t kInspectedInstancesMax = 256;
inline constexpr std::size_t kServiceChunksMax = 128;

// For the instances that the transaction has added to or removed from `before`.
void update_instance_addresses(Transaction& tx, const model::Catalog& before);
// For a restore, whose rows already have their addresses. The agents will register the missing instances
// again.
void hold_replaced_addresses(Transaction& tx, const model::Catalog& before);

}  // namespace mesh::server
