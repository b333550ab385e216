// A connection on which a client asks by HTTP/1.1 (RFC 9112). One request after the other; what the client sends meanwhile waits
// in a bounded buffer, so answers are in order.
//
// States of the request: Waiting (no byte of it yet) -> Head -> Body -> Received; then, once the answer is complete, too, Waiting
// again. From anywhere: Lingering (the last answer is sent, input is thrown away until the client has ended) -> Over. Received ->
// Upgraded (another protocol is spoken) -> Lingering, unless somebody takes the connection.
#include <poll.h>

#include <algorithm>
#include <limits>

#include "base/prefetch.h"
#include "net/http/headers.h"
#include "net/http/http1_stream.h"
#include "net/http1/parser.h"
#include "net/http1/writer.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"

namespace mesh::net {

namespace {

constexpr std::size_t kPipelinedBytesMax = 64 * 1024;
constexpr std::size_t kOwnedBodyBytes = 64 * 1024;      // from here a body is kept instead of copied
constexpr int kRequestsPerTurn = 64;                    // of one connection, then others have their turn
// A client that half-closes after its request gets a quick response without the server noticing.
constexpr Duration kHalfCloseInterval = milliseconds(700);
constexpr Duration kPipelinedSilenceMax = seconds(10);

struct ServerCore final : Http1Core {
  enum class State : std::uint8_t { Waiting, Head, Body, Received, Upgraded, Lingering, Over };

  ServerCore(std::unique_ptr<ByteStream> over, const Http1ServerOptions& with, HttpServerObserver& to);
  void start(Bytes early);

  void on_data(ByteView data) override;
  void on_end() override;
  void on_writable() override;
  void on_failed(const Error& why) override;

  // Reading.
  [[nodiscard]] bool may_read() const {
    if (state == State::Waiting) return !(holding && !peer_ended) && !stream->above_high_mark();
    return state <= State::Body && held <= options.window_bytes;
  }
  void take(ByteView input);
  bool step(ByteView& input);
  void head_arrived();
  void request_complete();
  void take_backlog();
  void wake();
  void consume(std::size_t bytes) override;

  // Answering.
  void answer(const HttpResponse& said, bool ends) override;
  bool send(ByteView data) override;
  bool send_owned(Bytes&& data) override;
  [[nodiscard]] std::string_view date() const { return options.origin_server ? current_http_date() : std::string_view(); }
  void end(const HttpHeaders& trailers) override;
  void answer_complete();
  void next_request();
  void upgrade_connection(const HttpResponse& said);
  std::optional<HttpConnection> take_upgraded() override { return state == State::Upgraded && !parser.within_chunk() ? std::optional(take_connection()) : std::nullopt; }
  HttpConnection take_connection();
  void begin_upgraded();
  void upgraded_end();
  void refuse(int status, std::string_view why);
  void fail_upload() override;
  void abandoned() override;

  void enter(State next);
  void timed_out();
  void check_half_closed();
  void ended_early();
  void linger();
  void shut_down(MonoTime deadline);
  void break_stream(const Error& why);
  void finish(Status why);

  const Http1ServerOptions options;
  HttpServerObserver* observer;        // null: over, or the session is gone
  Http1RequestParser parser;
  Timer timer;
  MonoTime drain_deadline = kNever;
  MonoTime discard_deadline = kNever;  // set once the rest of the request has no reader
  Duration silence{};                  // since a half-closed client was last sent anything
  Bytes backlog;                       // input that waits for the answer in progress, or for its reader
  std::uint64_t written = 0;           // bytes of answers
  std::uint64_t written_before = 0;    // at the last look at a client that has ended its half
  State state = State::Waiting;
  enum class Framing : std::uint8_t { None, Length, Chunked, UntilClose } framing = Framing::None;
  bool http10 = false;
  bool head_request = false;
  bool answer_begun = false;
  bool answer_ended = false;
  bool keep_alive = true;
  bool reports_end = true;        // false for an upgrade without a body
  bool ends_with_answer = false;  // the connection is half-closed as soon as the response is complete
  bool peer_ended = false;
  bool taking = false;
  bool stalled = false;  // the parser could go on without more input
  bool holding = false;  // no further request begins
  std::string upgrade;    // that the request in progress asks for
  std::vector<std::string> dropped;  // what its Connection names
};

ServerCore::ServerCore(std::unique_ptr<ByteStream> over, const Http1ServerOptions& with, HttpServerObserver& to)
    : Http1Core(std::move(over)),
      options(with),
      observer(&to),
      parser({with.first_line_bytes_max, with.headers_bytes_max, with.headers_count_max},
             with.origin_server ? Http1RequestParser::Methods::Own : Http1RequestParser::Methods::All),
      timer(loop, [this] { timed_out(); }) {}

void ServerCore::start(Bytes early) {
  stream->set_observer(this);
  backlog = std::move(early);
  enter(State::Waiting);
  if (backlog.empty()) return stream->resume_reading();
  loop.defer([this, keep = LocalPtr(this)] {
    if (state < State::Lingering) take_backlog();
  });
}

// ---- reading ----

void ServerCore::on_data(ByteView data) {
  prefetch(this, sizeof *this);
  const auto keep = LocalPtr(this);
  if (state == State::Lingering) return;
  if (may_read() && backlog.empty()) return take(data);
  if (state == State::Upgraded && backlog.empty()) return deliver_upgraded(data, options.window_bytes);
  backlog.append(data);
  if (backlog.size() > kPipelinedBytesMax) stream->pause_reading();
}

void ServerCore::take(ByteView input) {
  taking = true;
  for (int requests = kRequestsPerTurn; requests > 0 && may_read() && step(input);)
    if (state == State::Waiting) --requests;
  taking = false;
  if (state >= State::Lingering) return;
  if (!input.empty() || !backlog.empty()) backlog.assign(input);
  stalled = state == State::Body && !may_read();
  if (backlog.size() > kPipelinedBytesMax) stream->pause_reading();
  if (!backlog.empty() && may_read()) return wake();
  if (peer_ended && backlog.empty() && may_read()) ended_early();
}

// False: nothing more can be done with the input that is there.
bool ServerCore::step(ByteView& input) {
  const Http1Parser::Advance advance = parser.advance(input);
  if (state == State::Waiting && !parser.untouched() && advance.step != Http1Parser::Step::Head) enter(State::Head);
  const ByteView offered = input;
  input.remove_prefix(advance.consumed);
  switch (advance.step) {
    case Http1Parser::Step::NeedMore: return false;
    case Http1Parser::Step::Head:
      if (input.empty() && parser.has_body()) acknowledge_head();
      head_arrived();
      break;
    case Http1Parser::Step::Body: deliver(parser.pieces()); break;
    case Http1Parser::Step::End: request_complete(); break;
    case Http1Parser::Step::Failed:
      if (observer != nullptr) observer->on_malformed(offered);
      refuse(parser.failure().status, parser.failure().reason);
      break;
  }
  return true;
}

void ServerCore::head_arrived() {
  HttpRequest request = parser.take_head();
  http10 = request.version_minor == 0;
  head_request = request.method == HttpMethod::Head;
  keep_alive = parser.keep_alive() && drain_deadline == kNever;
  answer_begun = answer_ended = false;
  const bool ends = !parser.has_body();
  if (!options.origin_server) {
    if (!use_absolute_target(request)) return refuse(400, "malformed request target");
    if (!http10 && request.headers.has_token("connection", "upgrade")) request.upgrade = request.headers.get("upgrade").value_or("");
    upgrade = request.upgrade;
    reports_end = upgrade.empty() || !ends;
    dropped = drop_connection_headers(request.headers);
  }
  enter(State::Body);
  if (observer == nullptr) return;
  observer->on_request(make_handle(), std::move(request), ends);
}

void ServerCore::request_complete() {
  HttpHeaders trailers = parser.take_trailers();
  drop_from_trailers(trailers, dropped);
  enter(State::Received);
  if (user != nullptr && reports_end) user->on_end(std::move(trailers));
  if (state == State::Received && answer_ended) next_request();
}

void ServerCore::consume(std::size_t bytes) {
  held -= std::min(bytes, held);
  if (state == State::Upgraded && held <= options.window_bytes && !peer_ended) return stream->resume_reading();
  wake();
}

void ServerCore::take_backlog() {
  if (taking || !may_read()) return;
  const Bytes input = std::exchange(backlog, {});
  take(input);
  if (state < State::Lingering && !peer_ended && backlog.size() <= kPipelinedBytesMax) stream->resume_reading();
}

// Goes on with what could not be taken: in another turn of the loop, so that one connection's queue does not hold up the others.
void ServerCore::wake() {
  if (taking || state >= State::Lingering || !may_read() || (backlog.empty() && !stalled && stream->reading())) return;
  loop.post([this, keep = LocalPtr(this)] {
    if (state < State::Lingering) take_backlog();
  });
}

// ---- answering ----

void ServerCore::answer(const HttpResponse& said, bool ends) {
  prefetch(this, sizeof *this);
  __builtin_prefetch(stream.get());
  if (state >= State::Lingering) return;
  CHECK(!answer_begun, "a request is answered twice");
  if (said.status == 101) return upgrade_connection(said);
  if (said.status < 200) {
    if (!http10) stream->write(write_response_head(said, {}, {}));
    return;
  }
  answer_begun = true;
  const bool bodiless = head_request || said.status == 204 || said.status == 304;
  const auto length = content_length_of(said.headers);
  Http1Framing written_framing;
  if (said.status != 204) written_framing.content_length = length;
  framing = Framing::None;
  if (!bodiless && length) {
    framing = Framing::Length;
    left = *length;
  } else if (!bodiless && ends) {
    written_framing.content_length = 0;
  } else if (!bodiless) {
    framing = http10 ? Framing::UntilClose : Framing::Chunked;
    left = std::numeric_limits<std::uint64_t>::max();
    written_framing.chunked = !http10;
    if (http10) keep_alive = false;
  }
  const bool early = state != State::Received && !(state == State::Body && !parser.has_body());
  if (said.closes || (early && options.origin_server)) keep_alive = false;
  ends_with_answer = said.closes || framing == Framing::UntilClose;
  using Say = Http1Framing::Connection;
  written_framing.connection = !keep_alive ? Say::Close : http10 ? Say::KeepAlive : Say::Unsaid;
  held_head = write_response_head(said, written_framing, date());
  written += held_head.size();
  if (ends) end({});
  else flush_head_later();
}

bool ServerCore::send(ByteView data) {
  if (state >= State::Lingering || data.empty()) return true;
  CHECK(answer_begun && !answer_ended, "a body outside its answer");
  written += data.size();
  return framing == Framing::None || write_body(data, framing == Framing::Chunked);
}

bool ServerCore::send_owned(Bytes&& data) {
  if (state >= State::Lingering || framing != Framing::Length || data.size() < kOwnedBodyBytes || data.size() > left) return send(data);
  written += data.size();
  left -= data.size();
  flush_head();
  return stream->write_owned(std::move(data));
}

void ServerCore::end(const HttpHeaders& trailers) {
  if (state >= State::Lingering) return;
  CHECK(answer_begun && !answer_ended, "an answer that ends without a beginning, or twice");
  if (framing == Framing::Length && left != 0) return finish(error(Code::Corrupt, "the response body is shorter than its Content-Length"));
  if (framing == Framing::Chunked) held_head += write_last_chunk(trailers);
  flush_head();
  answer_complete();
}

void ServerCore::answer_complete() {
  answer_ended = true;
  if (state == State::Upgraded) return peer_ended ? linger() : stream->shutdown_write();
  if (state == State::Received) return next_request();
  if (!parser.has_body()) return;
  if (options.origin_server) return linger();  // nobody reads the rest of the request
  if (ends_with_answer) stream->shutdown_write();
}

// Both halves are complete: the user's handle may live on, but has nothing to do any more.
void ServerCore::next_request() {
  let_go();
  if (!keep_alive || drain_deadline != kNever) return linger();
  parser.start_next();
  answer_begun = answer_ended = false;
  discard_deadline = kNever;
  enter(State::Waiting);
  if (holding && !peer_ended) return stream->pause_reading();
  if (taking) return;
  if (peer_ended && backlog.empty()) return linger();
  wake();
}

// ---- another protocol ----

void ServerCore::upgrade_connection(const HttpResponse& said) {
  CHECK(!upgrade.empty(), "another protocol is accepted that nobody asked for");
  answer_begun = true;
  framing = Framing::UntilClose;
  left = std::numeric_limits<std::uint64_t>::max();
  HttpResponse accepted{101, said.headers, {}, said.reason};
  const std::string protocol(accepted.headers.get("upgrade").value_or(upgrade));
  accepted.headers.remove("upgrade");
  stream->write(write_response_head(accepted, {.upgrade = protocol}, {}));
  enter(State::Upgraded);
  loop.defer([this, keep = LocalPtr(this)] {
    if (state == State::Upgraded) begin_upgraded();
  });
}

// Nobody has taken the connection until now.
void ServerCore::begin_upgraded() {
  if (!backlog.empty()) deliver_upgraded(std::exchange(backlog, {}), options.window_bytes);
  if (state != State::Upgraded) return;
  if (peer_ended) upgraded_end();
  else if (held <= options.window_bytes) stream->resume_reading();
}

void ServerCore::upgraded_end() {
  if (user != nullptr) user->on_end({});
  if (state == State::Upgraded && answer_ended) linger();
}

HttpConnection ServerCore::take_connection() {
  observer = nullptr;
  enter(State::Over);
  let_go();
  return {std::move(stream), std::exchange(backlog, {}), peer_ended};
}

// The client can still read the response. Its upload stalls, and is reset when the connection closes.
void ServerCore::fail_upload() {
  if (state != State::Body || !answer_ended) return;
  linger();
  stream->pause_reading();
}

// Too early, unless the rest of the request is all that is missing.
void ServerCore::abandoned() {
  if (state >= State::Lingering) return;
  if (!answer_ended) return finish(error(Code::Cancelled, "the request was cancelled"));
  if (state == State::Upgraded) return linger();
  if (state == State::Body) {  // many clients read no response until they have sent everything
    if (!keep_alive) stream->shutdown_write();
    discard_deadline = loop.now() + options.discard_time_max;
    enter(state);
  }
  wake();
}

// By us; who was asked already is told that the request broke.
void ServerCore::refuse(int status, std::string_view why) {
  if (state >= State::Lingering) return;
  const auto keep = LocalPtr(this);
  if (observer != nullptr) observer->on_rejected();
  const Error broken = error(Code::Corrupt, "invalid HTTP/1.1 request: {}", why);
  break_stream(broken);
  if (answer_begun) return answer_ended ? linger() : finish(broken);
  keep_alive = false;
  const HttpResponse response = text_response(status, why);
  stream->write(write_response_head(response, {.content_length = response.body.size(), .connection = Http1Framing::Connection::Close}, date()).append(response.body));
  linger();
}

// ---- time and end ----

void ServerCore::enter(State next) {
  state = next;
  switch (next) {
    case State::Waiting: return timer.start_at(std::min(drain_deadline, loop.now() + options.idle_time_max));
    case State::Head: return timer.start_at(std::min(drain_deadline, loop.now() + options.head_time_max));
    case State::Body: return timer.start_at(std::min(drain_deadline, discard_deadline));
    case State::Received: return timer.start_at(peer_ended && !options.origin_server ? std::min(drain_deadline, loop.now() + kHalfCloseInterval) : drain_deadline);
    case State::Upgraded: return timer.start_at(drain_deadline);
    case State::Lingering: return timer.start_after(options.linger_time_max);
    case State::Over: return timer.stop();
  }
}

void ServerCore::timed_out() {
  const auto keep = LocalPtr(this);
  if (state == State::Lingering) {
    // A client that still takes output is bounded by the stream's own stall limit.
    if (stream->queued_bytes() != 0) return timer.start_after(options.linger_time_max);
    return finish({});
  }
  if (loop.now() >= drain_deadline) return finish(error(Code::Unavailable, "the drain timeout expired"));
  if (state == State::Waiting || state == State::Body) return linger();
  if (state == State::Head) return parser.untouched() ? linger() : refuse(408, "timed out reading the request headers");
  check_half_closed();
}

// The socket is no longer watched, so poll it for a reset, which follows a write or a keepalive probe if the client has left.
void ServerCore::check_half_closed() {
  if (pollfd socket{stream->descriptor(), 0, 0}; ::poll(&socket, 1, 0) > 0) return on_failed(error(Code::Cancelled, "the client has closed the connection"));
  const bool moved = std::exchange(written_before, written) != written || stream->queued_bytes() != 0;
  silence = moved ? Duration{} : silence + kHalfCloseInterval;
  enter(state);
  // The close follows any pipelined requests, but a client that has left must not hold this one for long.
  const bool is_last = backlog.find_first_not_of("\r\n") == Bytes::npos;
  if (!moved && (is_last || silence >= kPipelinedSilenceMax) && user != nullptr) user->on_half_close(silence);
}

// A client that has ended its half may wait for the answer, or be gone: it takes the next bytes to know.
void ServerCore::on_end() {
  const auto keep = LocalPtr(this);
  peer_ended = true;
  written_before = written;
  switch (state) {
    case State::Lingering:
      if (stream->queued_bytes() == 0) finish({});
      return;
    case State::Received:
      if (user != nullptr && backlog.empty()) user->on_client_closed();
      return enter(State::Received);
    case State::Upgraded:
      if (backlog.empty()) upgraded_end();
      return;
    default:
      if (backlog.empty() && !stalled) return ended_early();
      return wake();
  }
}

// All that the client has sent is taken.
void ServerCore::ended_early() {
  // Nothing is left to send, so closing needs neither a shutdown nor a timer.
  if (state == State::Waiting && options.origin_server && stream->queued_bytes() == 0) return finish({});
  if (state == State::Waiting) return linger();
  const Error cut = error(Code::Cancelled, "the client closed the connection before its request was complete");
  break_stream(cut);
  answer_ended ? linger() : finish(cut);
}

void ServerCore::on_writable() {
  const auto keep = LocalPtr(this);
  if (user != nullptr) user->on_writable();
  if (state == State::Waiting) wake();
}

void ServerCore::on_failed(const Error& why) {
  const auto keep = LocalPtr(this);
  // A client that has its response might reset the connection, or close it without close_notify. Deliver
  // the bytes that have arrived, as after an orderly close. The framing shows whether the upload is complete.
  if (state == State::Body && answer_ended && stream->queued_bytes() == 0 && (stalled || !backlog.empty())) {
    keep_alive = false;
    return on_end();
  }
  break_stream(why);
  finish(state == State::Lingering || state == State::Waiting ? Status() : Status(why));
}

void ServerCore::linger() {
  if (state >= State::Lingering) return;
  const auto keep = LocalPtr(this);
  let_go();
  enter(State::Lingering);
  Bytes().swap(backlog);
  stream->set_options({});  // who takes nothing more is let go in the usual time
  stream->shutdown_write();  // first: batched bytes leave with it
  if (peer_ended && stream->queued_bytes() == 0) return timer.start_after({});  // not from inside a user's call
  stream->resume_reading();
}

void ServerCore::shut_down(MonoTime deadline) {
  if (state >= State::Lingering) return;
  drain_deadline = std::min(drain_deadline, deadline);
  keep_alive = false;
  if (state == State::Waiting && backlog.empty()) return linger();
  enter(state);
}

void ServerCore::break_stream(const Error& why) {
  HttpStreamObserver* const to = std::exchange(user, nullptr);
  let_go();
  if (to != nullptr) to->on_reset({why});
}

// The observer hears of it from the loop's next turn: this may be inside of one of the user's calls.
void ServerCore::finish(Status why) {
  if (state == State::Over) return;
  const auto keep = LocalPtr(this);
  enter(State::Over);
  let_go();
  if (!why.ok()) stream->reset();
  stream.reset();
  if (observer == nullptr) return;
  loop.defer([this, keep, why = std::move(why)] {
    if (HttpServerObserver* const to = std::exchange(observer, nullptr)) to->on_closed(why);
  });
}

class Http1ServerSession final : public HttpServerSession {
 public:
  explicit Http1ServerSession(LocalPtr<ServerCore> core) : core_(std::move(core)) {}
  ~Http1ServerSession() override {
    core_->observer = nullptr;
    const bool busy = core_->state != ServerCore::State::Waiting && core_->state < ServerCore::State::Lingering;
    core_->finish(busy ? Status(error(Code::Cancelled, "the connection was aborted")) : Status());
  }
  void shut_down(MonoTime deadline) override { core_->shut_down(deadline); }
  void hold(MonoTime) override {
    core_->holding = true;
    if (core_->state == ServerCore::State::Waiting && !core_->peer_ended) core_->stream->pause_reading();
  }
  std::optional<HttpConnection> release() override {
    if (!releasable()) return std::nullopt;
    return core_->take_connection();
  }
  [[nodiscard]] bool releasable() const override {
    return core_->state == ServerCore::State::Waiting && core_->parser.untouched() && !core_->peer_ended && !core_->taking;
  }
  [[nodiscard]] bool silent() const override { return releasable() && core_->backlog.empty() && core_->stream->queued_bytes() == 0; }
  [[nodiscard]] HttpSessionUsage usage() const override {
    return {core_->handle != nullptr ? 1u : 0u, core_->parser.incomplete_head_bytes(), core_->backlog.size(), 0,
            core_->stream != nullptr ? core_->stream->queued_bytes() : 0};
  }
  void reject(int status, std::string_view message) override { core_->refuse(status, message); }

 private:
  LocalPtr<ServerCore> core_;
};

}  // namespace

std::unique_ptr<HttpServerSession> serve_http1(std::unique_ptr<ByteStream> stream, const Http1ServerOptions& options,
                                               HttpServerObserver& observer, Bytes early) {
  auto core = make_local<ServerCore>(std::move(stream), options, observer);
  core->start(std::move(early));
  return std::make_unique<Http1ServerSession>(std::move(core));
}

}  // namespace mesh::net
