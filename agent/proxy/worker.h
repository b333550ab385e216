// Worker: one loop of the data plane with its listeners and connections. Everything here happens on that loop; Proxy posts
// to it. The limits for pending ones are this worker's share of the proxy's (rounded up).
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "agent/proxy/listeners/connection.h"
#include "agent/proxy/listeners/handed_connection.h"
#include "agent/proxy/probe/path_probe.h"
#include "agent/proxy/worker_context.h"
#include "net/socket/tcp.h"
#include "net/loop/timer.h"

namespace mesh::proxy {

class Worker final : public WorkerContext {
 public:
  using WorkerContext::WorkerContext;
  ~Worker() override;

  // Before the loop runs.
  [[nodiscard]] Status listen(const net::Endpoint& outbound, const net::Endpoint& inbound);
  [[nodiscard]] Result<std::uint16_t> listen_ipv6(std::uint16_t port);  // 0: any; see Proxy::listen_ipv6
  [[nodiscard]] const net::StreamListener& outbound() const { return *outbound_; }
  [[nodiscard]] const net::StreamListener& inbound() const { return *inbound_; }

  void take(ProxySnapshotPtr snapshot);
  // As Proxy's.
  void stop_serving(MonoTime deadline, UniqueFunction<void()> on_drained);
  void drain(MonoTime deadline, UniqueFunction<void()> on_drained);
  // Takes no more connections, and gives away those whose bytes flow once none is being set up any more, at the deadline at
  // the latest: what is not set up by then is reset. The listening sockets are expected to live on in another process.
  void hand_over(MonoTime deadline, UniqueFunction<void(std::vector<HandedConnection>)> done);
  // See Proxy::retire. last: this worker has no connections left.
  using OnMovable = UniqueFunction<void(std::vector<HandedConnection>, bool last)>;
  void retire(OnMovable on_movable);
  // No new request starts in this process, and those in flight have until the deadline.
  void hold_all(MonoTime deadline);
  // Goes on with one of another process.
  void take_over(HandedConnection handed);
  // Adds this worker's connections that match.
  void list(const ConnectionQuery& query, model::LiveConnections& found) const;

  void watch_direct_listeners(std::function<void(const DirectListenerStates&)> on_change);

  [[nodiscard]] PathProbes& probes() { return probes_; }

  void tell_if_ending(Connection& connection) const override;
  void remove(Connection& connection) override;

 private:
  struct Bind {
    ServiceBind what;
    std::unique_ptr<net::StreamListener> listener;  // null: could not be opened; tried again after bind_retry
    bool told = false;                              // that it could not
    std::string failure{};                          // why not
  };

  void accept_outbound(std::unique_ptr<net::Stream> stream, const ServiceBind* bind);
  void accept_at(const ServiceBind& bind, std::unique_ptr<net::Stream> stream);
  void accept_inbound(std::unique_ptr<net::Stream> stream);
  void accept_pooled(PooledConnection connection, ByteView data) override;
  void add(std::unique_ptr<Connection> connection);
  [[nodiscard]] bool full(Direction direction, const net::Endpoint& from);
  void stop_listening();
  void try_to_hand_over();
  void move_settled();
  void recheck_adopted(Connection& connection) const;
  void update_binds();
  void report_direct_listeners();
  void open_binds();
  void open_bind(Bind& bind);
  void update_container_listeners();
  void open_container_listeners();
  void update_endpoints(const EndpointTable& before);
  void report_services_in_use();
  [[nodiscard]] std::vector<Connection*> open_connections() const;
  void recheck_all();
  void recheck_peers(const ProxySnapshot& before);
  [[nodiscard]] std::vector<Bytes> unknown_roots() const;
  void cut_all(const EndReport& report);
  void begin_drain(MonoTime deadline, UniqueFunction<void()> on_drained);
  [[nodiscard]] bool drains(const Connection& connection) const;
  void drain_time_over();
  void check_drained();

  enum class Phase : std::uint8_t {
    Serving,
    CallingOnly,  // programs of this host may still call; nobody else gets in
    Closed,
  };

  std::unique_ptr<net::StreamListener> outbound_;
  std::unique_ptr<net::StreamListener> outbound_ipv6_;  // may be null
  std::unique_ptr<net::StreamListener> inbound_;
  std::map<net::Endpoint, Bind> binds_;
  std::map<net::SharedFd, Bind> container_listeners_;
  std::set<std::pair<std::string, std::string>> conflicts_;  // owners and reasons, as last logged
  DirectListenerStates direct_states_;   // as last reported
  std::function<void(const DirectListenerStates&)> on_direct_states_;
  std::unordered_map<Connection*, std::unique_ptr<Connection>> connections_;
  std::vector<HandedConnection> handed_http_;  // until the first snapshot
  bool published_ = false;
  Phase phase_ = Phase::Serving;
  std::size_t from_elsewhere_ = 0;  // of connections_
  std::size_t panics_ = 0;          // entries of the endpoint table that are in panic mode
  net::Timer use_timer_{loop_, [this] { report_services_in_use(); }};
  net::Timer bind_timer_{loop_, [this] { open_binds(); }};
  net::Timer container_timer_{loop_, [this] { open_container_listeners(); }};
  net::Timer drain_timer_{loop_, [this] { drain_time_over(); }};
  UniqueFunction<void()> on_drained_;
  MonoTime hand_over_by_{};
  net::Timer hand_over_timer_{loop_, [this] { try_to_hand_over(); }};
  UniqueFunction<void(std::vector<HandedConnection>)> on_handed_over_;
  PathProbes probes_{*this};
  OnMovable on_movable_;
  net::Timer retire_timer_{loop_, [this] { move_settled(); }};
};

}  // namespace mesh::proxy
