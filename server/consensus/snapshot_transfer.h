// SnapshotTransfer: carries out the snapshot actions of a raft core on the tables thread: the sending side
// reads a consistent view of the tables in chunks, the receiving side collects chunks and installs them as a
// whole.
//
// A chunk is a field table (SnapshotChunkRows): rows in (table, key) order, so it is the same for every
// store. Thread: the raft loop; the blocking part runs on the worker. Ownership: what Parts names outlives
// it, and the worker is stopped first. Any failure becomes SnapshotFailed: the core gives the transfer up and
// begins anew later. The state machine takes an installed state in slices, so that heartbeats go on.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "base/schema/message.h"
#include "model/catalog/tables.h"
#include "raft/actions.h"
#include "raft/event.h"
#include "raft/state_machine.h"
#include "raft/storage.h"
#include "net/loop/work_queue.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"

namespace mesh::server {

#define MESH_SNAPSHOT_CHUNK_ROWS_FIELDS(F) \
  F(1, std::vector<model::RowChange>, rows, "Rows", "each with a value")
struct SnapshotChunkRows {
  MESH_MESSAGE(SnapshotChunkRows, MESH_SNAPSHOT_CHUNK_ROWS_FIELDS)
};

class SnapshotTransfer {
 public:
  static constexpr Duration kLoadSlice = milliseconds(10);

  struct Parts {
    net::Loop& loop;
    net::WorkQueue& worker;
    raft::TableStore& tables;
    raft::StateMachine& machine;
    std::function<void(raft::Event)> event;               // to the core
    std::function<void(const raft::LogBase&)> installed;  // the tables and the machine now stand at this base
    std::function<void(const Error&)> damaged;            // a row of the tables failed its checksum
  };

  explicit SnapshotTransfer(Parts parts) : parts_(std::move(parts)), load_timer_(parts_.loop, [this] { load_some(); }) {}

  // `written`: applied index of the rows in the tables.
  void carry_out(raft::SnapshotAction action, raft::Index written);
  void on_tables_written(raft::Index written);
  // The tables are being replaced: what was applied before must not be written to them any more.
  [[nodiscard]] bool installing() const { return installing_; }

 private:
  // Shared with jobs on the tables thread, which alone look into it.
  using Sending = std::shared_ptr<std::unique_ptr<raft::TableSnapshot>>;
  using Receiving = std::shared_ptr<std::unique_ptr<raft::TableReplacement>>;

  void on_action(const raft::OpenSnapshot& action);
  void on_action(const raft::ReadSnapshot& action);
  void on_action(const raft::CloseSnapshot& action);
  void on_action(raft::WriteSnapshot& action);
  void on_action(const raft::InstallSnapshot& action);
  void on_action(const raft::DiscardSnapshot& action);
  void open(raft::SnapshotId id);
  void load_machine(const raft::InstallSnapshot& action, Result<std::vector<raft::Row>> rows);
  void load_some();
  void end_load();
  void fail(raft::SnapshotId id, std::string_view doing, const Error& error);

  Parts parts_;
  raft::Index written_;
  std::vector<raft::OpenSnapshot> waiting_;  // for the tables to hold what they must contain
  std::map<raft::SnapshotId, Sending> sending_;
  std::optional<raft::SnapshotId> receiving_id_;
  Receiving receiving_;
  bool installing_ = false;

  // Into the state machine, one after the other.
  raft::InstallSnapshot loading_;
  std::vector<raft::Row> rows_;
  std::size_t loaded_ = 0;
  net::Timer load_timer_;
};

}  // namespace mesh::server
