// The last known catalog on disk, so that an agent that starts while no server answers has a view, and one that starts
// while they do needs only what changed. docs/internals/formats/catalog-cache.md.
//
// CatalogCache belongs to the agent loop and decides when to save. CatalogFiles encodes and writes on the
// disk thread, one version at a time.
//
// Limits: kCatalogCacheBytesMax; a larger catalog is not kept (one warning), a larger file is ignored.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "agent/state/catalog_files.h"
#include "base/result.h"
#include "base/time.h"
#include "model/catalog/catalog.h"
#include "net/loop/timer.h"

namespace mesh::net {
class WorkQueue;
class Loop;
}  // namespace mesh::net

namespace mesh::agent {

inline constexpr Duration kCatalogCacheInterval = seconds(5);  // between two writes

class CatalogCache {
 public:
  struct Options {
    std::string data_dir;    // the file is cache/catalog in it
    std::string cluster_id;  // whose catalog it may hold
    Duration interval = kCatalogCacheInterval;
  };
  struct Counts {
    std::uint64_t writes_total = 0;
    std::uint64_t failures_total = 0;
  };

  CatalogCache(net::Loop& loop, net::WorkQueue& disk, Options options);
  // Does not write: call flush() before.
  ~CatalogCache() = default;
  CatalogCache(const CatalogCache&) = delete;
  CatalogCache& operator=(const CatalogCache&) = delete;

  // What was kept; none if there is no file or a useless one (then logged). Blocks; for the start.
  [[nodiscard]] std::optional<CachedCatalog> load(const model::Catalog& similar = {});  // see read_catalog_base

  // The newest version; written soon if its rows are others than those on disk.
  void changed(const model::Catalog& catalog, WallTime fresh_at);
  // Hands the newest version to the disk thread, with its age also if no row changed. For the end: the caller waits for
  // the disk thread. Compacts the journal, which release 0.1.0 would not read after a rollback.
  void flush();

  [[nodiscard]] const Counts& counts() const { return counts_; }

 private:
  void write(CatalogFiles::Compact compact);
  void written(Status status);
  [[nodiscard]] bool stale() const { return newest_ && newest_->catalog.hash() != written_hash_; }

  net::Loop& loop_;
  net::WorkQueue& disk_;
  Options options_;
  std::shared_ptr<CatalogFiles> files_;  // shared with the disk thread, which may outlive this object
  std::optional<CachedCatalog> newest_;
  std::uint64_t written_hash_ = 0;  // of the version on disk or on its way there
  bool writing_ = false;
  bool failing_ = false;
  MonoTime next_write_{};
  Counts counts_;
  net::Timer timer_;
};

}  // namespace mesh::agent
