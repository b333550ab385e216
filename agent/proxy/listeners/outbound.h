// A connection that a local program made to a mesh address, or to the address of an upstream, or a client from outside the mesh to
// an ingress, or a person through ports.forward (outbound_person.cc). Worker loop only.
//
// Steps: who calls (kernel; from outside: the service that lets it in) -> where to (route; ingress.h) -> which instances (candidates) -> one after the other until one connects,
// bounded in number and time; the last one gets silence_timeout -> relay. An instance of this node is authorized here and dialled directly; another one is
// asked for at its host. A connection to an instance's own address tries no other. What policy denies is not tried elsewhere. When all fail the program's connection is reset.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "agent/proxy/balancing/attempts.h"
#include "agent/proxy/balancing/retry_policy.h"
#include "agent/proxy/limits/breaker.h"
#include "agent/proxy/listeners/connection.h"
#include "agent/proxy/balancing/service_loader.h"
#include "agent/proxy/listeners/ingress.h"
#include "agent/proxy/transport/program_dial.h"
#include "agent/proxy/listeners/proxy_header_reader.h"
#include "agent/proxy/transport/remote_dial.h"
#include "net/socket/tcp.h"

namespace mesh::proxy {

inline constexpr std::size_t kEarlyBytesMax = 16 * 1024;  // of the program, sent before the status and kept until then

class FrontendWait;
struct ForwardedClient;
struct NegotiatedCall;

class OutboundConnection final : public Connection, public DialObserver, net::StreamObserver {
 public:
  // bind: the listener was made for it; null: a mesh address.
  OutboundConnection(ConnectionTable& table, std::unique_ptr<net::Stream> client, const ServiceBind* bind);
  OutboundConnection(ConnectionTable& table, std::unique_ptr<net::ByteStream> client, const ForwardedClient& request);
  ~OutboundConnection() override;

  void start() override;
  [[nodiscard]] bool from_elsewhere() const override { return is_ingress() || person_; }

 private:
  struct Tries {
    std::shared_ptr<const model::RouteChain> chain;           // of the service; null: none
    std::shared_ptr<const model::UpstreamSettings> upstream;  // what the caller says of the service; null: nothing
    Attempts attempts;
    RetryPolicy retry;
    MonoTime began{};  // the last one
    MonoTime deadline{};
    bool waits = false;  // the last one has no alternative, so it may last until the deadline
    std::optional<std::uint64_t> sticky;
    bool in_session = false;  // the caller keeps to one instance
    model::InstanceHash preferred = model::kAnyInstance;
    std::optional<net::Timer> recheck;  // whether it has one by now
    EndReport last_failure;
    bool retry_due = false;  // last_failure counts as retried if another attempt follows
    ServiceName service;  // that the client called; destination_ follows the attempts
    std::unique_ptr<ProgramDial> connect;
    std::unique_ptr<RemoteDial> dial;
    std::unique_ptr<net::StreamConnect> bypass;
  };

  [[nodiscard]] bool is_ingress() const { return bind_ && bind_->ingress != nullptr; }
  void start_for_person();
  void call_as_person();
  void report_connected();
  void report_refusal(const EndReport& report);
  void on_finish(const EndReport& report) override { if (person_ && client_) report_refusal(report); }
  void route(const net::Stream& client);
  void await_frontend(EndReport failure, UniqueFunction<void()> retry);
  void let_in();
  [[nodiscard]] bool count_client(bool is_proxy);
  void on_proxy_header(std::optional<EndReport> failure);
  void load_backends();
  void greet();
  void await_service(const std::string& service, UniqueFunction<void()> then, ServiceWait::For what = ServiceWait::For::Instances);
  void await_certificate();
  [[nodiscard]] std::optional<EndReport> pin_instance();
  [[nodiscard]] std::optional<EndReport> pin_backend();
  [[nodiscard]] std::optional<EndReport> pin_negotiated();
  void join_session();
  void try_next_target(EndReport report);
  void bypass_mesh();
  [[nodiscard]] std::string destination_port() const;  // for the instance's agent
  [[nodiscard]] std::string local_client_label() const;
  void greeted(IngressGreeting::Outcome outcome);
  void call_unloaded(const std::string& client, EndReport failure);
  void call(const std::string& client);
  std::optional<EndReport> find_way(const net::Stream& client);
  // dialled: the stream's own address; becomes what it was before a redirect. For the address of an instance, this
  // sets destination_ and instance_address_ instead of returning a route. For a frontend, it sets frontend_.
  const Route* find_mesh_route(net::Endpoint& dialled);
  void next_attempt();
  void tally_attempt();
  void try_local(const MeshEndpoint& endpoint);
  void try_agent(const MeshEndpoint& endpoint);
  void try_remote(const MeshEndpoint& endpoint, bool native);
  [[nodiscard]] bool sends_plain_text() const;
  [[nodiscard]] bool is_native_stream() const;
  void recheck_alternatives();
  void local_connected(Result<std::unique_ptr<net::ByteStream>> result, model::ProxyProtocol header);
  void attempt_failed(EndReport report, const Setback& setback = {Setback::Kind::Unreachable});
  void refuse(EndReport report);
  void no_longer_pending();
  [[nodiscard]] std::string with_caller(std::string text) const;
  [[nodiscard]] Asked asked() const;
  [[nodiscard]] bool has_gateway_limits() const { return is_ingress() && bind_->ingress->upstream != nullptr; }
  [[nodiscard]] std::optional<EndReport> take_place();

  // The client before the status (StreamObserver).
  void on_data(ByteView data) override;
  void on_end() override;
  void on_failed(const Error& error) override;
  // On a direct connection, the application would read what was sent before a reset.
  [[nodiscard]] bool has_bytes_to_deliver() const { return tries_ != nullptr && !early_.empty() && !from_elsewhere(); }

  [[nodiscard]] ByteView early_bytes() const override { return early_; }
  void on_dial_done(std::unique_ptr<net::ByteStream> stream, ByteView rest) override;
  void on_dial_failed(DialFailure failure) override;

  void release() override;

  std::unique_ptr<net::Stream> accepted_;  // until start()
  std::unique_ptr<ProxyHeaderReader> proxy_header_;
  bool tls_offloaded_ = false;  // becomes Outsider::tls_offloaded
  std::unique_ptr<IngressGreeting> greeting_;
  std::unique_ptr<net::ByteStream> client_;
  std::unique_ptr<const ServiceBind> bind_;  // null: a mesh address
  CallerFacts caller_;
  // Of the time of the call; let go of when bytes flow.
  ProxySnapshotPtr snapshot_;
  std::string port_;
  std::optional<net::Address> instance_address_;  // the mesh address, if it belongs to one instance
  model::Protocol declared_protocol_ = model::Protocol::Tcp;  // of the route
  std::unique_ptr<ServiceWait> loading_;
  std::unique_ptr<FrontendWait> frontend_wait_;
  std::unique_ptr<NegotiatedCall> negotiated_;  // set if the dialed port may be in a range
  std::unique_ptr<Tries> tries_;  // null: none is made here, as for HTTP, or bytes flow
  Bytes early_;
  MonoTime early_at_{};           // when it began to arrive during a dial
  std::size_t header_bytes_ = 0;  // at its front, which the agent added
  std::uint16_t backend_port_ = 0;  // of a frontend's backend, if port_ is kAnyPort
  bool client_ended_ = false;
  bool pending_ = false;  // counts as being set up
};

}  // namespace mesh::proxy
