// The part of RaftHost that talks to the threads of its stores. At most one log write, one table write and one flush
// are under way; a batch that found the disk full is held and tried again.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/clock.h"
#include "base/telemetry/log.h"
#include "server/consensus/raft_host.h"

namespace mesh::server {

// --- log

void RaftHost::write_log() {
  log_worker_->run(
      [log = stores_.log.get(), batch = log_batch_, time = metrics_.log_write, bytes = metrics_.log_bytes] {
        const MonoTime begun = mono_now();
        Result<raft::Durable> durable = log->write(*batch);
        const Duration took = mono_now() - begun;
        time.observe(took);
        bytes.set(static_cast<double>(log->disk_bytes()));
        return LogWritten{std::move(durable), took, log->space_low()};
      },
      [this](LogWritten written) { on_log_written(std::move(written)); });
}

void RaftHost::on_log_written(LogWritten written) {
  Result<raft::Durable>& durable = written.durable;
  log_held_ = !durable.ok() && durable.error().code == Code::Unavailable;
  log_low_ = log_held_ || written.space_low;
  if (log_held_) return update_disk();
  if (!durable.ok()) return part(std::move(durable).error().context("while writing the Raft log"));
  speed_.add(parts_.loop.now(), written.took);
  metrics_.log_write_p99.set(std::chrono::duration<double>(speed_.p99()).count());
  log_batch_.reset();
  update_disk();
  step(raft::Persisted{std::move(*durable)});
  advance_stop();
}

void RaftHost::load_entries(const raft::LoadEntries& load) {
  log_worker_->run(
      [log = stores_.log.get(), load] { return log->read(load.first, load.end, load.max_bytes); },
      [this, follower = load.follower](Result<std::vector<raft::Entry>> entries) {
        // An entry that rotted: only opening the log anew finds out what else did, marks it and has it repaired.
        if (!entries.ok() && entries.error().code == Code::Corrupt)
          return part(std::move(entries).error().context("while reading the Raft log"));
        if (!entries.ok()) LOG_WARN("failed to read log entries", {"error", entries.error()});
        step(raft::EntriesLoaded{follower, entries.ok() ? std::move(*entries) : std::vector<raft::Entry>()});
      });
}

// --- tables

// Nobody waits for them: a write for each turn of the loop would wake a thread as often.
void RaftHost::gather_tables() {
  if (table_next_.applied > written_ && tables_timer_.deadline() == kNever) tables_timer_.start_after(kTablesGather);
}

void RaftHost::write_tables() {
  if (failed_ || state_lost_ || snapshots_->installing() || table_batch_ != nullptr || table_next_.applied <= written_) return;
  unflushed_bytes_ += std::exchange(table_next_bytes_, 0);
  const raft::Index applied = table_next_.applied;
  table_batch_ = std::make_shared<const raft::TableBatch>(std::exchange(table_next_, {applied, {}}));
  retry_tables();
}

void RaftHost::retry_tables() {
  tables_worker_->run([tables = stores_.tables.get(), batch = table_batch_] { return tables->write(*batch); },
                      [this](Status status) { on_tables_written(std::move(status)); });
}

void RaftHost::on_tables_written(Status status) {
  table_held_ = !status.ok() && status.error().code == Code::Unavailable;
  if (table_held_ && state_lost_) return drop_table_writes();
  if (table_held_) return update_disk();
  if (!status.ok()) return part_from_tables(std::move(status).error().context("while writing the state tables"));
  written_ = std::max(written_, table_batch_->applied);
  table_batch_.reset();
  update_disk();
  snapshots_->on_tables_written(written_);
  gather_tables();
  report_applied();
  schedule_flush();
  advance_stop();
}

void RaftHost::report_applied() {
  if (applied_ == applied_reported_ || table_next_bytes_ > options_.table_backlog_bytes_max) return;
  applied_reported_ = applied_;
  step(raft::Applied{applied_, std::exchange(state_hashes_, {})});
}

void RaftHost::on_installed(const raft::LogBase& base) {
  CHECK(to_apply_.empty(), "a state was installed before {} entries were applied", to_apply_.size());
  drop_table_writes();
  table_next_.applied = base.position.index;
  state_hashes_.clear();
  metrics_.snapshots_installed.add();
  applied_ = applied_reported_ = written_ = flushed_ = base.position.index;
  fail_skipped();
}

// Their result was part of a state that this server did not go through.
void RaftHost::fail_skipped() {
  std::vector<OnResult> skipped;
  while (!proposals_logged_.empty() && proposals_logged_.begin()->first <= applied_.value()) {
    skipped.push_back(std::move(proposals_logged_.begin()->second.on_result));
    proposals_logged_.erase(proposals_logged_.begin());
  }
  for (OnResult& on_result : skipped) on_result(error(Code::Unavailable, "the result of the write is unknown because a snapshot replaced this server's state"));
}

// --- flush

void RaftHost::schedule_flush() {
  const bool wanted = flushed_ < flush_wanted_ && flush_wanted_ <= written_;
  if (wanted || unflushed_bytes_ >= options_.flush_bytes) return flush();
  if (flush_timer_.deadline() == kNever) flush_timer_.start_after(options_.flush_interval);
}

void RaftHost::flush() {
  if (failed_ || state_lost_ || flushing_ || written_ <= flushed_) return;
  flushing_ = true;
  flush_timer_.stop();
  unflushed_bytes_ = 0;
  tables_worker_->run([tables = stores_.tables.get()] { return tables->flush(); },
                      [this](Result<raft::Index> result) { on_flushed(std::move(result)); });
}

void RaftHost::on_flushed(Result<raft::Index> result) {
  flushing_ = false;
  flush_held_ = !result.ok() && result.error().code == Code::Unavailable;
  update_disk();
  if (flush_held_) return;
  if (!result.ok()) {
    return part_from_tables(std::move(result).error().context("while flushing the state tables"));
  } else if (*result > flushed_) {
    flushed_ = *result;
    step(raft::StateFlushed{flushed_});
    if (written_ > flushed_) schedule_flush();
  }
  advance_stop();
}

// --- the disk

raft::DiskState RaftHost::judge_disk() const {
  if (parting_) return raft::DiskState::Failed;
  if (log_held_ || table_held_) return raft::DiskState::Full;
  if (log_low_ || flush_held_) return raft::DiskState::Reserve;
  return speed_.slow() ? raft::DiskState::Slow : raft::DiskState::Fit;
}

void RaftHost::update_disk() {
  const raft::DiskState now = judge_disk();
  const raft::DiskState before = std::exchange(disk_, now);
  const auto full = [](raft::DiskState state) { return state == raft::DiskState::Reserve || state == raft::DiskState::Full; };
  if (full(now) && space_timer_.deadline() == kNever) space_timer_.start_after(kFullRetry);
  if (now != before) {
    metrics_.disk_full.set(full(now) ? 1 : 0);
    metrics_.disk_slow.set(now == raft::DiskState::Slow ? 1 : 0);
    if (full(now) && !full(before)) LOG_WARN("no space on the disk: writes are rejected and reads continue; free up space");
    if (full(before) && !full(now)) LOG_INFO("disk space is available again: writes are accepted");
    if (now == raft::DiskState::Slow)
      LOG_WARN("the disk is slow: leadership moves to a server with a faster disk, if there is one", {"99_%_of_writes_within", speed_.p99()}, {"limit", DiskSpeed::kSlow});
    if (before == raft::DiskState::Slow && now == raft::DiskState::Fit) LOG_INFO("the disk is fast enough again");
    step(raft::DiskChanged{now});
  }
  if (log_held_ && is_leader() && (before == raft::DiskState::Full || core_->configuration().voters.size() == 1)) refuse_held();
  if (full(now)) advance_stop();
}

void RaftHost::refuse_held() {
  for (auto& [index, waiting] : std::exchange(proposals_logged_, {}))
    waiting.on_result(error(Code::Io, "no space on this server's disk; free up space and retry (this write may still be applied then)"));
}

void RaftHost::seek_space() {
  if (failed_) return;
  if (std::exchange(log_held_, false)) {
    write_log();
  } else if (log_low_ && !seeking_) {
    seeking_ = true;
    log_worker_->run([log = stores_.log.get()] { return log->reserve(), log->space_low(); },
                     [this](bool low) {
                       seeking_ = false;
                       log_low_ = low;
                       update_disk();
                     });
  }
  if (std::exchange(table_held_, false)) retry_tables();
  if (std::exchange(flush_held_, false)) flush();
}

// --- a damaged state

// What is served comes from memory and is sound. A restart puts the tables aside and has the state from another server; a server
// that is alone is worth more running.
void RaftHost::on_tables_damaged(const Error& error) {
  if (core_->configuration().voters.size() > 1) return part_from_tables(Error(error).context("while reading the state tables"));
  metrics_.tables_damaged.set(1);
  LOG_ERROR("the state tables on this disk are corrupt, and no other server has a copy; add a server or take a backup before restarting this one", {"error", error});
}

// What is in the tables must not be taken for the state by a restart either.
void RaftHost::watch_state() {
  if (core_->state_lost() == state_lost_) return;
  state_lost_ = core_->state_lost();
  if (!state_lost_) {
    LOG_INFO("the state was replaced by the leader's: reads are served again", {"applied", core_->applied()});
    return scrub_->begin();
  }
  LOG_ERROR("this server's state is corrupt; reads are rejected until it is restored from the leader", {"applied", core_->applied()});
  drop_table_writes();
  tables_worker_->run(
      [tables = stores_.tables.get()]() -> Status {
        MESH_TRY(nothing, tables->replace());
        return nothing->commit({});
      },
      [this](const Status& status) {
        if (!status.ok() && status.error().code != Code::Unavailable) part_from_tables(Error(status.error()).context("while emptying the state tables"));
      });
  parts_.observer.on_state_lost();
  report_applied();
}

// They belong to a state that is replaced as a whole.
void RaftHost::drop_table_writes() {
  table_next_.rows.clear();
  table_next_bytes_ = 0;
  if (std::exchange(table_held_, false)) table_batch_.reset();
  flush_held_ = false;
  update_disk();
}

}  // namespace mesh::server
