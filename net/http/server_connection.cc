#include "net/http/server_connection.h"

#include <algorithm>

#include "base/telemetry/log.h"
#include "net/loop/loop.h"

namespace mesh::net {
namespace {

// Rejected connections or streams that may stay open until their client has read the response.
constexpr std::size_t kRefusalsKept = 128;

// Estimates of kernel time. Connecting and closing are overcharged, so that a burst queues here, per client,
// and not in the kernel, where other clients would wait behind it.
constexpr Duration kConnectCost = microseconds(150);
Duration read_cost(std::size_t bytes) { return microseconds(3) + nanoseconds(bytes); }

}  // namespace

// The socket as the session sees it.
class HttpServerConnection::Transport final : public ByteStream {
 public:
  explicit Transport(HttpServerConnection& owner) : owner_(owner) {}
  ~Transport() override { owner_.socket_.reset(); }

  void set_observer(StreamObserver* observer) override { owner_.reader_ = observer; }
  void set_options(const StreamOptions&) override {}  // the server's limits stay in effect
  void resume_reading() override { set_reading(true); }
  void pause_reading() override { set_reading(false); }
  bool reading() const override { return owner_.session_reads_; }
  bool write(std::span<const ByteView> pieces) override {
    const bool room = socket().write(pieces);
    if (owner_.timeouts_ != nullptr) {
      std::size_t& due = owner_.timeouts_->output_due;
      for (const ByteView piece : pieces) due -= std::min(due, piece.size());
    }
    owner_.update_usage();
    return room;
  }
  bool write_owned(Bytes data) override { return socket().write_owned(std::move(data)); }
  void shutdown_write() override { socket().shutdown_write(); }
  void reset() override { socket().reset(); }
  std::size_t queued_bytes() const override { return socket().queued_bytes(); }
  bool above_high_mark() const override { return socket().above_high_mark(); }
  bool failed() const override { return socket().failed(); }
  bool reset_by_peer() const override { return socket().reset_by_peer(); }
  bool host_lost() const override { return socket().host_lost(); }
  HandedStream hand_over() override { return socket().hand_over(); }
  const Endpoint& local() const override { return socket().local(); }
  const Endpoint& remote() const override { return socket().remote(); }
  Loop& loop() const override { return socket().loop(); }
  int descriptor() const override { return socket().descriptor(); }

 private:
  ByteStream& socket() const { return *owner_.socket_; }
  void set_reading(bool enabled) {
    owner_.session_reads_ = enabled;
    owner_.update_reading();
    owner_.update_usage();
  }

  HttpServerConnection& owner_;
};

HttpServerConnection::HttpServerConnection(HttpOriginServer& server, std::unique_ptr<ByteStream> socket,
                                           std::optional<PeerCredentials> credentials)
    : server_(server),
      socket_(std::move(socket)),
      credentials_(std::move(credentials)),
      client_(server.clients_->find({socket_->local(), socket_->remote(), credentials_})) {}

// Starts as HTTP/1 instead of using serve_http(), which costs a second timer per connection and parses the
// first read later, where it cannot be metered.
void HttpServerConnection::start() {
  const HttpServerLimits& limits = server_.limits_;
  socket_->set_observer(this);
  socket_->set_options({.write_stall_max = limits.read_time_max, .write_bytes_min = limits.read_bytes_min});
  if (!has_time()) await_turn(kConnectCost);
  server_.clients_->spend(*client_, kConnectCost);
  const Http1ServerOptions options{.first_line_bytes_max = limits.target_bytes_max,
                                   .headers_bytes_max = limits.headers_bytes_max,
                                   .headers_count_max = limits.headers_count_max,
                                   .head_time_max = limits.head_time_max,
                                   .idle_time_max = limits.idle_time_max,
                                   .linger_time_max = limits.linger_time_max,
                                   .origin_server = true};
  session_ = serve_http1(std::make_unique<Transport>(*this), options, *this);
  update_usage();
  const std::size_t excess = server_.clients_->excess(*client_);
  if (excess == 0) return;
  protocol_ = Protocol::Rejected;
  session_->reject(429, note_excess());
  if (excess > kRefusalsKept) close();
}

void HttpServerConnection::switch_to_http2() {
  constexpr std::size_t kFieldOverheadBytes = 32;  // RFC 9113 section 6.5.2
  auto released = session_->release();
  if (!released) return;  // already closing
  const HttpServerLimits& limits = server_.limits_;
  Http2Options options;
  options.streams_max = 1024;  // a blocking query holds one, and some clients never open a second connection
  options.headers_bytes_max =
      limits.target_bytes_max + limits.headers_bytes_max + kFieldOverheadBytes * limits.headers_count_max;
  options.idle_time_max = options.keepalive_interval = options.keepalive_time_max = limits.idle_time_max;
  options.settings_time_max = options.headers_time_max = limits.head_time_max;
  protocol_ = Protocol::Http2;
  session_ = serve_http2(std::move(released->stream), options, *this);
}

void HttpServerConnection::close() {
  if (session_ == nullptr) return;
  session_.reset();
  socket_.reset();
  timeouts_.reset();
  update_usage();
  while (!exchanges_.empty()) exchanges_.back()->disconnect();
  server_.removed(*this);
}

void HttpServerConnection::on_data(ByteView data) {
  const bool postpone = !has_time();
  server_.clients_->spend(*client_, read_cost(data.size()));
  if (postpone) await_turn(read_cost(data.size()));
  if (postpone && client_->bytes.has_room(data.size())) {
    input_.append(data);
    update_usage();
  } else {
    input_.empty() ? deliver(data) : deliver(std::exchange(input_, {}).append(data));
  }
}

void HttpServerConnection::deliver(ByteView data) {
  if (protocol_ == Protocol::Unknown) {
    if (kHttp2Begins.starts_with(data)) {  // too short to tell
      input_ = data;
      return;
    }
    protocol_ = Protocol::Http1;
    if (data.starts_with(kHttp2Begins)) switch_to_http2();
  }
  dispatch_credit_ = true;
  busy_since_ = server_.loop_.now();
  const std::size_t slots_before = charged_slots_;
  reader_->on_data(data);
  charge_time();
  const HttpSessionUsage usage = update_usage();
  // Streams that the session itself rejects hold slots too, but never reach on_request().
  if (charged_slots_ > slots_before && server_.clients_->excess(*client_) > kRefusalsKept) {
    note_excess();
    return close();
  }
  if (protocol_ == Protocol::Rejected || client_->bytes.has_room(0)) return;
  if (usage.input_bytes != 0) {
    note_overload();
    close();  // a response would be out of order
  } else if (header_charge(usage.header_bytes) != 0) {
    protocol_ = Protocol::Rejected;
    session_->reject(429, note_overload());
  }
}

void HttpServerConnection::on_end() {
  const bool postpone = !has_time();
  server_.clients_->spend(*client_, kConnectCost);
  if (!postpone) return deliver_end();
  end_pending_ = true;
  update_usage();
  await_turn(kConnectCost);
}

// After a half-close the client could still read a response, but most such clients are gone.
void HttpServerConnection::deliver_end() {
  end_pending_ = false;
  if (socket_->failed()) return close();
  peer_ended_ = true;
  reader_->on_end();
  update_usage();
  if (!exchanges_.empty() && exchanges_.front()->has_work()) await_turn();
}

void HttpServerConnection::on_request(std::unique_ptr<HttpStream> stream, HttpRequest head, bool ends) {
  auto exchange = std::make_unique<HttpExchange>(this);
  exchange->attach(std::move(stream), head);
  if (protocol_ == Protocol::Http2 && update_usage().streams > 1) {
    const std::size_t excess = server_.clients_->excess(*client_);
    if (excess != 0) exchange->reject(429, note_excess());
    if (excess > kRefusalsKept) close();
    if (excess != 0) return;
  }
  HttpExchange& admitted = *exchange;
  admitted.receive(std::move(exchange), std::move(head), ends);
}

void HttpServerConnection::dispatch(HttpRequest request, std::unique_ptr<HttpExchange> exchange) {
  busy_since_ = server_.loop_.now();
  const HttpPeer peer{socket_->local(), socket_->remote(), credentials_,
                      credentials_ ? fmt::format("uid {}", credentials_->uid) : client_->name};
  server_.handler_.handle(std::move(request), peer, std::move(exchange));
  charge_time();
}

void HttpServerConnection::charge_time() {
  const MonoTime now = server_.loop_.now();
  server_.clients_->spend(*client_, now - std::exchange(busy_since_, now));
}

void HttpServerConnection::await_turn(Duration cost) {
  if (std::exchange(awaits_turn_, true)) return;
  update_reading();
  server_.clients_->await_turn(*client_, cost, [weak = weak_from_this()] {
    const auto self = weak.lock();
    if (self == nullptr || self->socket_ == nullptr) return false;
    self->take_turn();
    return true;
  });
}

void HttpServerConnection::take_turn() {
  awaits_turn_ = false;
  dispatch_credit_ = true;
  while (socket_ != nullptr) {  // a handler may remove any exchange, so search again each time
    const auto next =
        std::find_if(exchanges_.begin(), exchanges_.end(), std::mem_fn(&HttpExchange::has_work));
    if (next == exchanges_.end()) break;
    if (!may_dispatch()) return await_turn();
    (*next)->advance();
  }
  if (socket_ != nullptr && !input_.empty()) deliver(std::exchange(input_, {}));
  if (socket_ != nullptr && end_pending_) deliver_end();
  update_reading();
}

void HttpServerConnection::update_reading() {
  if (socket_ == nullptr) return;
  session_reads_ && !awaits_turn_ ? socket_->resume_reading() : socket_->pause_reading();
}

HttpSessionUsage HttpServerConnection::update_usage() {
  HttpSessionUsage usage;
  std::size_t bytes = 0, slots = 0;
  if (session_ != nullptr && socket_ != nullptr) {
    usage = session_->usage();
    bytes = input_.size() + header_charge(usage.header_bytes) + usage.input_bytes + usage.output_bytes +
            socket_->queued_bytes();
    slots = end_pending_ ? 0 : std::max<std::size_t>(usage.streams, 1);
  }
  client_->bytes.update(std::exchange(charged_bytes_, bytes), bytes);
  client_->slots.update(std::exchange(charged_slots_, slots), slots);
  if (timeouts_ != nullptr) timeouts_->output_due = std::min(timeouts_->output_due, usage.output_bytes);
  if (usage.output_bytes != 0 && (timeouts_ == nullptr || timeouts_->output_due == 0)) {
    const MonoTime deadline = server_.loop_.now() + server_.limits_.read_time_max;
    check_timeouts_at(deadline);
    timeouts_->output_deadline = deadline;
    timeouts_->output_due = std::min(usage.output_bytes, server_.limits_.read_bytes_min);
  }
  return usage;
}

std::size_t HttpServerConnection::unsent_bytes() const {
  return socket_ == nullptr ? 0 : socket_->queued_bytes() + session_->usage().output_bytes;
}

void HttpServerConnection::check_timeouts_at(MonoTime deadline) {
  if (timeouts_ == nullptr)
    timeouts_ = std::make_unique<Timeouts>(server_.loop_, [this] { check_timeouts(); });
  timeouts_->timer.start_at(std::min(deadline, timeouts_->timer.deadline()));
}

void HttpServerConnection::check_timeouts() {
  const MonoTime now = server_.loop_.now();
  if (timeouts_->output_due != 0) {
    if (now >= timeouts_->output_deadline) return close();
    check_timeouts_at(timeouts_->output_deadline);
  }
  for (HttpExchange* exchange : exchanges_) {
    check_timeouts_at(exchange->body_deadline());  // if it has passed, the others are checked next turn
    if (now >= exchange->body_deadline()) return exchange->reject(408, "timed out reading the request body");
  }
}

std::string HttpServerConnection::note_overload() {
  ++server_.refused_for_bytes_;
  LOG_WARN("rejected an HTTP request: the client exceeded its buffer quota", {"client", client_->name},
           {"bytes", client_->bytes.held()}, {"connections", client_->slots.held()});
  return fmt::format(
      "buffer quota exceeded: {} bytes of requests and unread responses are held for this client ({}); read "
      "the responses and retry, or request less at a time",
      client_->bytes.held(), client_->name);
}

std::string HttpServerConnection::note_excess() {
  ++server_.refused_connections_;
  LOG_WARN("rejected an HTTP connection or stream: the client has too many open", {"client", client_->name},
           {"connections", client_->slots.held()});
  return fmt::format(
      "too many connections: this client ({}) has reached its limit of connections and HTTP/2 streams; close "
      "idle connections or send fewer concurrent requests",
      client_->name);
}

}  // namespace mesh::net
