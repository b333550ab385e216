#include "agent/state/catalog_cache.h"

#include <algorithm>

#include "base/clock.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "net/loop/work_queue.h"
#include "net/loop/loop.h"

namespace mesh::agent {

CatalogCache::CatalogCache(net::Loop& loop, net::WorkQueue& disk, Options options)
    : loop_(loop),
      disk_(disk),
      options_(std::move(options)),
      files_(std::make_shared<CatalogFiles>(options_.data_dir, options_.cluster_id)),
      policy_(disk, {options_.data_dir + "/cache", options_.run_dir, options_.cluster_id}),
      timer_(loop, [this] { write(CatalogFiles::Compact::IfNeeded); }) {}

std::optional<CachedCatalog> CatalogCache::load(const model::Catalog& similar) {
  const auto saved = files_->load(similar);
  if (!saved.ok() && saved.error().code != Code::NotFound)
    LOG_WARN("cached catalog is unusable; fetching it from a server", {"file", files_->path()}, {"why", saved.error()});
  const model::Catalog* on_disk = saved.ok() ? &saved->catalog : nullptr;
  if (on_disk != nullptr) written_hash_ = on_disk->hash();
  auto [catalog, index, from_run_dir] = policy_.restore(on_disk);
  index_floor_ = index;
  const CatalogPredecessor& predecessor = options_.predecessor;
  if (predecessor.fetch_rows && !(predecessor.logs_policy && from_run_dir && catalog)) catalog = inherit(std::move(catalog));
  if (!catalog) {
    if (on_disk != nullptr)
      LOG_WARN("the cached catalog lacks policy that this host has enforced; waiting for a server", {"file", files_->path()});
    return std::nullopt;
  }
  policy_.record(on_disk, *catalog, std::max(index_floor_, catalog->index()));
  newest_ = CachedCatalog{.catalog = std::move(*catalog), .fresh_at = saved.ok() ? saved->fresh_at : wall_now()};
  schedule_write();
  return newest_;
}

// The predecessor's rows have no index. They get one below the floor, so that every correction by a server counts as a change.
std::optional<model::Catalog> CatalogCache::inherit(std::optional<model::Catalog> restored) const {
  const auto rows = options_.predecessor.fetch_rows();
  auto inherited = rows.ok() ? model::Catalog().with_snapshot(std::max<std::uint64_t>(index_floor_, 2) - 1, *rows) : rows.error();
  if (!inherited.ok()) {
    LOG_WARN("cannot get the policy of the previous process", {"why", inherited.error()});
    return std::nullopt;
  }
  if (restored && logged_policy_hash(*restored) == logged_policy_hash(*inherited)) return restored;
  return std::move(*inherited);
}

void CatalogCache::changed(const model::Catalog& catalog, WallTime fresh_at) {
  if (!newest_ || logged_policy_hash(newest_->catalog) != logged_policy_hash(catalog))
    policy_.record(newest_ ? &newest_->catalog : nullptr, catalog, std::max(index_floor_, catalog.index()));
  newest_ = CachedCatalog{.catalog = catalog, .fresh_at = fresh_at};
  schedule_write();
}

// While the policy log has a gap, a restart would have to wait for a server.
void CatalogCache::schedule_write() {
  if (!stale() || writing_) return;
  const MonoTime due = policy_.log().has_gap() && !failing_ ? loop_.now() : std::max(next_write_, loop_.now());
  if (due < timer_.deadline()) timer_.start_at(due);
}

void CatalogCache::flush() {
  if (newest_) write(CatalogFiles::Compact::Always);
}

void CatalogCache::write(CatalogFiles::Compact compact) {
  writing_ = true;
  written_hash_ = newest_->catalog.hash();
  disk_.run(
      [cached = *newest_, files = files_, compact, marker = policy_.outdated_path()]() -> Status {
        MESH_TRY_STATUS(files->save(cached, compact));
        return remove_tree(marker);
      },
      [this, version = policy_.log().version()](Status status) { written(version, std::move(status)); });
}

void CatalogCache::written(std::uint64_t policy_version, Status status) {
  writing_ = false;
  next_write_ = loop_.now() + options_.interval;
  ++counts_.writes_total;
  if (!status.ok()) {
    ++counts_.failures_total;
    written_hash_ = 0;
    if (!failing_) LOG_WARN("cannot save the catalog cache", {"file", files_->path()}, {"why", status.error()});
  }
  failing_ = !status.ok();
  if (status.ok()) policy_.on_saved(policy_version);
  policy_.retry();
  schedule_write();
}

}  // namespace mesh::agent
