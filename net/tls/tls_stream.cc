#include "net/tls/tls_stream.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <cstring>
#include <utility>

#include "base/check.h"
#include "net/loop/callback_scope.h"
#include "net/loop/loop.h"
#include "net/tls/record.h"
#include "net/tls/session.h"

namespace mesh::net {

namespace {

constexpr std::size_t kRecordsPerWrite = 4;
constexpr std::size_t kWriteScratchBytes = kRecordsPerWrite * kRecordBytesMax + kKeyUpdateRecordBytes;
// What one read of the socket can turn into, with a record begun by an earlier one.
constexpr std::size_t kReadScratchBytes = Loop::kReadBufferBytes + kRecordOpenBytes;

// Buffers of the thread, used within one call: two, since what was read is often written elsewhere at once. Each thread
// that has ever moved TLS bytes holds them; streams hold none.
char* read_scratch() {
  thread_local const auto buffer = std::make_unique<char[]>(kReadScratchBytes);
  return buffer.get();
}
char* write_scratch() {
  thread_local const auto buffer = std::make_unique<char[]>(kWriteScratchBytes);
  return buffer.get();
}

// The next bytes leave with the FIN behind them, in one packet. A peer that saw close_notify alone would end its socket
// before ours.
void hold_for_end(int socket) {
  const int on = 1;
  (void)setsockopt(socket, IPPROTO_TCP, TCP_CORK, &on, sizeof on);
}

// Takes bytes from a list of pieces.
class Gather {
 public:
  explicit Gather(std::span<const ByteView> pieces) : pieces_(pieces) {
    for (const ByteView& piece : pieces) left_ += piece.size();
  }
  [[nodiscard]] std::size_t left() const { return left_; }

  // The next `size` bytes: where they lie if in one piece, else copied to `room`.
  ByteView take(std::size_t size, char* room) {
    while (offset_ == pieces_.front().size()) next_piece();
    const bool whole = pieces_.front().size() - offset_ >= size;
    const ByteView result = whole ? pieces_.front().substr(offset_, size) : copy(size, room);
    if (whole) offset_ += size;
    left_ -= size;
    return result;
  }

 private:
  void next_piece() {
    pieces_ = pieces_.subspan(1);
    offset_ = 0;
  }
  ByteView copy(std::size_t size, char* room) {
    std::size_t done = 0;
    while (done < size) {
      if (offset_ == pieces_.front().size()) next_piece();
      const std::size_t count = pieces_.front().copy(room + done, size - done, offset_);
      done += count;
      offset_ += count;
    }
    return {room, size};
  }

  std::span<const ByteView> pieces_;
  std::size_t offset_ = 0;  // in the front piece
  std::size_t left_ = 0;
};

}  // namespace

// The stream itself: heap, so that the observer may destroy the TlsStream that is calling it.
struct TlsStream::Parts final : StreamObserver {
  struct Negotiated {
    std::optional<CertificateInfo> peer;
    Bytes peer_root_key_hash;
    std::string alpn;
    std::string server_name;
  };

  Parts(std::unique_ptr<Stream> socket, TlsSession session, Bytes early, Bytes last_words)
      : below(std::move(socket)),
        writer(session.write),
        reader(session.read),
        backlog(std::move(early)),
        unsent(std::move(last_words)),
        negotiated(new Negotiated{std::move(session.peer), std::move(session.peer_root_key_hash), std::move(session.alpn),
                                  std::move(session.server_name)}),
        dialled(session.dialled),
        bare_end(session.bare_end),
        end_came(session.ended),
        reads_marker(session.end_marker) {
    below->set_observer(this);
    if (!unsent.empty()) schedule_pump();
  }
  ~Parts() override {
    if (!unsent.empty() && !failed) send({});
  }

  void on_data(ByteView data) override { feed(data); }
  void on_end() override;
  void on_writable() override {
    if (observer != nullptr) observer->on_writable();
  }
  void on_sent() override {
    if (marker_queued && below->queued_bytes() == 0) schedule_pump();
    if (observer != nullptr) observer->on_sent();
  }
  void on_write_closed() override {
    if (observer != nullptr) observer->on_write_closed();
  }
  void on_failed(const Error& error) override;

  [[nodiscard]] const Negotiated& handshake() const {
    CHECK(negotiated != nullptr, "asked for after forget_handshake()");
    return *negotiated;
  }

  // Reading.
  void resume();
  void pause();
  void schedule_pump();
  void pump();
  void feed(ByteView input);
  std::size_t open_partial(ByteView& input, char* out);
  std::size_t open_all(ByteView& input, char* out);
  bool take(const RecordReader::Step& step);
  void keep(ByteView rest, std::size_t whole);
  void deliver_end();
  void fail(Error failure, std::optional<Alert> alert);

  // Writing.
  bool write(std::span<const ByteView> pieces);
  bool send(ByteView records);
  void write_alert(std::uint8_t level, Alert alert);
  void shut_down();
  void write_marker(ByteView next = {});
  [[nodiscard]] bool writable() const { return !failed && !write_ended && !below->failed(); }

  std::unique_ptr<Stream> below;
  StreamObserver* observer = nullptr;
  RecordWriter writer;
  RecordReader reader;
  Bytes backlog;  // encrypted: before reading begins what came with the handshake, else the front of a record
  Bytes unsent;   // of the handshake
  std::unique_ptr<const Negotiated> negotiated;  // null: forgotten
  CallbackScope callbacks;
  const bool dialled;
  bool pump_scheduled = false;
  bool reading = false;
  bool started = false;     // the handshake's rest has been read
  bool bare_end;            // an end without it counts
  bool end_came = false;    // close_notify or the end marker
  bool end_told = false;
  bool reader_failed = false;
  bool write_ended = false;
  bool failed = false;
  bool reads_marker;
  bool writes_marker = false;  // not after a handover, which ends the connection's reuse
  bool marker_came = false;
  bool marker_queued = false;  // on_write_closed() is still due
};

// ---- reading ----

void TlsStream::Parts::resume() {
  if (reading || failed || end_told) return;
  reading = true;
  if (started && !end_came) return below->resume_reading();
  schedule_pump();
}

// What waits here already is delivered by the loop's next turn, never from inside a call.
void TlsStream::Parts::schedule_pump() {
  if (std::exchange(pump_scheduled, true)) return;
  below->loop().defer(callbacks.bind([this] { pump(); }));
}

void TlsStream::Parts::pause() {
  if (!reading) return;
  reading = false;
  below->pause_reading();
}

void TlsStream::Parts::pump() {
  pump_scheduled = false;
  callbacks.cancel();  // an idle stream keeps no token
  if (failed) return;
  if (!unsent.empty()) send({});
  if (writer.exhausted()) return fail(error(Code::Overloaded, "too many records under one key"), std::nullopt);
  if (marker_queued) below->flush_batch();  // this iteration's other writes are in the batch by now
  if (marker_queued && below->queued_bytes() == 0) {
    marker_queued = false;
    if (reading && (end_came || !started)) schedule_pump();
    return on_write_closed();
  }
  if (!reading) return;
  if (end_came) return deliver_end();
  if (!std::exchange(started, true)) {
    const CallbackScope::StackWatch alive(callbacks);
    const Bytes early = std::exchange(backlog, {});
    feed(early);
    if (!alive()) return;
  }
  if (reading && started && !failed && !end_came) below->resume_reading();
}

// All whole records of `input` become one on_data; the front of an unfinished one is kept.
void TlsStream::Parts::feed(ByteView input) {
  if (failed || end_came) return;
  char* out = read_scratch();
  std::size_t plain = open_partial(input, out);
  plain += open_all(input, out + plain);
  if (marker_came) backlog.assign(input);  // read after end_stream()
  const CallbackScope::StackWatch alive(callbacks);
  if (plain != 0) observer->on_data(ByteView(out, plain));
  if (!alive()) return;
  if (failed) return;  // the observer has reset the stream
  if (reader_failed) return fail(reader.failure(), reader.alert());
  if (end_came) {
    below->pause_reading();
    if (reading) deliver_end();
  }
}

// Completes the record that an earlier read began. Returns plain bytes.
std::size_t TlsStream::Parts::open_partial(ByteView& input, char* out) {
  std::size_t plain = 0;
  while (!backlog.empty() && !reader_failed && !end_came) {
    const RecordReader::Step step = reader.next(backlog, out);
    if (take(step)) {
      plain = step.plain;
      CHECK(step.used == backlog.size(), "a kept record holds {} bytes, not {}", backlog.size(), step.used);
      free_bytes(backlog);
      break;
    }
    if (reader_failed || end_came || input.empty()) break;
    const std::size_t missing = std::min(step.whole - backlog.size(), input.size());
    backlog.reserve(step.whole);
    backlog.append(input.substr(0, missing));
    input.remove_prefix(missing);
  }
  return plain;
}

std::size_t TlsStream::Parts::open_all(ByteView& input, char* out) {
  std::size_t plain = 0;
  while (!input.empty() && !reader_failed && !end_came) {
    const RecordReader::Step step = reader.next(input, out + plain);
    if (!take(step)) {
      if (step.what == RecordReader::What::More) keep(input, step.whole);
      break;
    }
    plain += step.plain;
    input.remove_prefix(step.used);
  }
  return plain;
}

// True: the record was used up and more may follow.
bool TlsStream::Parts::take(const RecordReader::Step& step) {
  using What = RecordReader::What;
  if (step.update_requested) writer.request_update();
  reader_failed = step.what == What::Failed;
  marker_came = reads_marker && step.empty_data;
  end_came = marker_came || step.what == What::End;
  if (step.what == What::End) writes_marker = false;
  return step.what == What::Data || step.what == What::Nothing;
}

void TlsStream::Parts::keep(ByteView rest, std::size_t whole) {
  backlog.reserve(whole);
  backlog.append(rest);
}

void TlsStream::Parts::deliver_end() {
  if (!writes_marker) free_bytes(backlog);
  reading = false;
  end_told = true;
  if (write_ended && !writes_marker) below->shutdown_write();
  observer->on_end();
}

void TlsStream::Parts::on_end() {
  if (failed || end_came) return;
  end_came = bare_end && backlog.empty();
  if (end_came) return reading ? deliver_end() : void();
  fail(error(Code::Unavailable, "the connection to {} ended without close_notify: truncated", below->remote().to_string()),
       std::nullopt);
}

void TlsStream::Parts::on_failed(const Error& error) {
  if (std::exchange(failed, true)) return;
  reading = false;
  if (observer != nullptr) observer->on_failed(error);
}

void TlsStream::Parts::fail(Error failure, std::optional<Alert> alert) {
  if (alert && writable()) {
    write_alert(kAlertFatal, *alert);
    below->shutdown_write();
  }
  failed = true;
  reading = false;
  below->pause_reading();
  if (observer != nullptr) observer->on_failed(failure);
}

// ---- writing ----

bool TlsStream::Parts::write(std::span<const ByteView> pieces) {
  if (!writable()) return true;
  if (writer.exhausted()) return schedule_pump(), true;
  Gather gather(pieces);
  bool go_on = !below->above_high_mark();
  while (gather.left() != 0) {
    char* const out = write_scratch();
    std::size_t size = 0;
    while (gather.left() != 0 && size + kKeyUpdateRecordBytes + kRecordBytesMax <= kWriteScratchBytes) {
      size += writer.update_key_if_due(out + size);
      const std::size_t plain_size = std::min(gather.left(), writer.plain_bytes_max());
      const ByteView plain = gather.take(plain_size, out + size + writer.prefix_bytes());
      size += writer.write(RecordType::Data, plain, out + size);
    }
    go_on = send(ByteView(out, size));
  }
  return go_on;
}

bool TlsStream::Parts::send(ByteView records) {
  const Bytes first = std::exchange(unsent, {});
  const ByteView pieces[] = {first, records};
  return below->write(pieces);
}

void TlsStream::Parts::write_alert(std::uint8_t level, Alert alert) {
  char record[kRecordOverheadBytes + 2];
  send(ByteView(record, writer.write_alert(level, alert, record)));
}

void TlsStream::Parts::write_marker(ByteView next) {
  char* const records = write_scratch();
  std::size_t size = writer.update_key_if_due(records);
  size += writer.write(RecordType::Data, "", records + size);
  if (!next.empty()) {
    size += writer.update_key_if_due(records + size);
    size += writer.write(RecordType::Data, next, records + size);
  }
  send(ByteView(records, size));
  write_ended = marker_queued = true;
  schedule_pump();
}

void TlsStream::Parts::shut_down() {
  if (!writable()) return;
  if (writes_marker) return write_marker();
  const bool socket_ends = !dialled || end_came;
  if (socket_ends) hold_for_end(below->descriptor());
  write_alert(kAlertWarning, Alert::CloseNotify);
  write_ended = true;
  if (socket_ends) below->shutdown_write();
}

// ---- the interface ----

TlsStream::TlsStream(std::unique_ptr<Stream> below, TlsSession session, Bytes early, Bytes unsent)
    : parts_(std::make_unique<Parts>(std::move(below), std::move(session), std::move(early), std::move(unsent))) {}
TlsStream::~TlsStream() = default;

const CertificateInfo* TlsStream::peer() const { return parts_->handshake().peer ? &*parts_->handshake().peer : nullptr; }
const Bytes& TlsStream::peer_root_key_hash() const { return parts_->handshake().peer_root_key_hash; }
const std::string& TlsStream::alpn() const { return parts_->handshake().alpn; }
const std::string& TlsStream::server_name() const { return parts_->handshake().server_name; }
void TlsStream::forget_handshake() { parts_->negotiated.reset(); }
TlsVersion TlsStream::version() const { return parts_->writer.version(); }
void TlsStream::require_close_notify() { parts_->bare_end = false; }

void TlsStream::begin_stream() {
  parts_->reads_marker = true;
  parts_->writes_marker = !parts_->end_came;
}

bool TlsStream::shutdown_write_and_send(ByteView next) {
  if (!parts_->writable() || !parts_->writes_marker) return false;
  parts_->write_marker(next);
  return true;
}

bool TlsStream::end_stream() {
  Parts& p = *parts_;
  p.below->flush_batch();
  if (!p.writes_marker || !p.write_ended || !p.end_told || !p.marker_came || failed() || queued_bytes() != 0) return false;
  p.reads_marker = p.writes_marker = p.marker_came = p.marker_queued = false;
  p.end_came = p.end_told = p.write_ended = false;
  p.started = p.backlog.empty();
  return true;
}

void TlsStream::set_observer(StreamObserver* observer) { parts_->observer = observer; }
void TlsStream::set_options(const StreamOptions& options) { parts_->below->set_options(options); }
void TlsStream::resume_reading() { parts_->resume(); }
void TlsStream::pause_reading() { parts_->pause(); }
bool TlsStream::reading() const { return parts_->reading; }

bool TlsStream::write(std::span<const ByteView> pieces) { return parts_->write(pieces); }
// Encryption is a copy, so owned and shared bytes gain nothing.
bool TlsStream::write_owned(Bytes data) { return write(data); }

void TlsStream::shutdown_write() { parts_->shut_down(); }
void TlsStream::reset() {
  parts_->failed = true;
  parts_->reading = false;
  parts_->below->reset();
}

std::size_t TlsStream::queued_bytes() const { return parts_->below->queued_bytes() + parts_->unsent.size(); }
bool TlsStream::above_high_mark() const { return parts_->below->above_high_mark(); }
bool TlsStream::failed() const { return parts_->failed || parts_->below->failed(); }
bool TlsStream::reset_by_peer() const { return parts_->below->reset_by_peer(); }
bool TlsStream::host_lost() const { return parts_->below->host_lost(); }
bool TlsStream::at_record_limit() const { return parts_->writer.at_record_limit() || parts_->reader.at_record_limit(); }
HandedStream TlsStream::hand_over() {
  if (parts_->failed) return {};
  if (!parts_->unsent.empty()) parts_->send({});
  HandedStream handed = parts_->below->hand_over();
  parts_->failed = true;
  parts_->reading = false;
  handed.state.tls = HandedTls{parts_->writer.key(), parts_->reader.key(), parts_->backlog, parts_->end_came && !parts_->end_told, parts_->bare_end,
                               parts_->reads_marker};
  handed.state.write_ended |= parts_->write_ended;  // the next process does not wait for the peer's end
  return handed;
}
const Endpoint& TlsStream::local() const { return parts_->below->local(); }
const Endpoint& TlsStream::remote() const { return parts_->below->remote(); }
Loop& TlsStream::loop() const { return parts_->below->loop(); }
int TlsStream::descriptor() const { return parts_->below->descriptor(); }

}  // namespace mesh::net
