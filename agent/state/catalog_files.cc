#include "agent/state/catalog_files.h"

#include <fcntl.h>
#include <malloc.h>

#include <algorithm>
#include <utility>

#include "base/os/file.h"
#include "base/telemetry/log.h"

namespace mesh::agent {
namespace {

constexpr mode_t kCatalogFileMode = 0600;

RecordSource records_in(OpenFile& file) {
  return [&file](std::size_t size) { return file.read(size); };
}

Status check_cache_size(std::uint64_t bytes) {
  if (bytes <= kCatalogCacheBytesMax) return {};
  return error(Code::Overloaded, "the catalog exceeds the cache limit of {} MiB",
               kCatalogCacheBytesMax >> 20);
}

bool file_is_at(const std::string& path, const FileVersion& expected) {
  const auto file = OpenFile::open(path, O_RDONLY);
  if (!file.ok()) return file.error().code == Code::NotFound && expected == FileVersion{};
  const auto version = file->version();
  return version.ok() && *version == expected;
}

}  // namespace

CatalogFiles::CatalogFiles(const std::string& data_dir, std::string cluster_id)
    : cluster_id_(std::move(cluster_id)),
      directory_(data_dir + "/cache"),
      base_path_(directory_ + "/catalog"),
      journal_path_(base_path_ + ".journal") {}

Result<CachedCatalog> CatalogFiles::load(const model::Catalog& similar) {
  saved_.reset();
  // Opened first, so that a compaction by another process cannot leave us with an old base and no journal.
  auto journal = OpenFile::open(journal_path_, O_RDONLY);
  MESH_TRY(base, OpenFile::open(base_path_, O_RDONLY));
  MESH_TRY(version, base.version());
  MESH_TRY_STATUS(check_cache_size(version.size));
  MESH_TRY(cached, read_catalog_base(records_in(base), cluster_id_, similar));
  Saved saved{.cached = std::move(cached), .base = version};
  const Status replayed = journal.ok() ? replay(*journal, saved) : Status(journal.error());
  if (replayed.ok() || replayed.error().code == Code::NotFound) {
    saved_ = saved;
  } else {
    LOG_WARN("ignoring the rest of the catalog journal", {"file", journal_path_}, {"applied", saved.entries},
             {"why", replayed.error()});
  }
  return std::move(saved.cached);
}

Status CatalogFiles::replay(OpenFile& journal, Saved& saved) {
  MESH_TRY(version, journal.version());
  MESH_TRY_STATUS(check_cache_size(version.size));
  const JournalReplay replayed = replay_journal(records_in(journal), saved.cached);
  saved.journal = version;
  saved.entries = replayed.entries;
  return replayed.status;
}

Status CatalogFiles::save(const CachedCatalog& cached, Compact compact) {
  std::optional<Saved> before = std::exchange(saved_, std::nullopt);
  MESH_TRY_STATUS(make_dirs(directory_));
  MESH_TRY(directory, OpenFile::open(directory_, O_RDONLY | O_DIRECTORY));
  MESH_TRY_STATUS(directory.try_lock());
  const auto entry = before && compact == Compact::IfNeeded ? next_entry(*before, cached) : std::nullopt;
  MESH_TRY(after, entry ? append(*before, cached, *entry) : rewrite(cached));
  saved_ = std::move(after);
  // After a switch to subscriptions we hold the last copy of the full catalog, whose pages glibc would keep.
  if (before &&
      before->cached.catalog.instance_count() > cached.catalog.instance_count() + kBulkChangeInstances) {
    before.reset();
    malloc_trim(0);
  }
  return {};
}

std::optional<Bytes> CatalogFiles::next_entry(const Saved& saved, const CachedCatalog& cached) const {
  if (!file_is_at(base_path_, saved.base) || !file_is_at(journal_path_, saved.journal)) return std::nullopt;
  auto entry = encode_journal_entry(saved.cached, cached, saved.entries);
  const auto limit = std::max<std::uint64_t>(saved.base.size, kCatalogJournalBytesMin);
  if (entry && saved.journal.size + entry->size() > limit) return std::nullopt;
  return entry;
}

Result<CatalogFiles::Saved> CatalogFiles::append(const Saved& saved, const CachedCatalog& cached,
                                                 ByteView entry) const {
  const bool first = saved.entries == 0;
  const int flags = O_WRONLY | (first ? O_CREAT | O_TRUNC : O_APPEND);
  MESH_TRY(journal, OpenFile::open(journal_path_, flags, kCatalogFileMode));
  MESH_TRY_STATUS(journal.write(entry));
  MESH_TRY_STATUS(journal.sync());
  if (first) MESH_TRY_STATUS(sync_dir(directory_));
  MESH_TRY(version, journal.version());
  return Saved{.cached = cached, .base = saved.base, .journal = version, .entries = saved.entries + 1};
}

Result<CatalogFiles::Saved> CatalogFiles::rewrite(const CachedCatalog& cached) const {
  const std::string temporary = base_path_ + ".new";  // release 0.1.0 writes ".tmp" without the lock
  const auto version = write_base(cached, temporary);
  if (!version.ok()) {
    (void)remove_tree(temporary);
    return version.error();
  }
  // A journal that survives a crash at this point does not continue the new base, and is ignored.
  MESH_TRY_STATUS(remove_tree(journal_path_));
  return Saved{.cached = cached, .base = *version};
}

Result<FileVersion> CatalogFiles::write_base(const CachedCatalog& cached,
                                             const std::string& temporary) const {
  MESH_TRY_STATUS(remove_tree(temporary));
  MESH_TRY(file, OpenFile::open(temporary, O_WRONLY | O_CREAT | O_EXCL, kCatalogFileMode));
  std::uint64_t bytes = 0;
  MESH_TRY_STATUS(write_catalog_base(cached, cluster_id_, [&](ByteView piece) -> Status {
    bytes += piece.size();
    if (Status fits = check_cache_size(bytes); !fits.ok()) return fits;
    return file.write(piece);
  }));
  MESH_TRY_STATUS(file.sync());
  MESH_TRY_STATUS(file.rename(base_path_));
  return file.version();
}

}  // namespace mesh::agent
