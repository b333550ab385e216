#include "tests/sim/mesh/rpc_network.h"

#include <algorithm>
#include <utility>

namespace mesh::sim {
namespace {

constexpr Duration kResendAfter = milliseconds(200);  // what was lost
constexpr Duration kLookAtCut = milliseconds(20);
constexpr Duration kSilenceMax = seconds(5);          // then the keepalive ends the connection
constexpr Duration kSoon = milliseconds(50);

Error broken() { return error(Code::Unavailable, "the connection to the server broke"); }

}  // namespace

// --- what a server's handlers answer into

class RpcConnection::CallSink final : public net::RpcReplySink {
 public:
  CallSink(std::shared_ptr<RpcConnection> connection, std::uint64_t id) : connection_(std::move(connection)), id_(id) {
    connection_->calls_[id_] = this;
  }
  ~CallSink() override { connection_->calls_.erase(id_); }
  void finish(Result<Bytes> result) override {
    connection_->send(Side::Client, [connection = connection_.get(), id = id_, result = std::move(result)]() mutable {
      connection->client_->on_reply(id, std::move(result));
    });
  }
  void set_on_cancelled(UniqueFunction<void()> on_cancelled) override { on_cancelled_ = std::move(on_cancelled); }
  void cancel() {
    if (UniqueFunction<void()> tell = std::exchange(on_cancelled_, nullptr)) tell();
  }

 private:
  std::shared_ptr<RpcConnection> connection_;
  std::uint64_t id_;
  UniqueFunction<void()> on_cancelled_;
};

class RpcConnection::StreamSink final : public net::RpcStreamSink {
 public:
  StreamSink(std::shared_ptr<RpcConnection> connection, std::uint64_t id) : connection_(std::move(connection)), id_(id) {
    connection_->streams_[id_] = this;
  }
  ~StreamSink() override { connection_->streams_.erase(id_); }

  bool send(net::SharedBytes message) override {
    waiting_bytes_ += message->size();
    connection_->send(Side::Client, [connection = connection_.get(), id = id_, message] {
      connection->client_->on_message(id, *message);
      const auto sink = connection->streams_.find(id);
      if (sink != connection->streams_.end()) sink->second->taken(message->size());
    });
    blocked_ = blocked_ || waiting_bytes_ > connection_->high_mark_bytes_;
    return !blocked_;
  }
  void end(Status status) override {
    connection_->send(Side::Client, [connection = connection_.get(), id = id_, status = std::move(status)]() mutable {
      connection->client_->on_end(id, std::move(status));
    });
  }
  void set_observer(net::RpcServerStreamObserver* observer) override { observer_ = observer; }
  void pause() override {}
  void resume() override {}

  void received(ByteView message) {
    if (observer_ != nullptr) observer_->on_message(message);
  }
  void closed() {
    if (observer_ != nullptr) observer_->on_closed();
  }

 private:
  void taken(std::size_t bytes) {
    waiting_bytes_ -= bytes;
    if (!blocked_ || waiting_bytes_ > connection_->high_mark_bytes_ / 4) return;
    blocked_ = false;
    connection_->send(Side::Server, [connection = connection_.get(), id = id_] {
      const auto sink = connection->streams_.find(id);
      if (sink != connection->streams_.end() && sink->second->observer_ != nullptr) sink->second->observer_->on_writable();
    });
  }

  std::shared_ptr<RpcConnection> connection_;
  std::uint64_t id_;
  net::RpcServerStreamObserver* observer_ = nullptr;
  std::size_t waiting_bytes_ = 0;
  bool blocked_ = false;
};

// --- a connection

void RpcConnection::send(Side to, UniqueFunction<void()> arrival) {
  if (closed_) return;
  End& end = ends_[static_cast<std::size_t>(to)];
  end.last_arrival = std::max(end.last_arrival, queue_.now() + draw_delay());
  queue_.at(end.last_arrival, [self = shared_from_this(), to, inner = std::move(arrival)]() mutable { self->arrive(to, std::move(inner)); });
}

Duration RpcConnection::draw_delay() {
  const NetworkProfile& now = network_.profile();
  Duration out = rng_.between(now.delay_min, now.delay_min + now.delay_mean * 2);
  while (rng_.chance_ppm(now.loss_ppm)) out += kResendAfter;
  return out;
}

bool RpcConnection::is_cut(Side to) const {
  const HostId client = end(Side::Client).host, server = end(Side::Server).host;
  return to == Side::Server ? network_.is_cut(client, server) : network_.is_cut(server, client);
}

void RpcConnection::arrive(Side to, UniqueFunction<void()> arrival) {
  End& end = ends_[static_cast<std::size_t>(to)];
  end.held.push_back(std::move(arrival));
  if (!end.waits) hand_over(to);
}

// What has arrived, in order; stops while the link is cut, and after each message for an end that is slow.
void RpcConnection::hand_over(Side to) {
  End& end = ends_[static_cast<std::size_t>(to)];
  end.waits = false;
  while (!closed_ && !end.held.empty()) {
    const bool cut = is_cut(to);
    if (!cut) end.cut_since = kNever;
    else end.cut_since = std::min(end.cut_since, queue_.now());
    if (cut && queue_.now() - end.cut_since > kSilenceMax) return close(kSoon);
    if (cut) return hand_over_later(to, kLookAtCut);
    end.process.now_or_when_resumed([self = shared_from_this(), inner = std::move(end.held.front())]() mutable {
      if (!self->closed_) inner();
    });
    end.held.pop_front();
    if (to == Side::Client && !closed_ && client_->pace_ != Duration(0)) return hand_over_later(to, client_->pace_);
  }
}

void RpcConnection::hand_over_later(Side to, Duration delay) {
  ends_[static_cast<std::size_t>(to)].waits = true;
  queue_.after(delay, [self = shared_from_this(), to] { self->hand_over(to); });
}

void RpcConnection::close(Duration heard_within) {
  if (std::exchange(closed_, true)) return;
  queue_.after(rng_.between(Duration(0), heard_within), [self = shared_from_this()] {
    if (self->client_ == nullptr) return;
    self->ends_[0].process.now_or_when_resumed([self] {
      if (self->client_ != nullptr) self->client_->on_broken();
    });
  });
  queue_.after(rng_.between(Duration(0), heard_within), [self = shared_from_this()] {
    if (self->server_ == nullptr) return;
    self->ends_[1].process.now_or_when_resumed([self] { self->server_hears_end(); });
  });
}

// Whoever hears may drop others.
void RpcConnection::server_hears_end() {
  std::vector<std::uint64_t> ids;
  for (const auto& [id, sink] : calls_) ids.push_back(id);
  for (const auto& [id, sink] : streams_) ids.push_back(id);
  for (const std::uint64_t id : ids) cancel(id);
}

void RpcConnection::cancel(std::uint64_t id) {
  if (const auto call = calls_.find(id); call != calls_.end()) call->second->cancel();
  if (const auto stream = streams_.find(id); stream != streams_.end()) stream->second->closed();
}

void RpcConnection::call(std::uint64_t id, std::string_view path, Bytes request, Duration time) {
  send(Side::Server, [this, id, path = std::string(path), request = std::move(request), time]() mutable {
    const MonoTime deadline = ends_[1].process.now() + time;
    server_->dispatch(path, {peer_, std::move(request), deadline}, std::make_unique<CallSink>(shared_from_this(), id));
  });
}

void RpcConnection::open(std::uint64_t id, std::string_view path, Bytes request) {
  send(Side::Server, [this, id, path = std::string(path), request = std::move(request)]() mutable {
    server_->dispatch_stream(path, {peer_, std::move(request)}, std::make_unique<StreamSink>(shared_from_this(), id));
  });
}

// --- all of them

std::shared_ptr<RpcConnection> RpcNetwork::connect(RpcClient& client, HostId to) {
  const HostId from = client.options_.host;
  const auto port = ports_.find(to);
  if (port == ports_.end() || port->second.process->paused() || network_.is_cut(from, to) || network_.is_cut(to, from)) return nullptr;
  std::erase_if(connections_, [](const auto& each) { return each->closed(); });
  auto out = std::make_shared<RpcConnection>(queue_, network_, rng_.fork(), RpcConnection::End{from, client.process_},
                                             RpcConnection::End{to, *port->second.process});
  out->client_ = &client;
  out->server_ = port->second.server;
  out->peer_ = client.options_.peer;
  out->high_mark_bytes_ = high_mark_bytes_;
  connections_.push_back(out);
  return out;
}

void RpcNetwork::close(HostId host, Duration heard_within) {
  ports_.erase(host);
  for (const auto& connection : connections_) {
    if (connection->end(RpcConnection::Side::Server).host != host) continue;
    connection->server_ = nullptr;
    connection->close(heard_within);
  }
}

void RpcNetwork::strike() {
  if (!connections_.empty()) connections_[rng_.below(connections_.size())]->close(kSoon);
}

// --- a client

class RpcClient::Call final : public net::RpcCall {
 public:
  Call(RpcClient& client, std::uint64_t id) : client_(client), id_(id) {}
  ~Call() override { client_.cancel(id_); }

 private:
  RpcClient& client_;
  std::uint64_t id_;
};

class RpcClient::Stream final : public net::RpcStream {
 public:
  Stream(RpcClient& client, std::uint64_t id) : client_(client), id_(id) {}
  ~Stream() override { client_.cancel(id_); }
  bool send(net::SharedBytes message) override {
    client_.send(id_, std::move(message));
    return true;
  }
  void end_sending() override {}
  void pause() override {}
  void resume() override {}

 private:
  RpcClient& client_;
  std::uint64_t id_;
};

RpcClient::RpcClient(RpcNetwork& network, Process& process, Rng rng, Options options)
    : network_(network), process_(process), rng_(rng), options_(std::move(options)) {
  connect_later(Duration(0));
}

RpcClient::~RpcClient() {
  if (connection_ == nullptr) return;
  connection_->client_ = nullptr;
  connection_->close(kSoon);
}

void RpcClient::connect_later(Duration within) {
  process_.after(rng_.between(Duration(0), within), [this] {
    connection_ = network_.connect(*this, options_.servers[rng_.below(options_.servers.size())]);
    if (connection_ == nullptr) connect_later(milliseconds(300));
  });
}

std::unique_ptr<net::RpcCall> RpcClient::call(net::RpcMethod method, Bytes request, MonoTime deadline, OnReply on_reply) {
  const std::uint64_t id = ++last_id_;
  calls_.emplace(id, std::move(on_reply));
  if (connection_ != nullptr) {
    connection_->call(id, method.path, std::move(request), deadline - process_.now());
    process_.at(deadline, [this, id] {
      if (calls_.contains(id)) this->on_reply(id, error(Code::Timeout, "no answer in time"));
    });
  } else {
    process_.after(Duration(0), [this, id] { this->on_reply(id, error(Code::Unavailable, "not connected")); });
  }
  return std::make_unique<Call>(*this, id);
}

std::unique_ptr<net::RpcStream> RpcClient::open(net::RpcMethod method, Bytes request, net::RpcStreamObserver& observer) {
  const std::uint64_t id = ++last_id_;
  streams_.emplace(id, &observer);
  if (connection_ != nullptr) connection_->open(id, method.path, std::move(request));
  else process_.after(Duration(0), [this, id] { on_end(id, error(Code::Unavailable, "not connected")); });
  return std::make_unique<Stream>(*this, id);
}

void RpcClient::on_reply(std::uint64_t id, Result<Bytes> reply) {
  if (auto call = calls_.extract(id)) call.mapped()(std::move(reply));
}

void RpcClient::on_message(std::uint64_t id, const Bytes& message) {
  if (const auto stream = streams_.find(id); stream != streams_.end()) stream->second->on_message(message);
}

void RpcClient::on_end(std::uint64_t id, Status status) {
  if (auto stream = streams_.extract(id)) stream.mapped()->on_end(std::move(status));
}

// Whoever hears may drop others, or ask anew, which fails until there is a connection.
void RpcClient::on_broken() {
  connection_.reset();
  connect_later(milliseconds(100));
  std::vector<std::uint64_t> ids;
  for (const auto& [id, waiting] : calls_) ids.push_back(id);
  for (const auto& [id, observer] : streams_) ids.push_back(id);
  for (const std::uint64_t id : ids) {
    on_reply(id, broken());
    on_end(id, broken());
  }
}

void RpcClient::send(std::uint64_t id, net::SharedBytes message) {
  if (connection_ == nullptr) return;
  connection_->send(RpcConnection::Side::Server, [connection = connection_.get(), id, bytes = std::move(message)] {
    if (const auto sink = connection->streams_.find(id); sink != connection->streams_.end()) sink->second->received(*bytes);
  });
}

void RpcClient::cancel(std::uint64_t id) {
  const bool open = calls_.erase(id) + streams_.erase(id) > 0;
  if (open && connection_ != nullptr) {
    connection_->send(RpcConnection::Side::Server, [connection = connection_.get(), id] { connection->cancel(id); });
  }
}

}  // namespace mesh::sim
