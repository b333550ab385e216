// The shape and the limits of an IntentionBatchCommand. Pure; any thread.
#pragma once

#include <cstddef>
#include <vector>

#include "base/text/regex_scope.h"
#include "model/catalog/catalog.h"
#include "model/rpc/command.h"

namespace mesh::model {

// Of the rules that a batch writes, and also of the stored rules that it displaces. The change history keeps
// both versions, and one command must not push the other writers out of it.
inline constexpr std::size_t kIntentionBatchRulesMax = 1024;
inline constexpr std::size_t kIntentionBatchBytesMax = std::size_t{512} << 10;

// Invalid unless every write and deletion names a source of the batch's destination, and no source is written
// twice. The permission check relies on this.
[[nodiscard]] Status check_shape(const IntentionBatchCommand& batch);

// The stored rules that the batch overwrites or deletes.
[[nodiscard]] std::vector<const Intention*> displaced_rules(const Catalog& catalog,
                                                            const IntentionBatchCommand& batch);

// Unsupported, with the cause NoAtomicWrite. The state machine uses it, so a change needs a new command
// level.
[[nodiscard]] Status check_batch_size(const Catalog& catalog, const IntentionBatchCommand& batch);

// Whether this cluster can apply the batch: its level, the batch's size and the cost of its regular
// expressions. Fails like check_batch_size(); the rules can then still be written one at a time.
[[nodiscard]] Status check_atomic(const Catalog& catalog, const IntentionBatchCommand& batch);

}  // namespace mesh::model
