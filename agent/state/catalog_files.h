// CatalogFiles: reads and writes cache/catalog and its journal. Blocking; one thread at a time.
//
// Several processes may use the directory. A writer locks it, and appends only if both files are as it last
// saw them. Otherwise it writes a new base.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "agent/state/catalog_format.h"
#include "base/os/open_file.h"

namespace mesh::agent {

inline constexpr std::size_t kCatalogCacheBytesMax = std::size_t{256} << 20;  // of each file
// The journal may grow to this size or that of the base, so compaction at most doubles the bytes written.
inline constexpr std::size_t kCatalogJournalBytesMin = std::size_t{256} << 10;

class CatalogFiles {
 public:
  CatalogFiles(const std::string& data_dir, std::string cluster_id);

  // The last version that was saved intact. NotFound: there is no base file.
  [[nodiscard]] Result<CachedCatalog> load(const model::Catalog& similar = {});  // see read_catalog_base

  enum class Compact : std::uint8_t { IfNeeded, Always };
  [[nodiscard]] Status save(const CachedCatalog& cached, Compact compact = Compact::IfNeeded);

  [[nodiscard]] const std::string& path() const { return base_path_; }

 private:
  struct Saved {
    CachedCatalog cached;
    FileVersion base;
    FileVersion journal{};  // all zero if there is none
    std::uint64_t entries = 0;
  };

  [[nodiscard]] static Status replay(OpenFile& journal, Saved& saved);
  [[nodiscard]] std::optional<Bytes> next_entry(const Saved& saved, const CachedCatalog& cached) const;
  [[nodiscard]] Result<Saved> append(const Saved& saved, const CachedCatalog& cached, ByteView entry) const;
  [[nodiscard]] Result<Saved> rewrite(const CachedCatalog& cached) const;
  [[nodiscard]] Result<FileVersion> write_base(const CachedCatalog& cached,
                                               const std::string& temporary) const;

  const std::string cluster_id_;
  const std::string directory_;
  const std::string base_path_;
  const std::string journal_path_;
  std::optional<Saved> saved_;  // empty: the next save writes a new base
};

}  // namespace mesh::agent
