#include "agent/state/policy_store.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "base/os/file.h"
#include "base/os/open_file.h"
#include "base/telemetry/log.h"
#include "net/loop/work_queue.h"

namespace mesh::agent {
namespace {

// An empty file needs no data block, so it can be created on most full disks.
void mark_cache_outdated(const std::string& path) {
  if (auto marker = OpenFile::open(path, O_WRONLY | O_CREAT, 0600); marker.ok()) (void)marker->sync();
}

static_assert(kPolicyLogBytesMax <= kReservedSlotBytes);

std::optional<PolicyEntry> load_policy(ReservedFile& file) {
  std::optional<PolicyEntry> newest;
  file.load([&newest](RecordSource slot) {
    auto logged = parse_policy_log(std::move(slot));
    if (!logged || (newest && logged->generation < newest->generation)) return false;
    newest = std::move(logged);
    return true;
  });
  return newest;
}

void note_policy_write(const Status& status, bool& failing) {
  if (!status.ok() && !failing) LOG_WARN("cannot write the policy log", {"why", status.error()});
  failing = !status.ok();
}

}  // namespace

PolicyStore::PolicyStore(net::WorkQueue& disk, Options options)
    : disk_(disk),
      options_(std::move(options)),
      log_(options_.cluster_id, 0),
      durable_(std::make_shared<ReservedFile>(options_.directory, "policy", ReservedFile::Kind::Durable)) {
  if (!options_.run_dir.empty()) volatile_.emplace(options_.run_dir, "policy", ReservedFile::Kind::Volatile);
}

PolicyStore::Restored PolicyStore::restore(const model::Catalog* cached) {
  std::optional<PolicyEntry> on_disk = load_policy(*durable_);
  std::optional<PolicyEntry> in_memory = volatile_ ? load_policy(*volatile_) : std::nullopt;
  log_ = PolicyLog(options_.cluster_id,
                   std::max(on_disk ? on_disk->generation : 0, in_memory ? in_memory->generation : 0));
  if (on_disk && on_disk->cluster_id != options_.cluster_id) on_disk.reset();
  // Deleting the cache directory, as leaving the mesh and restoring a backup do, starts a new history.
  const bool deleted = cached == nullptr && ::access(durable_->path().c_str(), F_OK) != 0;
  if (in_memory && (deleted || in_memory->cluster_id != options_.cluster_id)) in_memory.reset();

  Restored out;
  out.from_run_dir = in_memory && (!on_disk || in_memory->index >= on_disk->index);
  const std::optional<PolicyEntry>& logged = out.from_run_dir ? in_memory : on_disk;
  out.index = std::max(cached == nullptr ? 0 : cached->index(), logged ? logged->index : 0);
  if (cached == nullptr || (!out.from_run_dir && ::access(outdated_path().c_str(), F_OK) == 0)) return out;
  out.catalog = logged ? replay_policy(*cached, *logged) : *cached;
  return out;
}

void PolicyStore::record(const model::Catalog* older, const model::Catalog& newer, std::uint64_t index) {
  log_.add(older, newer, index);
  if (older != nullptr && log_.version() == 1 && logged_policy_hash(*older) == logged_policy_hash(newer))
    log_.on_saved(1);  // a start with a current cache
  if (volatile_) note_policy_write(volatile_->write(log_.generation(), log_.bytes()), volatile_failing_);
  write_to_disk();
}

void PolicyStore::retry() {
  if (*durable_failing_) write_to_disk();
}

void PolicyStore::write_to_disk() {
  disk_.run_latest(
      "policy",
      [file = durable_, generation = log_.generation(), bytes = Bytes(log_.bytes()), saved = log_.is_saved(),
       marker = outdated_path()] {
        Status status = file->write(generation, bytes);
        if (status.ok() || saved)
          (void)remove_tree(marker);
        else
          mark_cache_outdated(marker);
        return status;
      },
      [failing = durable_failing_](const Status& status) { note_policy_write(status, *failing); });
}

}  // namespace mesh::agent
