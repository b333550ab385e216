// The last known catalog on disk, so that an agent that starts while no server answers has a view, and one that starts
// while they do needs only what changed. docs/internals/formats/catalog-cache.md.
//
// CatalogCache belongs to the agent loop and decides when to save. CatalogFiles encodes and writes on the
// disk thread, one version at a time. PolicyStore covers the policy changes between two saves.
//
// Limits: kCatalogCacheBytesMax; a larger catalog is not kept (one warning), a larger file is ignored.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "agent/state/catalog_files.h"
#include "agent/state/policy_store.h"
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

// The process that this one replaces gracefully.
struct CatalogPredecessor {
  std::function<Result<std::vector<model::RowChange>>()> fetch_rows{};  // blocks; empty: there is no catalog to take over
  bool logs_policy = false;                                             // release 0.2.0 does not
};

class CatalogCache {
 public:
  struct Options {
    std::string data_dir;    // the file is cache/catalog in it
    std::string cluster_id;  // whose catalog it may hold
    Duration interval = kCatalogCacheInterval;
    std::string run_dir{};  // see PolicyStore
    CatalogPredecessor predecessor{};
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

  // The saved catalog with the last enforced policy. Empty if either is unavailable. Blocks; for the start.
  [[nodiscard]] std::optional<CachedCatalog> load(const model::Catalog& similar = {});  // see read_catalog_base

  // After load(): a catalog below this index may have older policy than this host has enforced.
  [[nodiscard]] std::uint64_t index_floor() const { return index_floor_; }

  // The newest version; written soon if its rows are others than those on disk. Call it before enforcing it.
  void changed(const model::Catalog& catalog, WallTime fresh_at);
  // Hands the newest version to the disk thread, with its age also if no row changed. For the end: the caller waits for
  // the disk thread. Compacts the journal, which release 0.1.0 would not read after a rollback.
  void flush();

  [[nodiscard]] const Counts& counts() const { return counts_; }

 private:
  [[nodiscard]] std::optional<model::Catalog> inherit(std::optional<model::Catalog> restored) const;
  void schedule_write();
  void write(CatalogFiles::Compact compact);
  void written(std::uint64_t policy_version, Status status);
  [[nodiscard]] bool stale() const { return newest_ && newest_->catalog.hash() != written_hash_; }

  net::Loop& loop_;
  net::WorkQueue& disk_;
  Options options_;
  std::shared_ptr<CatalogFiles> files_;  // shared with the disk thread, which may outlive this object
  PolicyStore policy_;
  std::uint64_t index_floor_ = 0;
  std::optional<CachedCatalog> newest_;
  std::uint64_t written_hash_ = 0;  // of the version on disk or on its way there
  bool writing_ = false;
  bool failing_ = false;
  MonoTime next_write_{};
  Counts counts_;
  net::Timer timer_;
};

}  // namespace mesh::agent
