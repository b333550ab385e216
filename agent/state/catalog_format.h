// The two files of the catalog cache: a base with every row, and a journal of later changes
// (docs/internals/formats/catalog-cache.md). Both are processed one record at a time. Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "agent/state/record_file.h"
#include "base/time.h"
#include "model/catalog/catalog.h"

namespace mesh::agent {

// A larger change is streamed to a new base file instead of being encoded in memory.
inline constexpr std::size_t kBulkChangeInstances = 5000;

struct CachedCatalog {
  model::Catalog catalog;
  WallTime fresh_at{};  // known to be current on the leader
};

// Passes the base file to `sink` in pieces, and stops at the first error.
[[nodiscard]] Status write_catalog_base(const CachedCatalog& cached, std::string_view cluster_id,
                                        UniqueFunction<Status(ByteView)> sink);
// The result shares the memory of equal rows with `similar`, so that a server holds its catalog once.
// Errors: Corrupt, Unsupported (another format version), Precondition (another cluster's file).
[[nodiscard]] Result<CachedCatalog> read_catalog_base(RecordSource source, std::string_view cluster_id,
                                                      model::Catalog similar = {});

// The same for a base file in memory.
[[nodiscard]] Bytes encode_catalog_cache(const CachedCatalog& cached, std::string_view cluster_id);
[[nodiscard]] Result<CachedCatalog> parse_catalog_cache(ByteView file, std::string_view cluster_id);

// The bytes to append to a journal that has `entries` entries and ends at `older`.
// Returns nothing if the change needs a new base file: it is too large, or the index went backwards.
[[nodiscard]] std::optional<Bytes> encode_journal_entry(const CachedCatalog& older,
                                                        const CachedCatalog& newer, std::uint64_t entries);

struct JournalReplay {
  std::uint64_t entries = 0;
  Status status;  // why the replay stopped before the end of the file
};
// Applies entries up to the first invalid one. `cached` is always a version that was once saved.
[[nodiscard]] JournalReplay replay_journal(RecordSource source, CachedCatalog& cached);

}  // namespace mesh::agent
