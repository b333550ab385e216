// Transactions (TxnCommand): an operation that writes is the command that would do the same alone, and is checked, permitted and applied as
// that. Pure; any thread.
#pragma once

#include <optional>

#include "model/rpc/command.h"

namespace mesh::model {

inline constexpr std::size_t kTxnOpsMax = 128;                           // as Consul
inline constexpr std::size_t kTxnBytesMax = std::size_t{768} << 10;      // encoded
inline constexpr std::size_t kTxnRowsBytesMax = std::size_t{4} << 20;    // of the keys that it gets
inline constexpr std::uint64_t kTxnTreeKeysMax = 16 * 1024;              // that it deletes as trees

// Invalid: an operation about nothing or two things, with a verb that is not for it, or too many or too large.
[[nodiscard]] Status check_shape(const TxnCommand& txn);

// None: it only reads. Whether an index of a node, instance or check is the expected one is not part of it. REQUIRES a good shape.
[[nodiscard]] std::optional<Command> write_of(const TxnOp& op);

[[nodiscard]] bool only_reads(const TxnCommand& txn);

// The index to propose for a delete-cas. As in Consul, 0 matches nothing, but the state machine takes it for "absent".
[[nodiscard]] constexpr std::uint64_t index_for_delete_cas(std::uint64_t given) { return given == 0 ? UINT64_MAX : given; }

}  // namespace mesh::model
