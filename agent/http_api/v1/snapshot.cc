// Handlers of /v1/snapshot: the whole state out as a file, and one back in (docs/internals/formats/snapshot.md). Both are streamed: at
// most a record or a window of it is held here.
#include <deque>

#include "agent/http_api/call.h"
#include "agent/http_api/mesh/current_rights.h"
#include "agent/http_api/read_headers.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/snapshot_archive.h"
#include "model/catalog/snapshot_file.h"
#include "net/crypto/crypto.h"
#include "net/loop/callback_scope.h"

namespace mesh::agent {
namespace {

// servers -> here -> the client, as fast as the client reads.
class SaveTransfer final : public Transfer, private net::RpcStreamObserver {
 public:
  explicit SaveTransfer(std::unique_ptr<Call> call) : call_(std::move(call)), rights_(*call_) {
    if (!call_->target().flag("raw")) archive_.emplace();
  }

  void start(model::ReadMode mode) {
    exchange_ = call_->take_exchange();
    exchange_->set_on_closed([this] { over(); });
    exchange_->set_on_writable([this] { stream_->resume(); });
    model::SaveRequest request;
    request.mode = mode;
    request.token = call_->caller().token;
    stream_ = call_->parts().servers.save(request, *this);
  }

 private:
  void on_message(ByteView message) override {
    if (!opened_) return open(message);
    if (const Status still = rights_.get().require(*need_of(Access::AclWrite, {})); !still.ok()) {
      stream_.reset();
      return fail(still.error());
    }
    if (!(archive_ ? exchange_->write(archive_->add(message)) : exchange_->write(message))) stream_->pause();
  }

  void open(ByteView message) {
    opened_ = true;
    const auto opening = decode<model::SaveOpening>(message);
    if (!opening.ok()) return fail(opening.error());
    net::HttpResponse response;
    response.headers.add("Content-Type", "application/octet-stream");
    response.headers.add("Content-Disposition", "attachment; filename=\"mesh.snapshot\"");
    add_read_headers(response, {.index = opening->index, .known_leader = opening->known_leader, .last_contact = opening->last_contact});
    if (archive_) response.body = archive_->begin(opening->index);
    exchange_->start(std::move(response));
    started_ = true;
  }

  void on_end(Status status) override {
    if (!status.ok()) return fail(status.error());
    if (started_ && archive_) exchange_->write(archive_->end());
    if (started_) exchange_->end();
    over();
  }

  // What was begun is cut, so that the client notices; the file's own end is missing, too.
  void fail(const Error& why) {
    if (!started_) exchange_->reply(error_response(why));
    over();
  }
  void over() { call_->parts().transfers.remove(*this); }

  std::unique_ptr<Call> call_;
  CurrentRights rights_;
  std::unique_ptr<net::HttpExchange> exchange_;
  std::unique_ptr<net::RpcStream> stream_;
  std::optional<ArchiveWriter> archive_;
  bool opened_ = false;
  bool started_ = false;
};

// A record can be larger than a Raft entry. The history has the largest rows, and a restore does not use it.
std::deque<Bytes> restore_batches(std::vector<model::RowChange> rows) {
  constexpr std::size_t kBatchBytes = std::size_t{512} << 10;  // a larger row goes alone
  std::deque<Bytes> batches;
  model::ChangeSet batch;
  std::size_t bytes = 0;
  for (model::RowChange& row : rows) {
    if (row.table_id == model::kTableHistory) continue;
    const std::size_t size = row.key.size() + row.value->size();
    if (!batch.rows.empty() && bytes + size > kBatchBytes) {
      batches.push_back(encode(std::exchange(batch, {})));
      bytes = 0;
    }
    bytes += size;
    batch.rows.push_back(std::move(row));
  }
  if (!batch.rows.empty()) batches.push_back(encode(batch));
  return batches;
}

// The client -> here, record by record checked -> the servers, a command per batch. Nothing changes before the last one.
class RestoreTransfer final : public Transfer, private net::HttpBodySink {
 public:
  explicit RestoreTransfer(std::unique_ptr<Call> call) : call_(std::move(call)) {
    id_ = net::random_bytes(model::kRequestIdBytes);
  }
  ~RestoreTransfer() override {
    if (exchange_ != nullptr) exchange_->set_body_sink(nullptr);
  }

  void start() {
    exchange_ = call_->take_exchange();
    exchange_->set_on_closed([this] {
      if (sent_ != 0) abort();
      over();
    });
    exchange_->set_body_sink(this);
    exchange_->resume_body();
  }

 private:
  void on_body(ByteView piece) override {
    if (answered_ || piece.empty()) return;
    if (!std::exchange(begun_, true) && begins_archive(piece)) archive_.emplace();
    if (archive_) archive_->feed(piece);
    else reader_.feed(piece);
    if (!waits_) go_on();
  }

  void on_body_end() override {
    if (!begun_) return fail(error(Code::Invalid, "body: empty; expected a snapshot"));
    arrived_ = true;
    if (!waits_ && !answered_) go_on();
  }

  // Until something is to be waited for: the servers, or more of the file.
  void go_on() {
    while (batches_.empty()) {
      auto record = next_record();
      if (!record.ok()) return refuse(record.error());
      if (!*record) break;
      batches_ = restore_batches(std::move((*record)->rows));
    }
    if (!batches_.empty()) return send_batch();
    if (!arrived_) return exchange_->resume_body();
    if (const Status whole = reader_.finish(); !whole.ok()) return refuse(whole.error());
    if (const Status whole = archive_ ? archive_->finish() : Status(); !whole.ok()) return refuse(whole.error());
    commit();
  }

  Result<std::optional<model::SnapshotReader::Record>> next_record() {
    while (true) {
      MESH_TRY(record, reader_.next());
      if (record || !archive_) return record;
      MESH_TRY(piece, archive_->next());
      if (piece.empty()) return record;
      reader_.feed(piece);
    }
  }

  void send_batch() {
    model::RestoreCommand command = command_of(model::RestoreOp::Rows);
    command.sequence = sent_++;
    command.rows = std::move(batches_.front());
    batches_.pop_front();
    send(std::move(command), [this] { go_on(); });
  }

  void commit() {
    model::RestoreCommand command = command_of(model::RestoreOp::Commit);
    command.sequence = sent_;
    for (const model::SnapshotTable& table : reader_.end().tables) command.hashes.push_back({table.table_id, table.hash});
    send(std::move(command), [this] {
      exchange_->reply({});
      over();
    });
  }

  [[nodiscard]] model::RestoreCommand command_of(model::RestoreOp op) const {
    model::RestoreCommand command;
    command.op = op;
    command.restore_id = id_;
    command.cluster_id = reader_.head().cluster_id;
    return command;
  }

  void send(model::RestoreCommand command, UniqueFunction<void()> then) {
    waits_ = true;
    exchange_->pause_body();
    ServerClient& servers = call_->parts().servers;
    servers.apply(model::make_command(std::move(command)), call_->caller().token, call_->deadline(kRestoreStepTime),
                  [this, alive = callbacks_.watch(), then = std::move(then)](const Result<model::CommandResult>& result) mutable {
                    if (!alive()) return;
                    waits_ = false;
                    if (!result.ok()) return fail(result.error());
                    then();
                  });
  }

  // The file is to blame, and sending it again would not help.
  void refuse(const Error& why) { fail(error(Code::Invalid, "{}", why.message)); }

  void fail(const Error& why) {
    answered_ = true;
    exchange_->reply(error_response(why));
    if (sent_ != 0) abort();
    over();
  }

  // Gives back the servers' memory; without it they do so themselves, later.
  void abort() {
    ServerClient& servers = call_->parts().servers;
    servers.apply(model::make_command(command_of(model::RestoreOp::Abort)), call_->caller().token, call_->deadline(kRestoreStepTime),
                  [](const Result<model::CommandResult>&) {});
  }

  void over() { call_->parts().transfers.remove(*this); }

  static constexpr Duration kRestoreStepTime = seconds(30);

  std::unique_ptr<Call> call_;
  std::unique_ptr<net::HttpExchange> exchange_;
  std::optional<ArchiveReader> archive_;
  model::SnapshotReader reader_;
  std::deque<Bytes> batches_;  // unsent rows of the current record
  Bytes id_;
  std::uint64_t sent_ = 0;
  bool begun_ = false;     // the file
  bool waits_ = false;     // for the servers
  bool arrived_ = false;   // the whole file
  bool answered_ = false;
  net::CallbackScope callbacks_;
};

Status check_begin(const Call& call) {
  MESH_TRY_STATUS(call.check_datacenter());
  if (!call.parts().transfers.full()) return {};
  return error(Code::Overloaded, "too many concurrent snapshot transfers ({}); retry later", Transfers::kTransfersMax);
}

}  // namespace

void handlers::snapshot_save(std::unique_ptr<Call> call) {
  if (const Status ready = check_begin(*call); !ready.ok()) return call->fail(ready.error());
  const auto options = read_options(call->target());
  if (!options.ok()) return call->fail(options.error());
  Transfers& transfers = call->parts().transfers;
  auto transfer = std::make_unique<SaveTransfer>(std::move(call));
  SaveTransfer& started = *transfer;
  transfers.add(std::move(transfer));
  started.start(options->mode);
}

void handlers::snapshot_restore(std::unique_ptr<Call> call) {
  if (const Status ready = check_begin(*call); !ready.ok()) return call->fail(ready.error());
  Transfers& transfers = call->parts().transfers;
  auto transfer = std::make_unique<RestoreTransfer>(std::move(call));
  RestoreTransfer& started = *transfer;
  transfers.add(std::move(transfer));
  started.start();
}

}  // namespace mesh::agent
