// HttpExchange (server.h): applies the request limits to one stream and sends the handler's response on it.
#include "net/http/headers.h"
#include "net/http/server_connection.h"
#include "net/loop/loop.h"

namespace mesh::net {
namespace {

constexpr std::size_t kSmallAnswerBytes = 64 * 1024;  // unsent output that a connection may always have
constexpr std::size_t kBodyReserveBytes = 64 * 1024;  // doubling from here fits a 1 MiB body exactly
constexpr std::size_t kGzipBytesMax = 1024 * 1024;    // compressing more would stall the loop

bool status_allows_body(int status) { return status >= 200 && status != 204 && status != 304; }

}  // namespace

// The part of the request that the handler has not received yet.
struct HttpExchange::Incoming {
  std::unique_ptr<HttpExchange> self;  // until the handler takes ownership
  HttpRequest request;
  Bytes body;
  HttpBodySink* sink = nullptr;
  std::uint64_t bytes_left = 0;
  MonoTime deadline;
  bool streamed = false;
  bool complete = false;
  bool paused = false;
};

HttpExchange::HttpExchange(HttpServerConnection* connection) : connection_(connection) {}

HttpExchange::~HttpExchange() {
  if (connection_ != nullptr && !started_) fail(500, "the request was dropped without a response");
  finish();
}

void HttpExchange::attach(std::unique_ptr<HttpStream> stream, const HttpRequest& head) {
  stream_ = std::move(stream);
  stream_->set_observer(this);
  connection_->exchanges_.push_back(this);
  quota_ = {connection_->client_, &connection_->client_->bytes};
  omit_body_ = head.method == HttpMethod::Head;
  accepts_gzip_ = accepts_gzip(head.headers.get("Accept-Encoding").value_or(""));
}

void HttpExchange::receive(std::unique_ptr<HttpExchange> self, HttpRequest head, bool ends) {
  HttpOriginServer& server = connection_->server_;
  const HttpServerLimits& limits = server.limits_;
  std::size_t header_bytes = 0;
  for (const auto& [name, value] : head.headers.fields()) header_bytes += name.size() + value.size();
  if (head.target.size() > limits.target_bytes_max) return reject(414, "the request target is too long");
  if (header_bytes > limits.headers_bytes_max || head.headers.fields().size() > limits.headers_count_max)
    return reject(431, "the request headers are too large");
  if (head.method == HttpMethod::Other) return reject(501, "the request method is not supported");
  charge(header_charge(head.target.size() + header_bytes));
  if (charged_bytes_ != 0) {
    connection_->update_usage();  // the session no longer holds these headers
    if (!quota_->has_room(0)) return reject(429, connection_->note_overload());
  }

  const HttpHandler::BodyPlan plan = server.handler_.body_plan(head);
  const bool streamed = plan.how == HttpHandler::BodyPlan::How::Stream;
  if (ends && !streamed && connection_->may_dispatch())
    return connection_->dispatch(std::move(head), std::move(self));
  const std::uint64_t bytes_max = plan.bytes_max != 0 ? plan.bytes_max : limits.body_bytes_max;
  const std::uint64_t length = content_length_of(head.headers).value_or(0);
  if (length > bytes_max) return reject(413, "the request body is too large");
  if (const auto expect = head.headers.get("expect"); expect && !ends && head.version_minor != 0) {
    if (!equals_ignore_case(*expect, "100-continue")) return reject(417, "Expect must be 100-continue");
    stream_->answer({100, {}, {}}, false);
  }
  const MonoTime deadline = server.loop_.now() + limits.body_time_max;
  incoming_ = std::make_unique<Incoming>(
      Incoming{std::move(self), std::move(head), {}, nullptr, bytes_max, deadline, streamed, ends});
  incoming_->body.reserve(static_cast<std::size_t>(std::min<std::uint64_t>(length, kBodyReserveBytes)));
  if (!ends) connection_->check_timeouts_at(deadline);
  advance_in_turn();
}

void HttpExchange::on_data(ByteView data) {
  if (data.size() > incoming_->bytes_left) return reject(413, "the request body is too large");
  if (!quota_->has_room(data.size())) return reject(429, connection_->note_overload());
  const auto rate = static_cast<std::int64_t>(connection_->server_.limits_.body_rate_min);
  incoming_->deadline += Duration(seconds(std::ssize(data))) / rate;
  incoming_->bytes_left -= data.size();
  incoming_->body.append(data);
  charge(charged_bytes_ + data.size());
  incoming_->streamed ? advance_in_turn() : stream_->consume(data.size());
}

void HttpExchange::on_end(HttpHeaders) {
  if (incoming_ == nullptr || std::exchange(incoming_->complete, true)) return;
  advance_in_turn();
}

// Whether advance() has something to pass to the handler.
bool HttpExchange::has_work() const {
  if (incoming_ == nullptr) return connection_->peer_ended_ && on_closed_;
  if (incoming_->self != nullptr) return incoming_->complete || incoming_->streamed;
  return !incoming_->paused && (incoming_->complete || !incoming_->body.empty());
}

void HttpExchange::advance_in_turn() {
  if (has_work()) connection_->may_dispatch() ? advance() : connection_->await_turn();
}

// Makes one call to the handler, which may destroy the exchange.
void HttpExchange::advance() {
  if (incoming_ == nullptr) return std::exchange(on_closed_, nullptr)();
  if (!incoming_->streamed) {
    const auto all = std::move(incoming_);
    all->request.body = std::move(all->body);
    return connection_->dispatch(std::move(all->request), std::move(all->self));
  }
  if (incoming_->complete) connection_->await_turn();  // no further input will trigger the remaining steps
  if (incoming_->self != nullptr)
    return connection_->dispatch(std::move(incoming_->request), std::move(incoming_->self));
  HttpBodySink* const sink = incoming_->sink;
  const Bytes piece = std::exchange(incoming_->body, {});
  charge(charged_bytes_ - piece.size());
  piece.empty() ? incoming_.reset() : stream_->consume(piece.size());
  if (sink != nullptr) piece.empty() ? sink->on_body_end() : sink->on_body(piece);
}

MonoTime HttpExchange::body_deadline() const {
  return incoming_ == nullptr || incoming_->complete || incoming_->paused ? kNever : incoming_->deadline;
}

void HttpExchange::set_body_sink(HttpBodySink* sink) {
  if (incoming_ != nullptr) incoming_->sink = sink;
}

void HttpExchange::pause_body() {
  if (incoming_ != nullptr) incoming_->paused = true;
}

void HttpExchange::resume_body() {
  if (incoming_ == nullptr || !std::exchange(incoming_->paused, false)) return;
  const HttpOriginServer& server = connection_->server_;
  if (const MonoTime now = server.loop_.now(); now >= incoming_->deadline)  // the delay was ours
    incoming_->deadline = now + server.limits_.body_time_max;
  connection_->check_timeouts_at(incoming_->deadline);
  connection_->await_turn();
}

void HttpExchange::set_on_closed(UniqueFunction<void()> fn) {
  on_closed_ = std::move(fn);
  if (connection_ != nullptr && connection_->peer_ended_) connection_->await_turn();
}

void HttpExchange::reply(HttpResponse response) {
  if (on_answer_) on_answer_(response);
  const std::size_t size = response.body.size();
  if (connection_ == nullptr || refuse_if_full(size)) return;
  HttpOriginServer& server = connection_->server_;
  if (accepts_gzip_ && size >= server.limits_.gzip_bytes_min && size <= kGzipBytesMax &&
      !response.headers.get("Content-Encoding")) {
    response.body = server.gzip_.compress(std::move(response.body));
    response.headers.add("Content-Encoding", "gzip");
    response.headers.add("Vary", "Accept-Encoding");
  }
  send_response(std::move(response));
  finish();
}

bool HttpExchange::refuse_if_full(std::size_t body_bytes) {
  if (connection_ == nullptr || quota_->has_room(body_bytes)) return false;
  const std::size_t unsent = connection_->unsent_bytes();
  if (unsent + body_bytes <= kSmallAnswerBytes) return false;
  const std::string message = connection_->note_overload();
  // An HTTP/1 client that is not reading gets a reset instead.
  if (unsent == 0 || !stream_->has_own_connection()) send_response(text_response(429, message));
  finish();
  return true;
}

void HttpExchange::send_response(HttpResponse response) {
  Bytes body = std::exchange(response.body, {});
  if (status_allows_body(response.status))
    response.headers.set("Content-Length", std::to_string(body.size()));
  const bool ends = omit_body_ || body.empty() || !status_allows_body(response.status);
  send_headers(std::move(response), ends);
  if (ends) return;
  stream_->send_owned(std::move(body));
  stream_->end({});
}

void HttpExchange::send_headers(HttpResponse response, bool ends) {
  CHECK(!started_, "an exchange is answered twice");
  started_ = true;
  if (connection_->server_.limits_.nosniff) response.headers.set("X-Content-Type-Options", "nosniff");
  if (!stream_->has_own_connection()) {  // the HTTP/1 session does this itself
    response.headers.remove_if([](const HttpHeaders::Field& field) {
      return !valid_header_name(field.first) || !valid_header_value(field.second);
    });
    drop_connection_headers(response.headers);
    response.headers.set("date", current_http_date());
  }
  stream_->answer(std::move(response), ends);
}

void HttpExchange::start(HttpResponse response) {
  if (on_answer_) on_answer_(response);
  if (connection_ == nullptr) return;
  omit_body_ = omit_body_ || !status_allows_body(response.status);
  const Bytes first = std::exchange(response.body, {});
  send_headers(std::move(response), false);
  write(first);
}

// The session of an origin server ignores upgrades, so the response bypasses it.
// It reports the input that follows the request only once HttpHandler::handle() has returned.
Result<HandedStream> HttpExchange::upgrade(std::string_view protocol) {
  if (connection_ == nullptr || connection_->socket_ == nullptr || connection_->peer_ended_)
    return error(Code::Unavailable, "the client has closed the connection");
  HttpServerConnection& connection = *connection_;
  if (!stream_->has_own_connection()) return error(Code::Invalid, "an upgrade requires HTTP/1.1");
  if (!connection.input_.empty() || connection.update_usage().input_bytes != 0)
    return error(Code::Invalid, "the client sent data before the response to its upgrade");
  if (on_answer_) on_answer_({101, {}, {}});
  started_ = true;
  on_closed_ = nullptr;
  connection.socket_->write(fmt::format(
      "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: {}\r\n\r\n", protocol));
  HandedStream handed = connection.socket_->hand_over();
  connection.close();
  if (!handed.socket) return error(Code::Unavailable, "the connection has failed");
  return handed;
}

bool HttpExchange::write(ByteView piece) {
  if (connection_ == nullptr || omit_body_) return true;
  const bool room = stream_->send(piece);
  connection_->update_usage();
  return room;
}

void HttpExchange::on_writable() {
  if (const auto callback = on_writable_) (*callback)();  // may destroy the exchange
}

void HttpExchange::end() {
  if (connection_ != nullptr) stream_->end({});
  finish();
}

// Sends an error, after which an HTTP/1 connection closes.
void HttpExchange::fail(int status, std::string_view message) {
  const HttpOriginServer& server = connection_->server_;
  if (stream_->has_own_connection())
    connection_->shut_down(server.loop_.now() + server.limits_.linger_time_max);
  send_response(text_response(status, message));
}

void HttpExchange::reject(int status, std::string_view message) {
  connection_->on_rejected();
  if (!started_) fail(status, message);
  disconnect();
}

// May destroy the exchange. Otherwise the handler still has the request, so its bytes stay charged.
void HttpExchange::disconnect() {
  const auto incoming = std::move(incoming_);
  detach();
  if (auto callback = std::exchange(on_closed_, nullptr)) callback();
}

void HttpExchange::finish() {
  charge(0);
  incoming_.reset();
  detach();
}

void HttpExchange::detach() {
  if (connection_ == nullptr) return;
  stream_.reset();
  std::erase(connection_->exchanges_, this);
  std::exchange(connection_, nullptr)->update_usage();
}

void HttpExchange::charge(std::size_t bytes) {
  if (quota_ != nullptr) quota_->update(std::exchange(charged_bytes_, bytes), bytes);
}

}  // namespace mesh::net
