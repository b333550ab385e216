#include "agent/state/catalog_format.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "model/catalog/catalog_loader.h"

namespace mesh::agent {
namespace {

constexpr RecordFileKind kKind{.magic = "meshcatl", .version = 1};
constexpr std::size_t kRowsRecordBytes = std::size_t{256} << 10;
constexpr RecordFileKind kJournalKind{.magic = "meshjrnl", .version = 1, .appendable = true};

#define MESH_CATALOG_CACHE_HEADER_FIELDS(F)                         \
  F(1, std::string, cluster_id, "ClusterID", "whose catalog it is") \
  F(2, std::uint64_t, index, "Index", "of the catalog")             \
  F(3, std::uint64_t, hash, "Hash", "of the catalog")               \
  F(4, WallTime, fresh_at, "FreshAt", "when it was known to be current")
struct CatalogCacheHeader {
  MESH_MESSAGE(CatalogCacheHeader, MESH_CATALOG_CACHE_HEADER_FIELDS)
};
MESH_MESSAGE_TABLE(CatalogCacheHeader, MESH_CATALOG_CACHE_HEADER_FIELDS)

Result<CatalogCacheHeader> read_header(RecordFileReader& reader, std::string_view cluster_id) {
  MESH_TRY(record, reader.next());
  if (!record) return error(Code::Corrupt, "the header is missing");
  MESH_TRY(header, decode<CatalogCacheHeader>(*record));
  if (header.cluster_id != cluster_id)
    return error(Code::Precondition, "the file belongs to cluster {}, but this node belongs to {}",
                 header.cluster_id, cluster_id);
  return header;
}

#define MESH_JOURNAL_ENTRY_FIELDS(F)                                           \
  F(1, CatalogCacheHeader, before, "Before", "the version that it applies to") \
  F(2, CatalogCacheHeader, after, "After", "the resulting version")            \
  F(3, ListOf<model::RowChange>, rows, "Rows", "the difference")
struct JournalEntry {
  MESH_MESSAGE(JournalEntry, MESH_JOURNAL_ENTRY_FIELDS)
};
MESH_MESSAGE_TABLE(JournalEntry, MESH_JOURNAL_ENTRY_FIELDS)

CatalogCacheHeader cache_header(const CachedCatalog& cached, std::string_view cluster_id = {}) {
  return {std::string(cluster_id), cached.catalog.index(), cached.catalog.hash(), cached.fresh_at};
}

Status apply_journal_entry(ByteView record, CachedCatalog& cached) {
  MESH_TRY(entry, decode<JournalEntry>(record));
  if (entry.before != cache_header(cached) || entry.after.index < entry.before.index)
    return error(Code::Precondition, "the entry belongs to another version of the catalog");
  model::Catalog next = cached.catalog;
  for (const model::RowChange& row : entry.rows) MESH_TRY_STATUS(next.change(row, entry.after.index));
  next.loaded_at(entry.after.index);
  if (next.hash() != entry.after.hash) return error(Code::Corrupt, "the rows do not match the entry's hash");
  cached = {.catalog = std::move(next), .fresh_at = entry.after.fresh_at};
  return {};
}

Status apply_journal(RecordSource source, CachedCatalog& cached, std::uint64_t& entries) {
  MESH_TRY(reader, RecordFileReader::stream(kJournalKind, std::move(source)));
  for (;; ++entries) {
    MESH_TRY(record, reader.next());
    if (!record) return {};
    MESH_TRY_STATUS(apply_journal_entry(*record, cached));
  }
}

}  // namespace

Status write_catalog_base(const CachedCatalog& cached, std::string_view cluster_id,
                          UniqueFunction<Status(ByteView)> sink) {
  RecordFileWriter writer(kKind);
  writer.add(encode(cache_header(cached, cluster_id)));
  model::Catalog::RowCursor cursor;
  model::ChangeSet changes;
  changes.index = cached.catalog.index();
  for (;;) {
    changes.rows = cached.catalog.next_rows(cursor, kRowsRecordBytes);
    if (changes.rows.empty()) return sink(writer.finish());
    writer.add(encode(changes));
    MESH_TRY_STATUS(sink(writer.take()));
  }
}

Result<CachedCatalog> read_catalog_base(RecordSource source, std::string_view cluster_id,
                                        model::Catalog similar) {
  MESH_TRY(reader, RecordFileReader::stream(kKind, std::move(source)));
  MESH_TRY(header, read_header(reader, cluster_id));
  similar.loaded_at(0);  // it may be newer than the file
  model::CatalogLoader loader(similar, header.index);
  for (;;) {
    MESH_TRY(record, reader.next());
    if (!record) break;
    MESH_TRY(changes, decode<model::ChangeSet>(*record));
    MESH_TRY_STATUS(loader.add(changes.rows));
  }
  MESH_TRY(catalog, loader.finish());
  if (catalog.hash() != header.hash)
    return error(Code::Corrupt, "the rows do not match the header, or another release wrote them");
  return CachedCatalog{.catalog = std::move(catalog), .fresh_at = header.fresh_at};
}

Bytes encode_catalog_cache(const CachedCatalog& cached, std::string_view cluster_id) {
  Bytes file;
  const Status written = write_catalog_base(cached, cluster_id, [&file](ByteView piece) {
    file += piece;
    return Status();
  });
  CHECK(written.ok());
  return file;
}

Result<CachedCatalog> parse_catalog_cache(ByteView file, std::string_view cluster_id) {
  return read_catalog_base(memory_source(file), cluster_id);
}

std::optional<Bytes> encode_journal_entry(const CachedCatalog& older, const CachedCatalog& newer,
                                          std::uint64_t entries) {
  if (newer.catalog.index() < older.catalog.index()) return std::nullopt;
  const auto [fewer, more] = std::minmax({older.catalog.instance_count(), newer.catalog.instance_count()});
  if (more - fewer > kBulkChangeInstances) return std::nullopt;
  const Bytes record = encode(
      JournalEntry{cache_header(older), cache_header(newer), newer.catalog.changes_since(older.catalog)});
  if (record.empty() || record.size() > kRecordBytesMax) return std::nullopt;
  RecordFileWriter writer(kJournalKind, entries);
  writer.add(record);
  return writer.take();
}

JournalReplay replay_journal(RecordSource source, CachedCatalog& cached) {
  JournalReplay replay;
  replay.status = apply_journal(std::move(source), cached, replay.entries);
  return replay;
}

}  // namespace mesh::agent
