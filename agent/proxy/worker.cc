#include "agent/proxy/worker.h"

#include "agent/proxy/listeners/direct.h"
#include "agent/proxy/listeners/inbound.h"
#include "agent/proxy/listeners/outbound.h"
#include "base/telemetry/log.h"
#include "net/ip_network.h"
#include "net/host/original_destination.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

constexpr Duration kHandOverPause = milliseconds(5);  // between looks at what is still being set up

std::string host_of(const net::Endpoint& from) { return from.is_unix() ? std::string() : net::host_network(from.address().ip); }

}  // namespace

Worker::~Worker() {
  on_drained_ = nullptr;
  cut_all({ReasonCode::Draining, "the agent is shutting down", {}});
}

Status Worker::listen(const net::Endpoint& outbound, const net::Endpoint& inbound) {
  const net::ListenOptions options{.reuse_port = true, .paused = true};  // until the first snapshot
  MESH_TRY(out, net::StreamListener::listen(loop_, outbound, options, [this](std::unique_ptr<net::Stream> stream) {
    accept_outbound(std::move(stream), nullptr);
  }));
  MESH_TRY(in, net::StreamListener::listen(loop_, inbound, options, [this](std::unique_ptr<net::Stream> stream) {
    accept_inbound(std::move(stream));
  }));
  outbound_ = std::move(out);
  inbound_ = std::move(in);
  return {};
}

Result<std::uint16_t> Worker::listen_ipv6(std::uint16_t port) {
  MESH_TRY(loopback, net::IpAddress::parse("::1"));
  const net::ListenOptions options{.reuse_port = true, .paused = true};
  const auto accept = [this](std::unique_ptr<net::Stream> stream) { accept_outbound(std::move(stream), nullptr); };
  MESH_TRY(listener, net::StreamListener::listen(loop_, net::Endpoint(loopback, port), options, accept));
  MESH_TRY_STATUS(net::keep_syn_packets(listener->descriptor()));
  outbound_ipv6_ = std::move(listener);
  return outbound_ipv6_->local().address().port;
}

// ---- snapshots ----

void Worker::take(ProxySnapshotPtr snapshot) {
  const ProxySnapshotPtr before = std::exchange(snapshot_, std::move(snapshot));
  tcp_pool().update(*before, *snapshot_);
  if (before->sites != snapshot_->sites) http().update_routes();
  if (!published_ && phase_ == Phase::Serving) {
    published_ = true;
    outbound_->resume();
    if (outbound_ipv6_ != nullptr) outbound_ipv6_->resume();
    inbound_->resume();
    for (HandedConnection& handed : std::exchange(handed_http_, {})) take_over(std::move(handed));
  }
  if (phase_ == Phase::Serving && before->binds != snapshot_->binds) update_binds();
  if (phase_ != Phase::Closed && before->containers != snapshot_->containers) update_container_listeners();
  const bool compiled = before->compiling != nullptr && before->compiling != snapshot_->compiling;
  if (compiled || before->rules != snapshot_->rules || before->instances != snapshot_->instances || before->tokens != snapshot_->tokens) recheck_all();
  if (before->identities->trust != snapshot_->identities->trust || before->removed != snapshot_->removed || before->revoked != snapshot_->revoked ||
      before->sites != snapshot_->sites)
    recheck_peers(*before);
  if (before->endpoints != snapshot_->endpoints) update_endpoints(*before->endpoints);
  if (before->unloaded != snapshot_->unloaded || before->compiling != snapshot_->compiling || before->identities != snapshot_->identities || before->instances != snapshot_->instances)
    loader().on_snapshot();
  if (before->demand != snapshot_->demand) report_services_in_use();
}

void Worker::update_endpoints(const EndpointTable& before) {
  bool removed = false;
  snapshot_->endpoints->each_difference(before, [&](const std::string&, const auto* old, const auto* current) {
    if (old != nullptr && (*old)->in_panic) --panics_;
    if (current != nullptr && (*current)->in_panic) ++panics_;
    removed = removed || current == nullptr;
  });
  if (removed) selector().prune();
  if (options_.makes_binds) metrics_.families().panics.set(static_cast<double>(panics_));
}

// New connections report their service when they are admitted.
void Worker::report_services_in_use() {
  loader().forget_reported();
  for (const auto& [connection, owner] : connections_) connection->report_use();
  use_timer_.start_after(kUseReportInterval);
}

// A connection that is cut leaves the table and lives on until the callback in progress has returned.
std::vector<Connection*> Worker::open_connections() const {
  std::vector<Connection*> open;
  open.reserve(connections_.size());
  for (const auto& [connection, owner] : connections_) open.push_back(connection);
  return open;
}

void Worker::recheck_all() {
  for (Connection* connection : open_connections()) connection->recheck();
  mirrors().recheck();
}

void Worker::recheck_peers(const ProxySnapshot& before) {
  // What another process handed over was found good by roots that this one never had.
  auto removed = before.identities->trust == nullptr ? unknown_roots() : removed_roots(before.identities->trust.get(), snapshot_->identities->trust.get());
  const auto& ended = snapshot_->identities->ended_roots;
  std::erase_if(removed, [&ended](const Bytes& root) { return std::find(ended.begin(), ended.end(), root) != ended.end(); });
  for (Connection* connection : open_connections()) connection->recheck_peer(removed);
  http().recheck_peers(removed);
}

std::vector<Bytes> Worker::unknown_roots() const {
  std::vector<Bytes> unknown;
  if (snapshot_->identities->trust == nullptr) return unknown;
  for (const auto& [connection, owner] : connections_) {
    const Bytes* root = connection->peer_root();
    if (root == nullptr || root->empty() || has_root(*snapshot_->identities->trust, *root)) continue;
    if (std::find(unknown.begin(), unknown.end(), *root) == unknown.end()) unknown.push_back(*root);
  }
  return unknown;
}

// ---- addresses that services declare ----

// What an address leads to may change while it is open: nobody is refused for that.
void Worker::update_binds() {
  std::map<net::Endpoint, Bind> wanted;
  const auto logged = std::exchange(conflicts_, {});
  for (const ServiceBind& bind : *snapshot_->binds) {
    if (!bind.conflict.empty()) {
      if (options_.makes_binds && !bind.shared && !logged.contains(*conflicts_.emplace(bind.owner, bind.conflict).first))
        LOG_WARN("cannot open service listener", {"service", bind.owner}, {"why", bind.conflict}, {"try", "choose another address"});
      continue;
    }
    const auto old = binds_.find(bind.at);
    if (old != binds_.end() && old->second.listener != nullptr && bind.at.is_unix() && old->second.what.access != bind.access &&
        (!bind.check_path(options_.reserved_paths).ok() || !net::set_socket_access(bind.at.unix_path(), bind.access).ok()))
      old->second.listener.reset();  // open_bind() tries again and logs the cause
    if (old != binds_.end() && old->second.what.is_public() == bind.is_public())
      wanted.insert(binds_.extract(old)).position->second.what = bind;
    else
      wanted.emplace(bind.at, Bind{bind, nullptr});
  }
  binds_ = std::move(wanted);  // closes what nobody wants any more, before the new ones open
  open_binds();
}

void Worker::open_binds() {
  std::size_t failed = 0;
  for (const ServiceBind& declared : *snapshot_->binds) {  // in order of precedence: two paths can name one socket
    const auto found = binds_.find(declared.at);
    if (found == binds_.end() || !declared.conflict.empty()) continue;
    Bind& bind = found->second;
    if (!bind.what.is_public() && !options_.makes_binds) continue;  // traffic from outside has all workers
    if (bind.listener == nullptr) open_bind(bind);
    if (bind.listener == nullptr) ++failed;
  }
  if (options_.makes_binds) {
    metrics_.families().binds_failed.set(static_cast<double>(failed + conflicts_.size()));
    metrics_.families().any_bind_failed = failed != 0 || !conflicts_.empty();
    report_direct_listeners();
  }
  if (failed != 0) bind_timer_.start_after(limits().bind_retry);
}

void Worker::open_bind(Bind& bind) {
  // The map's nodes do not move, also from map to map: the listener may keep the address of what it is for.
  const net::ListenOptions options{.reuse_port = bind.what.is_public() && !bind.what.exclusive, .access = bind.what.access};
  auto made = [&]() -> Result<std::unique_ptr<net::StreamListener>> {
    MESH_TRY_STATUS(bind.what.check_path(options_.reserved_paths));
    return net::StreamListener::listen(loop_, bind.what.at, options,
                                       [this, what = &bind.what](std::unique_ptr<net::Stream> stream) { accept_at(*what, std::move(stream)); });
  }();
  const bool told = std::exchange(bind.told, !made.ok());
  if (made.ok()) bind.listener = std::move(*made);
  else bind.failure = made.error().message;
  if (!options_.makes_binds || told != (bind.listener != nullptr)) return;
  if (told)
    LOG_INFO("service listener opened", {"service", bind.what.owner}, {"address", bind.what.at.to_string()});
  else
    LOG_WARN("cannot open service listener; retrying", {"service", bind.what.owner}, {"error", made.error()},
             {"every", limits().bind_retry});
}

// ---- connections ----

bool Worker::full(Direction direction, const net::Endpoint& from) {
  metrics_.accepted(direction);
  if (metrics_.families().open_now <= limits().connections_max &&
      (direction == Direction::Outbound || inbound_pending().take(host_of(from), limits().inbound_pending_max)))
    return false;
  metrics_.closed(direction, {}, {}, ReasonCode::Overloaded);
  LOG_WARN("connection refused", {"direction", direction_name(direction)}, {"reason", enum_text(ReasonCode::Overloaded)}, {"from", from.to_string()},
           {"open", metrics_.families().open_now.load()}, {"pending", inbound_pending().taken()}, {"of_that_host", inbound_pending().of(host_of(from))});
  return true;
}

void Worker::accept_outbound(std::unique_ptr<net::Stream> stream, const ServiceBind* bind) {
  if (full(Direction::Outbound, stream->remote())) return stream->reset();
  add(std::make_unique<OutboundConnection>(*this, std::move(stream), bind));
}

void Worker::accept_at(const ServiceBind& bind, std::unique_ptr<net::Stream> stream) {
  if (bind.instance.empty()) return accept_outbound(std::move(stream), &bind);
  if (full(Direction::Inbound, stream->remote())) return stream->reset();
  const std::string host = host_of(stream->remote());
  add(std::make_unique<DirectConnection>(*this, std::move(stream), bind, host));
}

void Worker::accept_inbound(std::unique_ptr<net::Stream> stream) {
  if (full(Direction::Inbound, stream->remote())) return stream->reset();
  const std::string host = host_of(stream->remote());
  add(std::make_unique<InboundConnection>(*this, std::move(stream), host));
}

void Worker::accept_pooled(PooledConnection connection, ByteView data) {
  metrics_.accepted(Direction::Inbound);  // the caller is known, so its own budget applies instead of its host's
  add(std::make_unique<InboundConnection>(*this, std::move(connection), data));
}

// Registered before anything is decided, so that no change of policy can slip between decision and registration.
void Worker::add(std::unique_ptr<Connection> connection) {
  Connection* const started = connection.get();
  connections_.emplace(started, std::move(connection));
  if (started->from_elsewhere()) ++from_elsewhere_;
  started->start();
}

void Worker::remove(Connection& connection) {
  const auto found = connections_.find(&connection);
  CHECK(found != connections_.end());
  loop_.destroy_later(std::move(found->second));
  connections_.erase(found);
  if (connection.from_elsewhere()) --from_elsewhere_;
  check_drained();
}

void Worker::list(const ConnectionQuery& query, model::LiveConnections& found) const {
  for (const auto& [connection, owner] : connections_) {
    if (!query.source.empty() && query.source != connection->source()) continue;
    if (!query.destination.empty() && query.destination != connection->destination()) continue;
    ++found.total;
    if (found.connections.size() < kConnectionsListedMax) found.connections.push_back(connection->live());
  }
}

// ---- drain ----

void Worker::stop_serving(MonoTime deadline, UniqueFunction<void()> on_drained) {
  phase_ = Phase::CallingOnly;
  inbound_.reset();
  tcp_pool().close();
  const auto is_public = [](const auto& entry) { return entry.second.what.is_public(); };
  std::erase_if(binds_, is_public);
  std::erase_if(container_listeners_, is_public);
  begin_drain(deadline, std::move(on_drained));
}

void Worker::drain(MonoTime deadline, UniqueFunction<void()> on_drained) {
  stop_listening();
  begin_drain(deadline, std::move(on_drained));
}

void Worker::begin_drain(MonoTime deadline, UniqueFunction<void()> on_drained) {
  on_drained_ = std::move(on_drained);
  drain_timer_.start_at(deadline);
  for (Connection* connection : open_connections()) tell_if_ending(*connection);
  check_drained();
}

bool Worker::drains(const Connection& connection) const {
  return on_drained_ && (phase_ == Phase::Closed || connection.from_elsewhere());
}

void Worker::drain_time_over() {
  for (Connection* connection : open_connections())
    if (drains(*connection)) connection->cut({ReasonCode::Draining, "the drain timeout expired", {}});
}

void Worker::tell_if_ending(Connection& connection) const {
  if (on_handed_over_ || on_movable_) connection.hold(hand_over_by_);
  else if (drains(connection)) connection.drain(drain_timer_.deadline());
}

void Worker::stop_listening() {
  phase_ = Phase::Closed;
  outbound_.reset();
  outbound_ipv6_.reset();
  inbound_.reset();
  tcp_pool().close();
  binds_.clear();
  container_listeners_.clear();
  bind_timer_.stop();
}

void Worker::check_drained() {
  if (!on_drained_ || (phase_ == Phase::Closed ? connections_.size() : from_elsewhere_) != 0) return;
  const MonoTime deadline = drain_timer_.deadline();  // kNever once it has passed
  drain_timer_.stop();
  UniqueFunction<void()> fn = std::move(on_drained_);
  if (phase_ == Phase::Closed && deadline != kNever) http().drain(deadline, std::move(fn));
  else fn();
}

// ---- from process to process ----

void Worker::hold_all(MonoTime deadline) {
  for (Connection* connection : open_connections()) connection->hold(deadline);
  hand_over_by_ = deadline;
}

void Worker::hand_over(MonoTime deadline, UniqueFunction<void(std::vector<HandedConnection>)> done) {
  stop_listening();
  hold_all(deadline);
  on_handed_over_ = std::move(done);
  try_to_hand_over();
}

void Worker::try_to_hand_over() {
  const std::vector<Connection*> open = open_connections();
  const bool all_flow = std::all_of(open.begin(), open.end(), [](const Connection* each) { return each->settled(); });
  if (!all_flow && loop_.now() < hand_over_by_) return hand_over_timer_.start_after(kHandOverPause);
  std::vector<HandedConnection> handed;
  for (Connection* connection : open) {
    if (auto one = connection->hand_over()) handed.push_back(std::move(*one));
    else connection->cut({ReasonCode::Draining, "the agent is restarting", {}});
  }
  std::exchange(on_handed_over_, nullptr)(std::move(handed));
}

// Requests wait for the first snapshot, as new connections do; bytes flow on without it.
void Worker::take_over(HandedConnection handed) {
  if (handed.state.http && !published_) return handed_http_.push_back(std::move(handed));
  const Direction direction = handed.state.side == model::ConnectionSide::Source ? Direction::Outbound : Direction::Inbound;
  metrics_.accepted(direction);
  auto continued = std::make_unique<ContinuedConnection>(*this, std::move(handed));
  Connection& connection = *continued;
  add(std::move(continued));
  if (published_) recheck_adopted(connection);
}

void Worker::cut_all(const EndReport& report) {
  for (Connection* connection : open_connections()) connection->cut(report);
}

}  // namespace mesh::proxy
