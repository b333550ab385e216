// Reverts one change from the history without discarding later ones. Pure; any thread.
//
// The fields of an object depend on each other: a route on those before it, an authorization extension on the
// protocol. A merge could therefore allow what none of the versions allowed, so an object that was changed
// again is a conflict. The exception is exported-services, which is a set of independent exports.
#pragma once

#include <span>

#include "model/catalog/history.h"

namespace mesh::model {

inline constexpr std::size_t kUndoConflictsShown = 10;

// The stored version of the intention, configuration entry or ACL object that `change` modified.
struct CurrentVersion {
  std::optional<Bytes> row{};
  std::uint64_t modify_index = 0;  // 0 without a row
};
// Errors: Corrupt.
[[nodiscard]] Result<CurrentVersion> current_version(const Catalog& catalog, const HistoryEntry& change);

// Returns `change` with the current version as `after` and the version to write as `before`. They are equal
// if there is nothing to do. The write must be conditional on the current version's index. `history` is in
// order of index, and at least as recent as `catalog`. `rights` decide how authors are shown. Errors:
// Conflict, which lists the later changes; Corrupt.
[[nodiscard]] Result<HistoryEntry> plan_undo(const Catalog& catalog, std::span<const HistoryEntry> history,
                                             const HistoryEntry& change, const Rights& rights);

// The author to record for an undo. plan_undo() reads it to see which changes cancel each other.
[[nodiscard]] std::string undo_author(std::string_view user, std::uint64_t change, std::string_view reason);

}  // namespace mesh::model
