#include "agent/state/catalog_cache.h"

#include <algorithm>

#include "base/telemetry/log.h"
#include "net/loop/work_queue.h"
#include "net/loop/loop.h"

namespace mesh::agent {

CatalogCache::CatalogCache(net::Loop& loop, net::WorkQueue& disk, Options options)
    : loop_(loop),
      disk_(disk),
      options_(std::move(options)),
      files_(std::make_shared<CatalogFiles>(options_.data_dir, options_.cluster_id)),
      timer_(loop, [this] { write(CatalogFiles::Compact::IfNeeded); }) {}

std::optional<CachedCatalog> CatalogCache::load(const model::Catalog& similar) {
  auto cached = files_->load(similar);
  if (!cached.ok() && cached.error().code == Code::NotFound) return std::nullopt;
  if (!cached.ok()) {
    LOG_WARN("cached catalog is unusable; fetching it from a server", {"file", files_->path()},
             {"why", cached.error()});
    return std::nullopt;
  }
  written_hash_ = cached->catalog.hash();
  return std::move(cached).value();
}

void CatalogCache::changed(const model::Catalog& catalog, WallTime fresh_at) {
  newest_ = CachedCatalog{.catalog = catalog, .fresh_at = fresh_at};
  if (stale() && !writing_ && timer_.deadline() == kNever) timer_.start_at(std::max(next_write_, loop_.now()));
}

void CatalogCache::flush() {
  if (newest_) write(CatalogFiles::Compact::Always);
}

void CatalogCache::write(CatalogFiles::Compact compact) {
  writing_ = true;
  written_hash_ = newest_->catalog.hash();
  disk_.run([cached = *newest_, files = files_, compact] { return files->save(cached, compact); },
            [this](Status status) { written(std::move(status)); });
}

void CatalogCache::written(Status status) {
  writing_ = false;
  next_write_ = loop_.now() + options_.interval;
  ++counts_.writes_total;
  if (!status.ok()) {
    ++counts_.failures_total;
    written_hash_ = 0;
    if (!failing_) LOG_WARN("cannot save the catalog cache", {"file", files_->path()}, {"why", status.error()});
  }
  failing_ = !status.ok();
  if (stale()) timer_.start_at(next_write_);
}

}  // namespace mesh::agent
