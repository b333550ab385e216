#include "server/backup/snapshot_duty.h"

#include <algorithm>
#include <utility>

#include "base/clock.h"
#include "base/telemetry/log.h"

namespace mesh::server {

SnapshotDuty::SnapshotDuty(ServiceParts parts, Options options)
    : parts_(std::move(parts)), options_(std::move(options)), timer_(parts_.loop, [this] { begin(); }) {
  if (options_.interval <= Duration::zero()) return;
  if (parts_.metrics != nullptr) {
    last_success_ = parts_.metrics->gauge({"meshd_snapshot_last_success_seconds", "Unix time of this server's last automatic snapshot; 0 if there has been none since startup"});
    bytes_ = parts_.metrics->gauge({"meshd_snapshot_bytes", "Size of this server's last automatic snapshot"});
    failures_ = parts_.metrics->counter({"meshd_snapshot_failures_total", "Automatic snapshots that failed on this server"});
  }
  worker_ = std::make_unique<net::WorkQueue>(parts_.loop.ref(), net::WorkerPool::blocking());
  timer_.start_after(std::min(options_.first, options_.interval));
}

void SnapshotDuty::begin() {
  parts_.host.read(model::ReadMode::Default, callbacks_.bind([this](const Result<raft::Index>& index) {
    if (!index.ok()) return on_written(index.error());
    if (parts_.machine.state().catalog().cluster() == nullptr) return on_written(error(Code::Precondition, "the cluster is not initialized yet"));
    write();
  }));
}

// The version of the state is a value: writes go on.
void SnapshotDuty::write() {
  worker_->run([folder = options_.folder, state = parts_.machine.state()] { return keep_state(folder, state, wall_now()); },
               [this](const Result<KeptState>& kept) { on_written(kept); });
}

void SnapshotDuty::on_written(const Result<KeptState>& kept) {
  if (!kept.ok()) {
    failures_.add();
    LOG_WARN("automatic snapshot failed and will be retried", {"folder", options_.folder.path}, {"why", kept.error()});
    return timer_.start_after(std::min(kRetry, options_.interval));
  }
  last_success_.set(static_cast<double>(duration_cast<seconds>(wall_now().time_since_epoch()).count()));
  bytes_.set(static_cast<double>(kept->bytes));
  LOG_INFO("snapshot saved", {"file", kept->path}, {"bytes", kept->bytes});
  timer_.start_after(options_.interval);
}

}  // namespace mesh::server
