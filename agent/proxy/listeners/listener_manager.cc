#include "agent/proxy/listeners/listener_manager.h"

#include "agent/proxy/listeners/direct.h"
#include "agent/proxy/listeners/inbound.h"
#include "agent/proxy/listeners/outbound.h"
#include "agent/proxy/snapshot/socket_place.h"
#include "base/telemetry/log.h"
#include "net/host/original_destination.h"
#include "net/host/own_address.h"
#include "net/ip_network.h"
#include "net/socket/segment_size.h"

namespace mesh::proxy {
namespace {

using Accepted = std::unique_ptr<net::Stream>;

std::string host_of(const net::Endpoint& from) {
  return from.is_unix() ? std::string() : net::host_network(from.address().ip);
}

// A listener for other hosts keeps its network's segment size, which may be larger.
void set_segment_size(const net::StreamListener& listener, const ServiceBind& bind) {
  const net::Endpoint& at = listener.local();
  if (at.is_unix() || (bind.is_public() && !at.address().ip.is_loopback())) return;
  net::use_ethernet_segments(listener.descriptor());
}

}  // namespace

Result<std::unique_ptr<net::StreamListener>> ListenerManager::listen_outbound(const net::Endpoint& address) {
  // All local callers share this queue, so a longer one would let a flood delay the others more.
  constexpr int kOutboundBacklog = 1024;
  const net::ListenOptions options{.backlog = kOutboundBacklog, .reuse_port = true, .paused = true};
  auto listener = net::StreamListener::listen(
      worker_.loop(), address, options, [this](Accepted stream) { accept(nullptr, std::move(stream)); });
  if (listener.ok()) net::use_ethernet_segments((*listener)->descriptor());
  return listener;
}

Status ListenerManager::listen(const net::Endpoint& outbound, const net::Endpoint& inbound) {
  const auto accept_agent = [this](Accepted stream) {
    if (!admit(Direction::Inbound, *stream)) return;
    std::string host = host_of(stream->remote());
    table_.add(std::make_unique<InboundConnection>(table_, std::move(stream), std::move(host)));
  };
  MESH_TRY(out, listen_outbound(outbound));
  MESH_TRY(in, net::StreamListener::listen(worker_.loop(), inbound, {.reuse_port = true, .paused = true},
                                           accept_agent));
  outbound_ = std::move(out);
  inbound_ = std::move(in);
  return {};
}

Result<std::uint16_t> ListenerManager::listen_ipv6(std::uint16_t port) {
  MESH_TRY(listener, listen_outbound(net::Endpoint(net::ipv6_loopback(), port)));
  MESH_TRY_STATUS(net::keep_syn_packets(listener->descriptor()));
  outbound_ipv6_ = std::move(listener);
  return outbound_ipv6_->local().address().port;
}

bool ListenerManager::start() {
  if (phase_ != Phase::Starting) return false;
  phase_ = Phase::Serving;
  outbound_->resume();
  if (outbound_ipv6_ != nullptr) outbound_ipv6_->resume();
  inbound_->resume();
  return true;
}

void ListenerManager::update(const ProxySnapshot& before) {
  if (phase_ == Phase::Serving && before.binds != worker_.snapshot()->binds) update_services();
  if (phase_ != Phase::Closed && before.containers != worker_.snapshot()->containers) update_containers();
}

void ListenerManager::close_public() {
  phase_ = Phase::LocalOnly;
  inbound_.reset();
  worker_.tcp_pool().close();
  const auto is_public = [](const auto& entry) { return entry.second.bind.is_public(); };
  std::erase_if(services_, is_public);
  std::erase_if(containers_, is_public);
}

void ListenerManager::close_all() {
  close_public();
  phase_ = Phase::Closed;
  outbound_.reset();
  outbound_ipv6_.reset();
  services_.clear();
  containers_.clear();
  service_retry_.stop();
}

// A listener stays open when only its destination changes.
void ListenerManager::update_services() {
  decltype(services_) wanted;
  const auto logged = std::exchange(conflicts_, {});
  for (const ServiceBind& bind : *worker_.snapshot()->binds) {
    if (!bind.conflict.empty()) {
      if (options_.primary && !bind.shared &&
          !logged.contains(*conflicts_.emplace(bind.owner, bind.conflict).first))
        LOG_WARN("cannot open service listener", {"service", bind.owner}, {"why", bind.conflict},
                 {"try", "choose another address"});
      continue;
    }
    const auto old = services_.find(bind.at);
    if (old == services_.end() || old->second.bind.is_public() != bind.is_public()) {
      wanted.emplace(bind.at, Listener{bind});
      continue;
    }
    Listener& kept = wanted.insert(services_.extract(old)).position->second;
    if (kept.socket != nullptr && bind.at.is_unix() && kept.bind.access != bind.access &&
        (!bind.check_path(options_.reserved_paths).ok() ||
         !net::set_socket_access(bind.at.unix_path(), bind.access).ok()))
      kept.socket.reset();  // open_service() tries again and logs the cause
    kept.bind = bind;
  }
  services_ = std::move(wanted);  // closes the old listeners before the new ones open
  open_services();
}

void ListenerManager::open_services() {
  std::size_t failed = 0;
  // In order of precedence, because two paths can name one socket.
  for (const ServiceBind& declared : *worker_.snapshot()->binds) {
    const auto found = services_.find(declared.at);
    if (found == services_.end() || !declared.conflict.empty()) continue;
    Listener& listener = found->second;
    if (!listener.bind.is_public() && !options_.primary) continue;
    if (listener.socket == nullptr) open_service(listener);
    if (listener.socket == nullptr) ++failed;
  }
  if (options_.primary) {
    worker_.metrics().families().binds_failed.set(static_cast<double>(failed + conflicts_.size()));
    worker_.metrics().families().any_bind_failed = failed != 0 || !conflicts_.empty();
    report_direct();
  }
  if (failed != 0) service_retry_.start_after(worker_.limits().bind_retry);
}

void ListenerManager::open_service(Listener& listener) {
  const ServiceBind& bind = listener.bind;
  auto opened = [&]() -> Result<std::unique_ptr<net::StreamListener>> {
    MESH_TRY_STATUS(bind.check_path(options_.reserved_paths));
    if (bind.from_api && bind.at.is_unix())  // a link may have appeared since the snapshot was built
      MESH_TRY_STATUS(check_socket_bind(bind.at.unix_path(), *worker_.snapshot()->application_sockets));
    return net::StreamListener::listen(
        worker_.loop(), bind.at, {.reuse_port = bind.is_public() && !bind.exclusive, .access = bind.access},
        [this, &bind](Accepted stream) { accept(&bind, std::move(stream)); });
  }();
  const bool failed_before = !listener.failure.empty();
  listener.failure = opened.ok() ? std::string() : opened.error().message;
  if (opened.ok()) {
    listener.socket = std::move(*opened);
    set_segment_size(*listener.socket, bind);
  }
  if (!options_.primary || opened.ok() != failed_before) return;
  if (failed_before)
    LOG_INFO("service listener opened", {"service", bind.owner}, {"address", bind.at.to_string()});
  else
    LOG_WARN("cannot open service listener; retrying", {"service", bind.owner}, {"error", opened.error()},
             {"every", worker_.limits().bind_retry});
}

void ListenerManager::watch_direct(std::function<void(const DirectListenerStates&)> on_change) {
  on_direct_states_ = std::move(on_change);
  if (!direct_states_.empty()) on_direct_states_(direct_states_);
}

void ListenerManager::report_direct() {
  DirectListenerStates states;
  for (const ServiceBind& bind : *worker_.snapshot()->binds)
    if (!bind.instance.empty() && !bind.conflict.empty()) states[bind.instance] = bind.conflict;
  for (const auto& [at, listener] : services_) {
    if (listener.bind.instance.empty()) continue;
    std::string& failure = states[listener.bind.instance];
    if (listener.socket == nullptr) failure = listener.failure;
  }
  if (states == direct_states_) return;
  direct_states_ = std::move(states);
  if (on_direct_states_) on_direct_states_(direct_states_);
}

void ListenerManager::update_containers() {
  auto previous = std::exchange(containers_, {});
  for (const ServiceBind& bind : *worker_.snapshot()->containers) {
    if (bind.is_public() && phase_ != Phase::Serving) continue;
    containers_.insert(previous.extract(bind.socket));
    containers_[bind.socket].bind = bind;
  }
  open_containers();
}

void ListenerManager::open_containers() {
  for (auto& [descriptor, listener] : containers_) {
    if (listener.socket != nullptr) continue;
    auto shared = net::StreamListener::share(
        worker_.loop(), descriptor->get(),
        [this, bind = &listener.bind](Accepted stream) { accept(bind, std::move(stream)); });
    if (shared.ok()) {
      listener.socket = std::move(*shared);
      set_segment_size(*listener.socket, listener.bind);
      continue;
    }
    LOG_WARN("cannot accept connections from a container; retrying", {"container", listener.bind.container},
             {"error", shared.error()});
    container_retry_.start_after(worker_.limits().bind_retry);
  }
}

// Resets the stream if the proxy is full. An inbound one takes a slot in ConnectionTable::pending().
bool ListenerManager::admit(Direction direction, net::Stream& stream) {
  WorkerMetrics& metrics = worker_.metrics();
  Places& pending = table_.pending();
  const net::Endpoint& from = stream.remote();
  metrics.accepted(direction);
  worker_.idle_connections().make_room();
  const std::size_t open = metrics.families().open_now;
  if (open <= worker_.limits().connections_max &&
      (direction == Direction::Outbound || table_.take_pending(host_of(from))))
    return true;
  metrics.closed(direction, {}, {}, model::ReasonCode::Overloaded);
  LOG_WARN("connection refused", {"direction", direction_name(direction)},
           {"reason", enum_text(model::ReasonCode::Overloaded)}, {"from", from.to_string()}, {"open", open},
           {"pending", pending.taken()}, {"of_that_host", pending.of(host_of(from))});
  stream.reset();
  return false;
}

// `bind` is null for a connection to a mesh address.
void ListenerManager::accept(const ServiceBind* bind, std::unique_ptr<net::Stream> stream) {
  if (bind == nullptr || bind->instance.empty()) {
    if (admit(Direction::Outbound, *stream))
      table_.add(std::make_unique<OutboundConnection>(table_, std::move(stream), bind));
  } else if (admit(Direction::Inbound, *stream)) {
    std::string host = host_of(stream->remote());
    table_.add(std::make_unique<DirectConnection>(table_, std::move(stream), *bind, std::move(host)));
  }
}

// The caller is known, so its own budget applies instead of its host's.
void ListenerManager::accept_pooled(PooledConnection connection, ByteView data) {
  worker_.metrics().accepted(Direction::Inbound);
  table_.add(std::make_unique<InboundConnection>(table_, std::move(connection), data));
}

}  // namespace mesh::proxy
