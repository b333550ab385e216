#include "server/bootstrap/recover.h"

#include <algorithm>
#include <utility>

#include "base/os/file.h"
#include "base/schema/message_json.h"
#include "base/text/time_text.h"
#include "base/uuid.h"
#include "model/rpc/command.h"
#include "model/catalog/snapshot_file.h"
#include "net/crypto/crypto.h"
#include "server/bootstrap/identity.h"
#include "server/backup/offline_state.h"
#include "server/consensus/raft_host.h"
#include "server/fsm/state_machine.h"
#include "storage/posix_disk.h"
#include "storage/rocks_tables.h"
#include "storage/segment_log.h"

namespace mesh::server {

MESH_MESSAGE_TABLE(Recovery, MESH_RECOVERY_FIELDS)

namespace {

// A saved state is most often brought to a new host, where joining is no way out.
Result<ServerIdentity> identity_beside(const std::string& data_dir, const std::string& snapshot) {
  auto identity = read_identity(data_dir);
  if (identity.ok() || snapshot.empty() || identity.error().code != Code::Precondition) return identity;
  return error(Code::Precondition, "{} is not a server's data directory, and a snapshot contains no server identity; use "
                                   "'meshctl backup restore', or put the files of a lost server back (docs/backup.md)", data_dir);
}

}  // namespace

struct Recoverer::Parts {
  Parts(std::string folder, FileLock held, ServerIdentity who, const Uuid& cluster_id)
      : data_dir(std::move(folder)),
        lock(std::move(held)),
        identity(std::move(who)),
        log(disk, {.folder = log_folder(data_dir), .cluster_id = cluster_id}),
        tables({.folder = tables_folder(data_dir), .cluster_id = cluster_id}) {}

  [[nodiscard]] Status load(const std::string& snapshot);
  [[nodiscard]] Status apply_log(std::vector<raft::Entry> entries);
  [[nodiscard]] Status make_plan();
  [[nodiscard]] Status apply_recovery(WallTime now);

  std::string data_dir;
  FileLock lock;
  ServerIdentity identity;
  storage::PosixDisk disk;
  storage::SegmentLog log;
  storage::RocksTables tables;
  StateMachine machine;
  raft::Index applied;     // what the machine stands at
  raft::LogPosition last;  // the highest that this server knows of
  raft::Term term;
  bool damaged = false;
  Recovery plan;
};

Status Recoverer::Parts::load(const std::string& snapshot) {
  MESH_TRY(found, log.open().context("while opening the Raft log"));
  MESH_TRY(state, tables.open().context("while opening the state tables"));
  damaged = found.damaged;
  term = found.hard_state.term;
  last = found.entries.empty() ? found.base.position : raft::LogPosition{found.entries.back().index, found.entries.back().term};
  last.index = std::max(last.index, state.applied);
  if (!snapshot.empty()) {
    plan.snapshot = snapshot;
    MESH_TRY(file, read_file(snapshot, ByteCount(model::kSnapshotBytesMax)));
    MESH_TRY(index, load_snapshot(machine, file).context("while reading {}", snapshot));
    applied = index;
    return {};
  }
  if (state.applied < found.base.position.index || last.index == raft::Index(0))
    return error(Code::Precondition, "{} does not contain a complete state; recover from another surviving server or from a snapshot (--snapshot FILE)", data_dir);
  MESH_TRY_STATUS(load_machine(machine, tables, state.applied).context("while loading the state"));
  applied = state.applied;
  return apply_log(std::move(found.entries));
}

// All of them: an entry that a lost majority had may have been acknowledged, and nobody is left who could say no.
Status Recoverer::Parts::apply_log(std::vector<raft::Entry> entries) {
  for (const raft::Entry& entry : entries) {
    if (entry.index <= applied) continue;
    ++plan.not_applied;
    applied = entry.index;
    if (entry.kind == raft::EntryKind::Command) (void)machine.apply(entry.index, entry.payload);
  }
  return {};
}

Status Recoverer::Parts::make_plan() {
  const model::Cluster* cluster = machine.state().catalog().cluster();
  if (cluster == nullptr) return error(Code::Precondition, "there is no cluster in the state of {}", data_dir);
  if (cluster->id != identity.cluster_id)
    return error(Code::Precondition, "the state belongs to cluster {}, but this server belongs to cluster {}", cluster->id, identity.cluster_id);
  plan.cluster_id = cluster->id;
  plan.last_index = applied.value();
  plan.last_term = last.term.value();
  plan.last_time = machine.state().time();
  plan.damaged = damaged;
  plan.peerings = model::peering_records(machine.state().catalog());
  for (const model::Server* server : machine.state().catalog().servers()) {
    if (server->server_id == identity.server_id) plan.server = server->name;
    else plan.lost.push_back(*server);
  }
  if (!plan.server.empty()) return {};
  return error(Code::Precondition, "the state does not contain server {} (node {}): it was removed, or joined later", identity.server_id, identity.node_id);
}

Status Recoverer::Parts::apply_recovery(WallTime now) {
  model::RecoverCommand body;
  body.server_id = identity.server_id;
  body.node_id = model::NodeId(identity.node_id);
  model::Command command = model::make_command(std::move(body));
  command.time = now;
  command.random = net::random_bytes(model::kCommandRandomBytes);
  applied = recovery_index(std::max(applied, last.index), now);
  const raft::ApplyResult result = machine.apply(applied, model::encode_command(command));
  return status_of(Result<Bytes>(result.result));
}

Recoverer::Recoverer(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}
Recoverer::~Recoverer() = default;

const Recovery& Recoverer::plan() const { return parts_->plan; }

Result<std::unique_ptr<Recoverer>> Recoverer::open(const std::string& data_dir, const std::string& snapshot) {
  MESH_TRY(identity, identity_beside(data_dir, snapshot));
  MESH_TRY(lock, FileLock::acquire(data_dir + "/server.lock"));
  MESH_TRY(cluster_id, Uuid::parse(identity.cluster_id));
  auto parts = std::make_unique<Parts>(data_dir, std::move(lock), std::move(identity), cluster_id);
  MESH_TRY_STATUS(parts->load(snapshot));
  MESH_TRY_STATUS(parts->make_plan());
  return std::unique_ptr<Recoverer>(new Recoverer(std::move(parts)));
}

Status Recoverer::commit(WallTime now) {
  Parts& parts = *parts_;
  MESH_TRY_STATUS(parts.apply_recovery(now));
  parts.plan.generation = parts.machine.state().catalog().cluster()->generation;
  parts.plan.trail = fmt::format("{}/recovery-{}.json", parts.data_dir, parts.plan.generation);
  MESH_TRY_STATUS(write_file_atomic(parts.plan.trail, to_json(parts.plan) + "\n"));
  const raft::Term term(std::max(parts.term, parts.last.term).value() + 1);
  const SoleVoter voter{raft::ServerId(parts.identity.server_id), {parts.applied, term}, parts.damaged};
  return write_sole_voter(parts.log, parts.tables, parts.machine.state(), voter).context("while writing the state");
}

}  // namespace mesh::server
