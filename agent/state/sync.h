// Anti-entropy: makes this node's rows in the catalog agree with its local state. A core without I/O.
//
//   diff(local, catalog) says what must be written; Sync paces it: at once on change, one round of writes at a time,
//   the next round only when the replica shows the last one, back-off with jitter while no server answers, cut short
//   when the catalog goes on, output of checks coalesced. Since it compares whole states, it also repairs what others wrote to this node's rows.
//   After a check's result it compares only that check. sync_budget.h limits the rate of rounds, and output_schedule.h that of outputs.
//   Rows that do not fit one round are written in a sweep: each round resumes where the last one stopped, so no row can starve another.
//
// Thread: one (the agent loop). Values in, values out.
//
// Limits: kSyncObjectsMax objects and kSyncBytesMax bytes in one registration (more go in the next round), kSyncRemovalsMax removals a round.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "agent/state/local_state.h"
#include "agent/state/output_schedule.h"
#include "agent/state/sync_budget.h"
#include "base/backoff.h"
#include "base/result.h"
#include "base/rng.h"
#include "base/time.h"
#include "model/catalog/catalog.h"
#include "model/rpc/command.h"

namespace mesh::agent {

inline constexpr std::size_t kSyncObjectsMax = 64;
inline constexpr std::size_t kSyncBytesMax = std::size_t{512} << 10;  // and one row; under the 1 MiB of a proposal
inline constexpr std::size_t kSyncRemovalsMax = 64;
inline constexpr Duration kSyncBackoffMin = milliseconds(100);
inline constexpr Duration kSyncBackoffMax = seconds(15);
inline constexpr Duration kSyncSettleMax = seconds(5);        // then the replica's silence counts as a failure

// A position in the order of a sweep. The default is the start.
struct SyncCursor {
  enum class Part : std::uint8_t { Start, Services, Checks, Conflicts };
  Part part = Part::Start;
  std::string id{};
};

// What the catalog lacks. Empty: it agrees, apart from stale_outputs.
struct SyncPlan {
  std::optional<model::RegisterCommand> registration;
  std::vector<model::DeregisterCommand> removals;
  std::vector<std::string> stale_outputs;  // IDs of the checks that differ only in an output that can wait
  std::vector<std::string> new_results;    // IDs of the checks that differ in a result that cannot, even if they did not fit
  bool results_only = true;                // nothing differs but the status and output of checks
  bool adds_instance = false;
  bool complete = true;  // the registration ends the sweep
  SyncCursor rest;       // otherwise, the first row that did not fit

  [[nodiscard]] bool empty() const { return !registration && removals.empty(); }
};

// Never removes or writes serfHealth, which the servers own, and never removes a row of another owner. Tags of an instance with enable_tag_override stay as the
// catalog has them, unless it was registered after the local revision `synced`.
[[nodiscard]] SyncPlan diff(const LocalState& local, const model::Catalog& catalog, std::uint64_t synced = UINT64_MAX);

class Sync {
 public:
  Sync(LocalState local, Rng rng) : local_(std::move(local)), rng_(std::move(rng)) {}

  // Events. Each returns the commands to send now; for each of them on_done is owed once, in any order.
  [[nodiscard]] std::vector<model::Command> on_local(MonoTime now, LocalState local);
  [[nodiscard]] std::vector<model::Command> on_replica(MonoTime now, model::Catalog catalog);
  // The servers' answer: the Raft index of the write, or why it failed.
  [[nodiscard]] std::vector<model::Command> on_done(MonoTime now, Result<std::uint64_t> index);
  [[nodiscard]] std::vector<model::Command> on_tick(MonoTime now);

  // When on_tick has work; kNever: not by time alone.
  [[nodiscard]] MonoTime next_deadline() const { return deadline_; }

  // Local revisions up to this one are in the catalog and in the replica (output of checks aside).
  [[nodiscard]] std::uint64_t synced_revision() const { return synced_revision_; }
  // Why the last round failed; none while all is well.
  [[nodiscard]] const std::optional<Error>& last_error() const { return last_error_; }
  // Whether the replica is known to have the check's current status, whatever other checks are waiting for.
  [[nodiscard]] bool has_synced(const std::string& check_id) const { return !compares_all_ && !pending_.contains(check_id); }

  struct Delays {
    std::uint64_t total = 0;  // rounds that waited for the budget
    std::string last_id{};    // of a check or instance in the latest one
  };
  [[nodiscard]] const Delays& delays() const { return delays_; }

 private:
  enum class State : std::uint8_t {
    Waiting,   // no replica yet
    Resting,   // agrees, or only outputs differ
    Delayed,   // differs; the budget allows a round at deadline_
    Writing,   // outstanding_ answers are owed
    Settling,  // written; the replica is to show written_index_
    Backoff,   // failed; again at deadline_
  };

  bool note_check(MonoTime now, const std::string& check_id);
  bool note_replica(MonoTime now, const model::Catalog& before);
  [[nodiscard]] SyncPlan make_plan(MonoTime now);
  [[nodiscard]] SyncPlan plan_from_cursor(MonoTime now);
  [[nodiscard]] std::vector<model::Command> compare(MonoTime now);
  [[nodiscard]] std::vector<model::Command> start_round(MonoTime now, SyncPlan plan);
  void back_off(MonoTime now, Error why);

  LocalState local_;
  std::optional<model::Catalog> catalog_;
  Rng rng_;
  State state_ = State::Waiting;
  MonoTime deadline_ = kNever;
  MonoTime outputs_at_{};           // outputs alone may be written from then on
  bool compares_all_ = true;        // else only the checks in pending_ can differ, and the outputs in outputs_
  std::set<std::string, model::NameLess> pending_;  // until the replica shows their results
  OutputSchedule outputs_{rng_.fork()};
  SyncBudget budget_;
  Delays delays_;
  SyncCursor cursor_;                   // where the next round starts
  std::uint64_t sweep_revision_ = 0;    // the local revision at the first round of the sweep
  std::uint64_t written_revision_ = 0;  // sweep_revision_, if the last round ended the sweep and has not failed
  std::size_t outstanding_ = 0;
  std::uint64_t written_index_ = 0;
  std::uint64_t failed_index_ = 0;  // of the catalog when the last round failed
  std::optional<Error> round_error_;
  std::optional<Error> last_error_;
  Backoff backoff_{kSyncBackoffMin, kSyncBackoffMax};
  std::uint64_t synced_revision_ = 0;
};

}  // namespace mesh::agent
