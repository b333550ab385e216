#include "net/http1/connection.h"

#include <fmt/core.h>

#include "base/telemetry/log.h"
#include "net/loop/loop.h"

namespace mesh::net {

namespace {

constexpr std::size_t kOwnedBodyBytes = 64 * 1024;      // from here a body is kept instead of copied
constexpr std::size_t kBodyReserveBytes = 64 * 1024;    // before any of a body has arrived
constexpr std::size_t kSmallAnswerBytes = 64 * 1024;    // the kernel takes it at once from who has read the last one
constexpr std::size_t kRefusalsKept = 128;              // refused connections that may wait until their client has read why
constexpr std::size_t kGzipBytesMax = 1024 * 1024;      // a larger answer would hold the loop for too long
constexpr std::size_t kUsualHeadBytes = 2048;           // what a head has more counts as held,
constexpr std::size_t kHeadCopies = 4;                  // so many times: handlers keep parts of it

// What no clock of ours sees. For a connection's beginning and its end more than it is, so that a crowd of them queues here, by client, and not in
// the kernel, where others wait behind it.
constexpr Duration kConnectCost = microseconds(150);
Duration read_cost(std::size_t bytes) { return microseconds(3) + nanoseconds(bytes); }

std::size_t held_for_head(std::size_t bytes) { return kHeadCopies * (std::max(bytes, kUsualHeadBytes) - kUsualHeadBytes); }

Http1HeadLimits head_limits(const Http1Limits& limits) {
  return Http1HeadLimits{limits.target_bytes_max, limits.headers_bytes_max, limits.headers_count_max};
}

}  // namespace

Http1Connection::Http1Connection(Http1Server& server, std::unique_ptr<ByteStream> stream, std::optional<PeerCredentials> credentials)
    : server_(server),
      loop_(server.loop_),
      stream_(std::move(stream)),
      peer_{stream_->local(), stream_->remote(), std::move(credentials)},
      client_(&server.clients_->enter(peer_)),
      parser_(head_limits(server.limits_)),
      timer_(loop_, [this] { timed_out(); }),
      self_(std::make_shared<Http1Connection*>(this)) {
  peer_.client = peer_.credentials ? fmt::format("uid {}", peer_.credentials->uid) : client_->first;
}

Http1Connection::~Http1Connection() {
  *self_ = nullptr;
  if (exchange_ != nullptr) exchange_->connection_ = nullptr;
}

void Http1Connection::start() {
  stream_->set_observer(this);
  stream_->set_options({.write_bytes_min = server_.limits_.read_bytes_min});
  enter(State::Waiting);
  has_time() ? adjust_reading() : await_turn(kConnectCost);
  server_.clients_->spend(*client_, kConnectCost);
  if (const std::size_t excess = server_.clients_->excess(*client_); excess != 0) refuse_connection(excess);
}

void Http1Connection::enter(State state) {
  state_ = state;
  const Http1Limits& limits = server_.limits_;
  switch (state) {
    case State::Waiting: return timer_.start_after(limits.idle_time_max);
    case State::Head: return timer_.start_after(limits.head_time_max);
    case State::Body:
      body_deadline_ = loop_.now() + limits.body_time_max;
      return timer_.start_at(body_deadline_);
    case State::Lingering: return timer_.start_after(limits.linger_time_max);
    case State::Answering:
    case State::Gone: return timer_.stop();
  }
}

void Http1Connection::timed_out() {
  switch (state_) {
    case State::Waiting: return linger();
    case State::Head:
      if (parser_.untouched()) return linger();  // only an empty line came
      return refuse(408, "the request head took too long");
    case State::Body:
      if (body_paused_) return timer_.start_after(server_.limits_.body_time_max);
      return refuse(408, "the request body took too long");
    case State::Lingering:
      // A peer that still takes output is bounded by the stream's own stall limit.
      if (stream_->queued_bytes() != 0) return timer_.start_after(server_.limits_.linger_time_max);
      return remove();
    case State::Answering:
    case State::Gone: return;
  }
}

// ---- its client's part of a turn ----

bool Http1Connection::has_time() const { return server_.clients_->has_time(*client_); }

void Http1Connection::queue(Duration cost, void (Http1Connection::*go_on)()) {
  server_.clients_->await_turn(*client_, cost, [self = self_, go_on] {
    if (*self == nullptr || (*self)->state_ == State::Gone) return false;
    (*self->*go_on)();
    return true;
  });
}

void Http1Connection::await_turn(Duration cost) {
  if (!std::exchange(awaits_turn_, true)) queue(cost, &Http1Connection::turn_came);
  adjust_reading();
}

void Http1Connection::turn_came() {
  awaits_turn_ = false;
  process_backlog();
}

void Http1Connection::end_in_turn() {
  if (end_queues_) return;
  const bool now = has_time();
  server_.clients_->spend(*client_, kConnectCost);
  if (now) return finish_end();
  end_queues_ = true;
  ++client_->second.ending;
  queue(kConnectCost, &Http1Connection::finish_end);
}

void Http1Connection::finish_end() {
  if (std::exchange(end_queues_, false)) --client_->second.ending;
  stream_->failed() ? remove() : end_arrived();
}

// ---- reading ----

bool Http1Connection::may_read_request() const {
  return (state_ == State::Waiting || state_ == State::Head || state_ == State::Body) && !body_paused_ &&
         !stream_->above_high_mark();
}

void Http1Connection::adjust_reading() {
  const bool full = state_ != State::Lingering && (body_paused_ || backlog_.size() > server_.limits_.pipelined_bytes_max);
  full || awaits_turn_ ? stream_->pause_reading() : stream_->resume_reading();
}

void Http1Connection::on_data(ByteView data) {
  const bool in_time = has_time(), has_room = server_.clients_->has_room(*client_, data.size());
  server_.clients_->spend(*client_, read_cost(data.size()));
  if (!in_time) await_turn(read_cost(data.size()));
  if (state_ == State::Lingering) return;
  if (may_read_request() && backlog_.empty() && (in_time || !has_room)) return process(data);
  if (!has_room) {
    (void)note_overload();
    return remove();  // its turn to be answered has not come
  }
  backlog_.append(data);
  count_held();
  adjust_reading();
}

// One request at least.
void Http1Connection::process(ByteView input) {
  processing_ = true;
  for (MonoTime mark = loop_.now(); may_read_request() && step(input) && state_ != State::Gone;) {
    const MonoTime before = std::exchange(mark, loop_.now());
    server_.clients_->spend(*client_, mark - before);
    if (state_ == State::Waiting && !has_time()) break;
  }
  processing_ = false;
  if (state_ == State::Gone || state_ == State::Lingering) return;
  backlog_.assign(input);
  count_held();
  if (!backlog_.empty() && may_read_request()) return await_turn({});
  if (peer_ended_ && may_read_request() && backlog_.empty()) linger();
}

// One step of the parser. False: nothing more can be done with the input that is there.
bool Http1Connection::step(ByteView& input) {
  const Http1Parser::Advance advance = parser_.advance(state_ == State::Body ? input : input.substr(0, kUsualHeadBytes));
  if (state_ == State::Waiting && !parser_.untouched()) {
    head_request_ = http10_ = false;
    enter(State::Head);
  }
  input.remove_prefix(advance.consumed);
  if (state_ == State::Head && !count_head(advance.consumed)) {
    refuse(429, note_overload());
    return false;
  }
  switch (advance.step) {
    case Http1Parser::Step::NeedMore: return !input.empty();
    case Http1Parser::Step::Head: head_arrived(!input.empty()); break;
    case Http1Parser::Step::Body: body_arrived(); break;
    case Http1Parser::Step::End: request_complete(); break;
    case Http1Parser::Step::Failed: refuse(parser_.failure().status, parser_.failure().reason); break;
  }
  return true;
}

void Http1Connection::process_backlog() {
  if (!processing_ && may_read_request()) {
    const Bytes input = std::exchange(backlog_, {});
    process(input);
  }
  if (state_ != State::Gone) adjust_reading();
}

void Http1Connection::head_arrived(bool more_input) {
  request_ = parser_.take_head();
  head_request_ = request_.method == HttpMethod::Head;
  takes_gzip_ = accepts_gzip(request_.headers.get("Accept-Encoding").value_or(""));
  http10_ = request_.version_minor == 0;
  keep_alive_ = parser_.keep_alive() && !server_.stopping_;
  request_arrived_ = answer_started_ = handler_called_ = false;
  body_bytes_ = 0;
  plan_ = {};
  enter(State::Body);
  if (!parser_.has_body()) return;
  plan_ = server_.handler_.body_plan(request_);
  if (plan_.bytes_max == 0) plan_.bytes_max = server_.limits_.body_bytes_max;
  if (parser_.content_length().value_or(0) > plan_.bytes_max) return refuse(413, "the request body is too large");
  // RFC 9110 section 10.1.1.
  if (const auto expect = request_.headers.get("expect"); expect && !http10_) {
    if (!equals_ignore_case(*expect, "100-continue")) return refuse(417, "the only expectation known is 100-continue");
    if (!more_input) stream_->write("HTTP/1.1 100 Continue\r\n\r\n");
  }
  if (plan_.how == HttpHandler::BodyPlan::How::Stream) return call_handler();
  const std::uint64_t expected = parser_.content_length().value_or(0);
  request_.body.reserve(static_cast<std::size_t>(std::min<std::uint64_t>(expected, kBodyReserveBytes)));
}

void Http1Connection::body_arrived() {
  const Http1Limits& limits = server_.limits_;
  const bool streamed = plan_.how == HttpHandler::BodyPlan::How::Stream;
  for (const ByteView piece : parser_.pieces()) {
    body_bytes_ += piece.size();
    if (body_bytes_ > plan_.bytes_max) return refuse(413, "the request body is too large");
    if (!streamed && !server_.clients_->has_room(*client_, piece.size())) return refuse(429, note_overload());
    if (!streamed)
      request_.body.append(piece);
    else if (exchange_ != nullptr && exchange_->sink_ != nullptr)
      exchange_->sink_->on_body(piece);
    if (state_ != State::Body) return;
  }
  timer_.start_at(body_deadline_ + seconds(static_cast<std::int64_t>(body_bytes_ / limits.body_rate_min)));
}

void Http1Connection::request_complete() {
  request_arrived_ = true;
  parser_.start_next();
  enter(State::Answering);
  if (!handler_called_) return call_handler();
  if (exchange_ == nullptr) return answer_complete();
  if (exchange_->sink_ != nullptr) exchange_->sink_->on_body_end();
}

void Http1Connection::call_handler() {
  handler_called_ = true;
  auto exchange = std::make_unique<HttpExchange>(this);
  exchange_ = exchange.get();
  server_.handler_.handle(std::exchange(request_, {}), peer_, std::move(exchange));
}

// ---- events of the stream ----

void Http1Connection::on_end() { end_in_turn(); }

void Http1Connection::end_arrived() {
  peer_ended_ = true;
  if (state_ == State::Lingering) {
    if (stream_->queued_bytes() == 0) remove();
    return;
  }
  if (state_ == State::Body && backlog_.empty()) return remove();  // a body that never ends
  if (exchange_ != nullptr && state_ != State::Body) return tell_closed();
  if (backlog_.empty()) linger();
}

void Http1Connection::on_writable() {
  if (exchange_ != nullptr && exchange_->on_writable_) {
    HttpExchange* const exchange = exchange_;
    UniqueFunction<void()> fn = std::move(exchange->on_writable_);
    fn();  // may destroy the exchange
    if (exchange_ == exchange && !exchange->on_writable_) exchange->on_writable_ = std::move(fn);
  }
  if (!awaits_turn_) process_backlog();
}

void Http1Connection::on_write_closed() {
  if (state_ == State::Lingering && peer_ended_) remove();
}

void Http1Connection::on_failed(const Error&) { end_in_turn(); }

void Http1Connection::cut() {
  if (state_ == State::Gone) return;
  enter(State::Gone);
  stream_.reset();
  count_held();
  if (end_queues_) --client_->second.ending;
  leave_exchange();
  server_.clients_->leave(*std::exchange(client_, nullptr));
}

// Its owner may go on with the request, but will not reach this connection.
void Http1Connection::leave_exchange() {
  HttpExchange* const exchange = std::exchange(exchange_, nullptr);
  if (exchange == nullptr) return;
  exchange->connection_ = nullptr;
  exchange->kept_ = server_.clients_->keep(*client_, request_bytes());
  if (auto fn = std::exchange(exchange->on_closed_, nullptr); fn) fn();
}

// The peer has half-closed: an answer could still be read, but most peers are gone.
void Http1Connection::tell_closed() {
  if (exchange_ == nullptr) return;
  if (auto fn = std::exchange(exchange_->on_closed_, nullptr); fn) fn();
}

// A pipelined request may be handled after its peer has half-closed.
void Http1Connection::closed_is_watched() {
  if (!peer_ended_) return;
  loop_.defer([self = self_] {
    if (*self != nullptr) (*self)->tell_closed();
  });
}

void Http1Connection::finish_and_close() {
  keep_alive_ = false;
  if (state_ == State::Waiting) linger();
}

void Http1Connection::remove() {
  if (state_ == State::Gone) return;
  cut();
  server_.removed(*this);
}

void Http1Connection::linger() {
  if (state_ == State::Lingering || state_ == State::Gone) return;
  enter(State::Lingering);
  // Their memory goes, too, which an assignment would keep: it is counted no longer.
  (void)std::exchange(backlog_, {});
  (void)std::exchange(request_, {});
  count_held();
  if (peer_ended_ && stream_->queued_bytes() == 0) return remove();
  adjust_reading();
  stream_->shutdown_write();
}

// ---- answering ----

void Http1Connection::send_head(const HttpResponse& response, Http1Framing framing) {
  using Say = Http1Framing::Connection;
  if (!request_arrived_) keep_alive_ = false;  // the rest of the body would be read as a request
  framing.connection = !keep_alive_ ? Say::Close : http10_ ? Say::KeepAlive : Say::Unsaid;
  const std::string head = write_response_head(response, framing, server_.date());
  answer_started_ = true;
  if (!answer_body_ || response.body.size() >= kOwnedBodyBytes || framing.chunked) {
    stream_->write(head);
    return;
  }
  const ByteView pieces[] = {head, response.body};
  stream_->write(pieces);
}

bool Http1Connection::sends_body(int status) const {
  return !head_request_ && status >= 200 && status != 204 && status != 304;
}

void Http1Connection::reply(HttpResponse response) {
  const bool worth_gzip = response.body.size() >= server_.limits_.gzip_bytes_min && response.body.size() <= kGzipBytesMax;
  if (takes_gzip_ && worth_gzip && has_room(response.body.size())) {
    response.body = server_.gzip_.compress(std::move(response.body));
    response.headers.add("Content-Encoding", "gzip");
    response.headers.add("Vary", "Accept-Encoding");
  }
  CHECK(!answer_started_, "an exchange is answered twice");
  if (!has_room(response.body.size())) return reply_overloaded();
  answer_body_ = sends_body(response.status);
  Http1Framing framing;
  if (response.status >= 200 && response.status != 204 && response.status != 304)
    framing.content_length = response.body.size();
  send_head(response, framing);
  if (answer_body_ && response.body.size() >= kOwnedBodyBytes) stream_->write_owned(std::move(response.body));
  answer_complete();
}

void Http1Connection::start_answer(HttpResponse response, std::optional<std::uint64_t> length) {
  CHECK(!answer_started_, "an exchange is answered twice");
  answer_body_ = sends_body(response.status);
  answer_chunked_ = !length && !http10_ && response.status != 204;
  answer_left_ = length;
  if (!length && http10_) keep_alive_ = false;
  const Bytes first = std::exchange(response.body, {});
  send_head(response, Http1Framing{.content_length = length, .chunked = answer_chunked_});
  if (!first.empty()) write_piece(first);
}

bool Http1Connection::write_piece(ByteView piece) {
  CHECK(answer_started_, "write before start");
  if (answer_left_) {
    if (!CONTAIN(piece.size() <= *answer_left_, "an answer is longer than it said"))
      piece = piece.substr(0, static_cast<std::size_t>(*answer_left_));
    *answer_left_ -= piece.size();
  }
  if (!answer_body_ || piece.empty()) return !stream_->above_high_mark();
  return answer_chunked_ ? write_chunk(*stream_, piece) : stream_->write(piece);
}

void Http1Connection::end_answer() {
  CHECK(answer_started_, "end before start");
  if (answer_body_ && answer_left_.value_or(0) != 0) return abandoned();  // shorter than it said
  if (answer_body_ && answer_chunked_) stream_->write("0\r\n\r\n");
  answer_complete();
}

// The exchange is over for its owner. Nothing of the next request is handled inside this call.
void Http1Connection::answer_complete() {
  if (exchange_ != nullptr) std::exchange(exchange_, nullptr)->connection_ = nullptr;
  answer_left_.reset();
  if (request_arrived_) head_bytes_ = 0;  // else the parser may still have it
  body_bytes_ = 0;
  count_held();
  if (!keep_alive_ || !request_arrived_ || server_.stopping_) return linger();
  enter(State::Waiting);
  if (processing_) return;
  if (backlog_.empty() && peer_ended_) return linger();
  if (!backlog_.empty()) await_turn({});
}

// The owner destroyed the exchange too early.
void Http1Connection::abandoned() {
  keep_alive_ = false;
  if (answer_started_ || peer_ended_) {
    if (exchange_ != nullptr) std::exchange(exchange_, nullptr)->connection_ = nullptr;
    // The peer notices a chunked body without its last chunk, or one that is shorter than it said.
    return linger();
  }
  reply(text_response(500, "the request was dropped without an answer"));
}

void Http1Connection::set_body_paused(bool paused) {
  if (body_paused_ == paused || state_ != State::Body) return;
  body_paused_ = paused;
  paused ? adjust_reading() : await_turn({});
}

// ---- what a client may hold ----

std::size_t Http1Connection::request_bytes() const {
  return held_for_head(head_bytes_) + (plan_.how == HttpHandler::BodyPlan::How::Collect ? body_bytes_ : 0);
}

void Http1Connection::count_held() {
  const std::size_t now = state_ == State::Gone ? 0 : request_bytes() + backlog_.size() + stream_->queued_bytes();
  if (now != held_) server_.clients_->hold(*client_, held_, now);
  held_ = now;
}

// False: there is no room for it.
bool Http1Connection::count_head(std::size_t bytes) {
  head_bytes_ += bytes;
  if (held_for_head(head_bytes_) == 0) return true;
  count_held();
  return server_.clients_->has_room(*client_, 0);
}

bool Http1Connection::has_room(std::size_t answer_bytes) const {
  const bool small = answer_bytes <= kSmallAnswerBytes && stream_->queued_bytes() == 0;
  return small || server_.clients_->has_room(*client_, answer_bytes);
}

// What the client is told.
std::string Http1Connection::note_overload() {
  ++server_.refused_for_bytes_;
  const std::string& name = client_->first;
  const HttpClients::Share& share = client_->second;
  LOG_WARN("an HTTP client holds too much: its request was refused", {"client", name}, {"bytes", share.bytes},
           {"connections", share.connections});
  return fmt::format("too much at a time: {} bytes of requests and unread answers are held for this client ({}), and no more are "
                     "free; read the answers, then ask again, or ask for less at a time", share.bytes, name);
}

// Instead of the answer that the exchange's owner is giving.
void Http1Connection::reply_overloaded() {
  const std::string text = note_overload();
  if (stream_->queued_bytes() == 0) return reply(text_response(429, text));
  if (exchange_ != nullptr) std::exchange(exchange_, nullptr)->connection_ = nullptr;
  remove();
}

void Http1Connection::refuse_connection(std::size_t excess) {
  ++server_.refused_connections_;
  const std::string& name = client_->first;
  LOG_WARN("an HTTP client has too many connections: the new one was refused", {"client", name}, {"connections", client_->second.connections});
  refuse(429, fmt::format("too many connections: this client ({}) has as many open as it may; close those that wait for nothing, or "
                          "send one request after the other over the same", name));
  if (excess > kRefusalsKept) remove();  // without waiting until that was read
}

void Http1Connection::refuse(int status, std::string_view reason) {
  ++server_.refused_;
  keep_alive_ = false;
  const bool started = answer_started_ && exchange_ != nullptr;
  leave_exchange();
  if (started) return remove();
  answer_started_ = false;
  request_arrived_ = false;
  reply(text_response(status, reason));
}

}  // namespace mesh::net
