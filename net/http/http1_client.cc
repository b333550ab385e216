// A connection on which we ask by HTTP/1.1 (RFC 9112): one request at a time.
//
// It is free again once request and answer are complete and the server keeps it open. What comes on a free connection, a byte or
// its end, closes it. After an upgrade it carries the other protocol, unless somebody takes it, and ends with that.
#include "base/prefetch.h"
#include "net/http/headers.h"
#include "net/http/http1_stream.h"
#include "net/http1/parser.h"
#include "net/http1/writer.h"
#include "net/loop/loop.h"
#include "net/loop/send_batch.h"
#include "net/loop/timer.h"
#include "net/socket/tcp_limits.h"

namespace mesh::net {

namespace {

constexpr Duration kFlushPollMax = milliseconds(250);

// The handler has crashed, or the server has not read the request.
bool may_precede_close(int status) { return status == 500 || status == 408 || status == 413 || status == 414 || status == 431; }

struct ClientCore final : Http1Core {
  ClientCore(std::unique_ptr<ByteStream> over, const Http1ClientOptions& with, HttpClientObserver& to)
      : Http1Core(std::move(over)), options(with), observer(&to), parser({.headers_bytes_max = with.headers_bytes_max, .headers_count_max = with.headers_count_max}) {
    parser.set_lenient(with.lenient);
  }

  std::unique_ptr<HttpStream> request(const HttpRequest& asked, bool ends, HttpStreamObserver& to);
  std::optional<HttpConnection> take_upgraded() override;
  void answer(const HttpResponse&, bool) override { CHECK(false, "an answer where we ask"); }
  bool send(ByteView data) override;
  void end(const HttpHeaders& trailers) override;
  void consume(std::size_t bytes) override;
  bool half_close() override;
  void set_options(const StreamOptions& with) override;
  void abandoned() override;

  void on_data(ByteView data) override;
  void on_end() override;
  void on_writable() override;
  void on_write_closed() override;
  void on_failed(const Error& why) override;
  bool step(ByteView& input);
  void upgrade_accepted(ByteView rest);
  void head_arrived();
  void body_arrived();
  void answer_complete();
  void maybe_free();
  bool close_may_lose_upload();
  void await_flush();
  void broken(Error why);
  void finish(Status why);
  void tell_closed(Status why);

  const Http1ClientOptions options;
  HttpClientObserver* observer;        // null: over, or the session is gone
  Http1ResponseParser parser;
  std::uint64_t complete = 0;      // requests so far
  bool busy = false;               // a request is not complete in both directions
  bool chunked = false;
  bool request_ended = false;
  bool head_seen = false;   // of the answer itself
  bool answered = false;    // a byte of the answer has come
  bool answer_ended = false;
  bool idempotent = false;
  bool reusable = true;
  bool peer_ended = false;
  std::unique_ptr<StreamOptions> unshared;  // set while the stream has a request's share
  Duration flush_poll{};
  MonoTime linger_deadline = kNever;
  std::optional<Timer> flush_timer;
  bool upgrading = false;                // asked for another protocol
  std::optional<HttpResponse> accepted;  // it
  bool upgraded = false;                 // it is spoken here
  Bytes early;                           // of that protocol
  std::vector<std::string> dropped;      // what Connection of the answer names
};

// ---- user ----

std::unique_ptr<HttpStream> ClientCore::request(const HttpRequest& asked, bool ends, HttpStreamObserver& to) {
  CHECK(stream != nullptr && !busy, "a request on a connection that is not free");
  busy = true;
  flush_poll = {};
  request_ended = head_seen = answered = answer_ended = false;
  idempotent = is_idempotent(asked.method);
  parser.expect_no_body(asked.method == HttpMethod::Head);
  Http1Framing framing;
  framing.content_length = content_length_of(asked.headers);
  if (ends && !framing.content_length && expects_content(asked.method)) framing.content_length = 0;
  left = framing.content_length.value_or(0);
  chunked = !ends && !framing.content_length;
  framing.chunked = chunked;
  if (!options.keep_alive && asked.upgrade.empty()) framing.connection = Http1Framing::Connection::Close;
  framing.upgrade = asked.upgrade;
  framing.te = asked.headers.get("te").has_value();
  upgrading = !asked.upgrade.empty();
  auto made = make_handle();
  user = &to;
  held_head = write_request_head(asked, asked.headers.get("host").value_or(""), framing);
  stream->resume_reading();
  if (ends) end({});
  else flush_head_later();
  return made;
}

bool ClientCore::send(ByteView data) {
  if (stream == nullptr || data.empty()) return true;
  if (upgraded) return stream->write(data);
  CHECK(busy && !request_ended, "a body outside its request");
  return write_body(data, chunked);
}

void ClientCore::end(const HttpHeaders& trailers) {
  if (stream == nullptr || request_ended) return;
  if (upgraded) {
    request_ended = true;
    return stream->shutdown_write();
  }
  if (!chunked && left != 0) {
    loop.defer([this, keep = LocalPtr(this)] { broken(error(Code::Corrupt, "the request body is shorter than its Content-Length")); });
    return;
  }
  request_ended = true;
  if (chunked) held_head += write_last_chunk(trailers);
  flush_head();
  maybe_free();
}

bool ClientCore::half_close() {
  if (stream == nullptr || !request_ended || upgrading) return false;
  reusable = false;
  stream->shutdown_write();
  return true;
}

void ClientCore::set_options(const StreamOptions& with) {
  if (stream == nullptr || unshared) return;
  unshared = std::make_unique<StreamOptions>(with);
  unshared->share = nullptr;
  stream->set_options(with);
}

// ---- the answer ----

void ClientCore::on_data(ByteView data) {
  prefetch(this, sizeof *this);
  __builtin_prefetch(user);
  const auto keep = LocalPtr(this);
  if (!busy) return finish(error(Code::Corrupt, "the server sent data without a request"));
  if (upgraded) return deliver_upgraded(data, options.window_bytes);
  answered = true;
  const std::uint64_t before = complete;
  while (busy && !answer_ended && complete == before && step(data)) {
  }
  if (stream == nullptr || data.empty()) return;
  // It belongs to no request, and must not be taken for the answer to the next one.
  reusable = false;
  if (!busy || complete != before) broken(error(Code::Corrupt, "the server sent extra data after its response"));
}

// False: the input is used up.
bool ClientCore::step(ByteView& input) {
  const auto advance = parser.advance(input);
  input.remove_prefix(advance.consumed);
  switch (advance.step) {
    case Http1Parser::Step::NeedMore: return false;
    case Http1Parser::Step::Head:
      if (input.empty() && parser.has_body()) acknowledge_head();
      head_arrived();
      return true;
    case Http1Parser::Step::Body: body_arrived(); return true;
    case Http1Parser::Step::End:
      if (accepted) {
        upgrade_accepted(std::exchange(input, {}));
        return false;
      }
      if (head_seen) answer_complete();
      else parser.start_next();  // an informational answer, RFC 9110 section 15.2
      return true;
    case Http1Parser::Step::Failed: broken(error(Code::Corrupt, "the response is not valid HTTP/1.1: {}", parser.failure().reason)); return false;
  }
  return false;
}

void ClientCore::head_arrived() {
  HttpResponse head = parser.take_head();
  if (head.status == 101 && !upgrading) return broken(error(Code::Corrupt, "the server switched protocols without an upgrade request"));
  const std::string_view upgrade = head.headers.get("upgrade").value_or("");
  if (head.status >= 200 && observer != nullptr) observer->on_response(head.headers);
  dropped = drop_connection_headers(head.headers);
  if (head.status < 200 || head.status == 204) head.headers.remove("content-length");  // RFC 9110 section 8.6
  head_seen = head.status >= 200;
  if (head.status >= 400 && !options.reuse_after_error && may_precede_close(head.status)) reusable = false;
  if (head.status == 101) {
    if (!upgrade.empty()) head.headers.add("Upgrade", upgrade);
    accepted = std::move(head);
    return;
  }
  if (user != nullptr) user->on_answer(std::move(head), head_seen && !parser.has_body());
}

void ClientCore::body_arrived() {
  deliver(parser.pieces());
  if (stream != nullptr && held > options.window_bytes) stream->pause_reading();
}

void ClientCore::consume(std::size_t bytes) {
  held -= std::min(bytes, held);
  if (stream != nullptr && busy && held <= options.window_bytes) stream->resume_reading();
}

void ClientCore::answer_complete() {
  answer_ended = true;
  if (!request_ended) {
    reusable = reusable && options.reuse_after_early_response;
    stream->resume_reading();  // to notice if the server closes
  }
  HttpHeaders trailers = parser.take_trailers();
  drop_from_trailers(trailers, dropped);
  if (user != nullptr) user->on_end(std::move(trailers));
  maybe_free();
}

void ClientCore::maybe_free() {
  if (stream == nullptr || !busy || !request_ended || !answer_ended) return;
  let_go();
  // The next request must find this connection free, or it opens another one, which lacks the client's login.
  if (options.reuse_after_early_response && stream->queued_bytes() != 0 && loop.send_batch() != nullptr) loop.send_batch()->flush();
  if (stream->queued_bytes() != 0 || close_may_lose_upload()) return await_flush();
  busy = false;
  ++complete;
  if (!reusable || !options.keep_alive || !parser.keep_alive() || stream->at_record_limit()) return finish({});
  if (unshared) stream->set_options(*std::exchange(unshared, nullptr));
  parser.start_next();
  stream->resume_reading();
  if (observer != nullptr) observer->on_free();
}

// If close_notify reaches a closed socket, the kernel resets the connection and drops its undelivered bytes.
bool ClientCore::close_may_lose_upload() {
  if (!options.await_close_notify || parser.keep_alive() || peer_ended) return false;
  linger_deadline = std::min(linger_deadline, loop.now() + kWriteStallMax);
  stream->resume_reading();
  return loop.now() < linger_deadline && !is_delivered(stream->descriptor());
}

// The end of the body is still queued, and closing the connection would lose it. Batched output leaves without an event.
void ClientCore::await_flush() {
  if (!flush_timer) flush_timer.emplace(loop, [this] { LocalPtr(this)->maybe_free(); });
  flush_poll = std::min<Duration>(2 * flush_poll + milliseconds(1), kFlushPollMax);
  flush_timer->start_after(flush_poll);
}

// ---- another protocol ----

void ClientCore::upgrade_accepted(ByteView rest) {
  early.assign(rest);
  stream->pause_reading();
  if (user != nullptr) user->on_answer(std::move(*std::exchange(accepted, std::nullopt)), false);
  if (stream == nullptr) return;  // taken, or given up
  upgraded = true;
  request_ended = false;
  stream->resume_reading();
  if (!early.empty()) deliver_upgraded(std::exchange(early, {}), options.window_bytes);
}

// The connection goes with the second half.
void ClientCore::on_write_closed() {
  if (upgraded && answer_ended) finish({});
}

std::optional<HttpConnection> ClientCore::take_upgraded() {
  if (stream == nullptr || !upgrading || head_seen || upgraded) return std::nullopt;
  flush_head();
  HttpConnection taken{std::move(stream), std::exchange(early, {}), false};
  busy = false;
  let_go();
  tell_closed({});
  return taken;
}

// ---- the end ----

void ClientCore::abandoned() {
  if (request_ended && answer_ended) return;  // the connection is about to be free, or closes once its output is sent
  if (upgraded && answer_ended) return finish({});
  if (stream != nullptr) finish(error(Code::Cancelled, "the request was cancelled"));
}

void ClientCore::on_end() {
  const auto keep = LocalPtr(this);
  peer_ended = true;
  if (!busy) return finish({});
  if (upgraded) {
    answer_ended = true;
    if (user != nullptr) user->on_end({});
    if (stream != nullptr && request_ended && stream->queued_bytes() == 0) finish({});
    return;
  }
  if (head_seen && !answer_ended && parser.until_close()) {
    parser.finish();
    return answer_complete();
  }
  // A server that announced the close may still be reading. If it is not, the next write fails.
  if (answer_ended && !parser.keep_alive()) return;
  broken(error(Code::Unavailable, "{} closed the connection before its response was complete", stream->remote().to_string()));
}

void ClientCore::on_writable() {
  const auto keep = LocalPtr(this);
  if (user != nullptr) user->on_writable();
}

void ClientCore::on_failed(const Error& why) {
  const auto keep = LocalPtr(this);
  if (!busy) return finish({});
  broken(why);
}

// RFC 9112 section 9.3.1: a server may close a kept connection at any time; what it has not begun to answer may be sent again.
void ClientCore::broken(Error why) {
  if (stream == nullptr) return;
  HttpStreamObserver* const to = std::exchange(user, nullptr);
  const bool again = complete != 0 && !answered && idempotent;
  let_go();
  finish(why);
  if (to != nullptr) to->on_reset({std::move(why), again ? HttpReset::Again::Here : HttpReset::Again::No});
}

void ClientCore::finish(Status why) {
  if (stream == nullptr) return;
  const auto keep = LocalPtr(this);
  busy = false;
  let_go();
  if (flush_timer) flush_timer->stop();
  if (!why.ok()) stream->reset();
  stream.reset();
  tell_closed(std::move(why));
}

void ClientCore::tell_closed(Status why) {
  if (observer == nullptr) return;
  loop.defer([this, keep = LocalPtr(this), why = std::move(why)] {
    if (HttpClientObserver* const to = std::exchange(observer, nullptr)) to->on_closed(why);
  });
}

class Session final : public HttpClientSession {
 public:
  explicit Session(LocalPtr<ClientCore> core) : core_(std::move(core)) {}
  ~Session() override {
    core_->observer = nullptr;
    const bool is_lingering = core_->linger_deadline != kNever;
    core_->finish(core_->busy && !is_lingering ? Status(error(Code::Cancelled, "the connection was aborted")) : Status());
  }
  std::unique_ptr<HttpStream> request(HttpRequest&& head, bool ends, HttpStreamObserver& observer) override {
    auto stream = core_->request(head, ends, observer);
    recycle_string(head.target);
    return stream;
  }
  [[nodiscard]] bool free() const override { return core_->stream != nullptr && !core_->busy; }
  [[nodiscard]] std::size_t streams() const override { return core_->busy ? 1 : 0; }
  void close(Error why) override {
    core_->loop.defer([core = core_, why = std::move(why)] { core->broken(why); });
  }

 private:
  LocalPtr<ClientCore> core_;
};

}  // namespace

std::unique_ptr<HttpClientSession> ask_by_http1(std::unique_ptr<ByteStream> stream, const Http1ClientOptions& options, HttpClientObserver& observer) {
  auto core = make_local<ClientCore>(std::move(stream), options, observer);
  core->stream->set_observer(core.get());
  core->stream->resume_reading();
  return std::make_unique<Session>(std::move(core));
}

}  // namespace mesh::net
