// IngressGreeting: a client from outside the mesh, from its accept until it is known which service it wants.
//
// Steps: may this address call -> which service: the one that the ingress is for, or by the server name, in the client's first
// message (its bytes are passed on as they are) or in the TLS that ends here. Who does not say in time whom he wants is let go, and
// of those who have not said it there are so many at most, hosts with few of them last (IngressBudgets::pending).
//
// Worker loop only. on_done is called once, never from inside the constructor, and may destroy the object. Destroying resets the
// client.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <variant>

#include "agent/proxy/listeners/connection.h"
#include "agent/proxy/http/forwarded.h"
#include "net/socket/tcp.h"
#include "net/loop/timer.h"
#include "net/tls/alert.h"
#include "net/tls/handshake.h"

namespace mesh::proxy {

class IngressGreeting final : net::StreamObserver {
 public:
  struct Guest {
    ServiceName service;
    std::unique_ptr<net::ByteStream> client{};  // does not read
    Bytes early{};                              // what it sent already, for the service
    Outsider outsider{};
  };
  using Outcome = std::variant<Guest, EndReport>;
  using OnDone = UniqueFunction<void(Outcome)>;

  // REQUIRES bind.ingress.
  IngressGreeting(WorkerContext& worker, std::unique_ptr<net::Stream> client, ServiceBind bind, OnDone on_done);
  ~IngressGreeting() override;
  IngressGreeting(const IngressGreeting&) = delete;
  IngressGreeting& operator=(const IngressGreeting&) = delete;

 private:
  [[nodiscard]] std::optional<Outcome> begin();
  void ask();
  void end_tls();
  void secured(Result<std::unique_ptr<net::TlsStream>> result);
  void on_data(ByteView data) override;
  void on_end() override;
  void on_failed(const Error& error) override;
  void on_timer();
  void refuse(EndReport report, std::optional<net::Alert> alert = std::nullopt);
  void finish(Outcome result);

  WorkerContext& worker_;
  std::unique_ptr<net::Stream> client_;
  ServiceBind bind_;
  OnDone on_done_;
  std::optional<Outcome> at_once_;    // known from the start
  std::optional<std::string> host_;  // for which it has a place in IngressBudgets::pending
  Bytes early_;
  std::size_t wanted_ = 0;  // bytes, before it is worth to look at them again
  net::Timer timer_;
  std::unique_ptr<net::TlsHandshake> handshake_;
};

[[nodiscard]] bool is_in(const std::vector<net::IpNetwork>& networks, const net::IpAddress& client);
// The service that a client gets to that asks for this server name (empty: for none); null: none.
[[nodiscard]] const ServiceName* service_for(const ServiceBind& bind, std::string_view server_name);
// A listener that terminates TLS needs the protocols of all its backends to choose ALPN.
[[nodiscard]] std::set<std::string> unloaded_tls_backends(const ProxySnapshot& snapshot, const ServiceBind& bind);

}  // namespace mesh::proxy
