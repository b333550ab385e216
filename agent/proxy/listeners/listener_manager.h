// Owns a worker's listeners, keeps those of services and containers in step with the snapshot, and adds what
// they accept to the connection table. Worker loop only.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "agent/proxy/listeners/connection_table.h"
#include "net/socket/tcp.h"

namespace mesh::proxy {

struct ListenerOptions {
  bool primary = false;  // this worker opens the upstream listeners and reports failures
  ReservedPaths reserved_paths{};
};

class ListenerManager {
 public:
  ListenerManager(ConnectionTable& table, ListenerOptions options)
      : table_(table), options_(std::move(options)) {}

  // Before the loop runs. Connections wait in the kernel until start(). Port 0 selects any port.
  [[nodiscard]] Status listen(const net::Endpoint& outbound, const net::Endpoint& inbound);
  [[nodiscard]] Result<std::uint16_t> listen_ipv6(std::uint16_t port);
  [[nodiscard]] const net::StreamListener& outbound() const { return *outbound_; }
  [[nodiscard]] const net::StreamListener& inbound() const { return *inbound_; }

  // Returns false if the listeners are already started, or closing.
  bool start();
  void update(const ProxySnapshot& before);
  void accept_pooled(PooledConnection connection, ByteView data);
  void watch_direct(std::function<void(const DirectListenerStates&)> on_change);

  // Applications on this host can still connect.
  void close_public();
  void close_all();

 private:
  enum class Phase : std::uint8_t { Starting, Serving, LocalOnly, Closed };
  struct Listener {
    ServiceBind bind;
    std::unique_ptr<net::StreamListener> socket{};  // null if it could not be opened
    std::string failure{};                          // of the last attempt to open it
  };

  [[nodiscard]] Result<std::unique_ptr<net::StreamListener>> listen_outbound(const net::Endpoint& address);
  void update_services();
  void open_services();
  void open_service(Listener& listener);
  void report_direct();
  void update_containers();
  void open_containers();
  [[nodiscard]] bool admit(Direction direction, net::Stream& stream);
  void accept(const ServiceBind* bind, std::unique_ptr<net::Stream> stream);

  ConnectionTable& table_;
  WorkerContext& worker_ = table_.worker();
  const ListenerOptions options_;
  Phase phase_ = Phase::Starting;
  std::unique_ptr<net::StreamListener> outbound_;
  std::unique_ptr<net::StreamListener> outbound_ipv6_;  // may be null
  std::unique_ptr<net::StreamListener> inbound_;
  // A socket's callback points at its bind, so entries are moved only as nodes.
  std::map<net::Endpoint, Listener> services_;
  std::map<net::SharedFd, Listener> containers_;             // all workers share these sockets
  std::set<std::pair<std::string, std::string>> conflicts_;  // owners and reasons, as last logged
  DirectListenerStates direct_states_;                       // as last reported
  std::function<void(const DirectListenerStates&)> on_direct_states_;
  net::Timer service_retry_{worker_.loop(), [this] { open_services(); }};
  net::Timer container_retry_{worker_.loop(), [this] { open_containers(); }};
};

}  // namespace mesh::proxy
