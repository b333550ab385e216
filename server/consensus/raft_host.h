// RaftHost: drives one raft::Core with a real loop, a log, tables, a transport and a state machine.
//
//   propose -> [Core] -> log write (log thread) -> committed -> state machine -> answer
//                                                           \-> table batch (tables thread) -> flush -> log is cut
//
// Thread: everything on the raft loop's thread. After open() each store is touched by a thread of its own only, so that an append
// never waits for the tables. Nothing but the core orders the two: the tables get what is durable in the log, and the log is
// cut behind what is durable in the tables. Ownership: the host owns the stores; loop, state machine, transport and observer outlive it.
// Completions fire once, never from inside the call that was given them; destroying the host drops them.
//
// Limits: proposals and reads waiting (Options); at most one log write, one table write and one flush are
// under way, what arrives meanwhile goes into the next (group commit). While more than
// table_backlog_bytes_max of rows wait for the tables, applied entries are not reported to the core, which
// then hands out no more.
//
// Disk full: as soon as no more space can be set aside, writes are refused by the core, reads go on, and leadership goes to a
// server with space. What was set aside is for what is under way and for Raft itself. When that is used up, too, what waits for
// the held batch is refused at once (Io), unless other servers may still commit it: then with the next try. Space is looked for
// every kFullRetry, so a refused write may still happen.
//
// Any other error of a write and a damaged record in the log are final: a leader hands over first, for kPartMax at most, then
// observer.on_fatal is called once and the host does nothing more (a restart has the log repaired). Other errors of a read are
// tried again by the core.
//
// Entries are applied for kApplySlice at a time, so that heartbeats go on while the state is made from a long log.
//
// Damaged tables, or a state that is not that of the other servers: nothing is read here until the leader has sent its own
// (core().state_lost()). At the start the tables are put aside, and the state comes from the log or the leader, whichever is sooner;
// where the log does not reach back to the beginning and there is no other server, open() fails instead.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "base/function.h"
#include "base/result.h"
#include "base/time.h"
#include "model/rpc/protocol.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"
#include "raft/core.h"
#include "raft/state_machine.h"
#include "raft/storage.h"
#include "net/loop/work_queue.h"
#include "server/consensus/disk_speed.h"
#include "server/consensus/host_metrics.h"
#include "server/consensus/raft_transport.h"
#include "server/consensus/scrub.h"
#include "server/consensus/snapshot_transfer.h"

namespace mesh::server {

class RaftHostObserver {
 public:
  virtual ~RaftHostObserver() = default;
  virtual void on_role(const raft::RoleChange& change) = 0;
  // A store failed for good; the process should end. Nothing is acknowledged afterwards.
  virtual void on_fatal(const Error& error) = 0;
  // The state machine's state is not to be relied on, until it was loaded anew. From within a step.
  virtual void on_state_lost() {}
  // The tables are empty, and the state is to be had anew. From within open().
  virtual void on_no_state(std::span<const raft::Entry> log) { (void)log; }
};

struct RaftHostOptions {
  raft::ServerId self;
  raft::CoreOptions core;
  std::uint64_t seed = 0;                            // for election timeouts; differs between servers
  std::size_t proposals_max = 16 * 1024;             // waiting for their result; more: Overloaded
  std::uint64_t table_backlog_bytes_max = 8u << 20;  // rows not yet given to the tables
  std::uint64_t flush_bytes = 16u << 20;             // written to the tables since the last flush
  Duration flush_interval = seconds(60);             // with anything unflushed
  bool lease_reads = true;                           // false: default reads ask the quorum, as consistent ones do
  Duration scrub_every = minutes(60);                // from the end of one reading of all tables to the next
  MetricRegistry* metrics = nullptr;                 // outlives the host
};

struct RaftStores {
  std::unique_ptr<raft::LogStore> log;
  std::unique_ptr<raft::TableStore> tables;
};

class RaftHost {
 public:
  using OnResult = UniqueFunction<void(Result<Bytes>)>;
  using OnPosition = UniqueFunction<void(Result<raft::LogPosition>)>;
  using OnIndex = UniqueFunction<void(Result<raft::Index>)>;
  static constexpr Duration kFullRetry = milliseconds(250);
  static constexpr Duration kPartMax = milliseconds(500);
  static constexpr Duration kApplySlice = milliseconds(10);
  static constexpr Duration kTablesGather = milliseconds(10);  // rows of so long go to the tables together
  static constexpr std::size_t kReadsWaitingMax = 16 * 1024;

  struct Parts {
    net::Loop& loop;
    raft::StateMachine& machine;
    RaftTransport& transport;
    RaftHostObserver& observer;
  };

  // Opens both stores and loads the state machine from the tables. Blocks (start of the process). Errors: of
  // the stores or of a row, with context.
  [[nodiscard]] static Result<std::unique_ptr<RaftHost>> open(Parts parts, RaftHostOptions options,
                                                              RaftStores stores);
  ~RaftHost();
  RaftHost(const RaftHost&) = delete;
  RaftHost& operator=(const RaftHost&) = delete;

  // The result of the command once it is applied here. Errors: Unavailable (not the leader, leadership lost:
  // the command may or may not have happened), Overloaded, Invalid (too large), Cancelled (stop).
  void propose(Bytes payload, OnResult on_result);

  // Fires when everything that was acknowledged before the call is applied here: at once under the leader's
  // lease (Default, unless Options say no), else after one round with the quorum, which all callers that wait together share. Stale:
  // at once, with the applied index. Errors: Unavailable, Overloaded, Cancelled.
  void read(model::ReadMode mode, OnIndex on_index);

  void receive(raft::Message message);

  // Changes the configuration, one change at a time. The result: the entry of the change, which is in force and perhaps not
  // committed yet. Errors: Unavailable (not the leader), Precondition (too early: says why), Invalid, Cancelled.
  void change_members(raft::MembershipChange change, OnPosition on_result);

  // If this server leads and another voter can: hands leadership over, within about an election timeout. Fires once; ok also
  // if there was nothing to hand over, or nobody to: the role tells. Errors: Precondition, Timeout, Cancelled.
  void hand_over(UniqueFunction<void(Status)> on_done);
  // The same, to this server. Errors also: Invalid (no voter, or it leads already).
  void hand_over_to(raft::ServerId target, UniqueFunction<void(Status)> on_done);

  // Refuses new work, cancels what waits, makes the tables durable, then fires once. The host may be
  // destroyed then.
  void stop(UniqueFunction<void()> on_stopped);

  [[nodiscard]] const raft::Core& core() const { return *core_; }
  [[nodiscard]] net::WorkerPool& log_thread() { return log_thread_; }  // tests stall it, as a slow disk does
  [[nodiscard]] bool is_leader() const { return core_->role() == raft::Role::Leader; }
  [[nodiscard]] bool serves() const { return core_->serves(); }
  // Its state is of long ago: it makes it anew from a long log, or has just come back. Nothing is to be decided or shown by it.
  [[nodiscard]] bool far_behind() const;
  // For a follower: how long ago the leader was heard; zero at the leader.
  [[nodiscard]] Duration leader_contact() const;
  // The same, or how long this server has been unable to apply committed entries, if that is longer.
  [[nodiscard]] Duration state_age() const;

 private:
  struct QueuedProposal {
    Bytes payload;
    OnResult on_result;
  };
  struct Waiting {
    raft::Term term;
    OnResult on_result;
    MonoTime since;
  };
  struct QueuedRequest {  // a change of members, or (none) a hand-over
    std::optional<raft::MembershipChange> change;
    raft::ServerId target;  // kNoServer: any
    OnPosition on_result;
  };
  struct QueuedRead {
    model::ReadMode mode;
    OnIndex on_index;
  };

  RaftHost(Parts parts, const RaftHostOptions& options, RaftStores stores, raft::RecoveredState recovered);

  // raft_host.cc
  void step(raft::Event event);
  void carry_out(raft::Actions actions);
  void wake_end_of_turn();
  void end_of_turn();
  void send_proposals();
  void on_outcome(raft::Outcome outcome);
  void send_requests();
  void apply(std::vector<raft::Entry> entries);
  void apply_some();
  void apply_one(const raft::Entry& entry);
  void send_reads();
  [[nodiscard]] bool is_answered_now(model::ReadMode mode) const;
  void answer_reads(raft::ReadOutcome outcome);
  void part(Error error);
  void part_from_tables(Error error);
  void fail(const Error& error);
  void cancel_waiting(const Error& error);
  void fail_overwritten();
  void advance_stop();

  // raft_host_storage.cc
  struct LogWritten {
    Result<raft::Durable> durable;
    Duration took;
    bool space_low = false;
  };
  void write_log();
  void on_log_written(LogWritten written);
  void gather_tables();
  void write_tables();
  void retry_tables();
  void on_tables_written(Status status);
  void report_applied();
  void schedule_flush();
  void flush();
  void on_flushed(Result<raft::Index> result);
  void load_entries(const raft::LoadEntries& load);
  void on_installed(const raft::LogBase& base);
  void fail_skipped();
  [[nodiscard]] raft::DiskState judge_disk() const;
  void update_disk();
  void refuse_held();
  void seek_space();
  void watch_state();
  void drop_table_writes();
  void on_tables_damaged(const Error& error);

  Parts parts_;
  RaftHostOptions options_;
  RaftStores stores_;
  HostMetrics metrics_;
  std::unique_ptr<raft::Core> core_;
  std::deque<raft::Event> events_;
  bool stepping_ = false;
  std::uint64_t request_next_ = 1;

  // A proposal is queued for this turn, then proposed (by request), then waits for its entry (by index).
  std::vector<QueuedProposal> proposals_queued_;
  std::map<std::uint64_t, OnResult> proposals_sent_;
  std::map<std::uint64_t, Waiting> proposals_logged_;

  std::vector<QueuedRequest> requests_queued_;
  std::map<std::uint64_t, OnPosition> requests_sent_;

  // A read is queued for the next round, then waits for the round under way.
  std::vector<QueuedRead> reads_queued_;
  std::vector<QueuedRead> reads_sent_;
  std::optional<raft::RequestId> read_round_;

  std::shared_ptr<const raft::PersistBatch> log_batch_;  // under way, or held while the disk is full
  std::shared_ptr<const raft::TableBatch> table_batch_;  // the same
  raft::TableBatch table_next_;                          // applied and not yet given to the tables
  std::uint64_t table_next_bytes_ = 0;
  std::deque<raft::Entry> to_apply_;
  raft::Index applied_;           // by the state machine
  raft::Index applied_reported_;  // to the core
  std::vector<std::uint64_t> state_hashes_;  // after each entry since then
  raft::Index written_;           // to the tables
  raft::Index flushed_;
  std::uint64_t unflushed_bytes_ = 0;
  raft::Index flush_wanted_;  // through here at once: see apply_one()
  bool flushing_ = false;
  bool log_held_ = false;    // the batch found no space and waits for space_timer_
  bool table_held_ = false;  // the same
  bool flush_held_ = false;  // the same
  bool log_low_ = false;     // nothing could be set aside for the log
  bool seeking_ = false;     // it is being tried
  DiskSpeed speed_;
  raft::DiskState disk_ = raft::DiskState::Fit;  // as the core was told
  bool state_lost_ = false;                      // as the core says
  std::optional<Error> parting_;                 // why this server ends as soon as another one leads
  bool failed_ = false;
  bool stopping_ = false;
  bool stopped_ = false;
  UniqueFunction<void()> on_stopped_;

  net::Timer step_timer_;
  net::Timer turn_timer_;
  net::Timer apply_timer_;
  net::Timer tables_timer_;
  net::Timer flush_timer_;
  net::Timer space_timer_;
  net::Timer part_timer_;
  net::WorkerPool log_thread_{"raft-log", 1};
  net::WorkerPool tables_thread_{"raft-tables", 1};
  std::unique_ptr<net::WorkQueue> log_worker_;  // their jobs end before anything that they use
  std::unique_ptr<net::WorkQueue> tables_worker_;
  std::unique_ptr<SnapshotTransfer> snapshots_;
  std::unique_ptr<Scrub> scrub_;
};

// Makes `self` the one voter of a new cluster. Blocks; the store is opened, and must be opened anew (another
// object) by RaftHost::open. Errors: Conflict if the store is not empty; of the store.
[[nodiscard]] Status bootstrap(raft::LogStore& log, raft::ServerId self);

// Gives the machine all rows of the tables, which hold the state after `applied`. Blocks. Errors: of the store, or of a row.
[[nodiscard]] Status load_machine(raft::StateMachine& machine, raft::TableStore& tables, raft::Index applied);

}  // namespace mesh::server
