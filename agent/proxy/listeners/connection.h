// What outbound and inbound connections share: registration at their worker from the first moment, the re-check of policy,
// the relay, and one end with a reason that is counted and logged.
//
// A client of HTTP/1.1 that is silent between two requests rests: nothing is kept of HTTP until its next byte.
//
// Life: accepted -> deciding -> relaying -> finished. finish() may be called from inside any callback of a part (stream,
// timer, dial): it lets go of all parts, and the worker destroys the object after the callback. Worker loop only.
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>

#include "agent/proxy/snapshot/direct_target.h"
#include "agent/proxy/limits/breaker.h"
#include "agent/proxy/limits/budgets.h"
#include "agent/proxy/balancing/candidates.h"
#include "agent/proxy/balancing/sessions.h"
#include "agent/proxy/telemetry/metrics.h"
#include "agent/proxy/auth/admission.h"
#include "agent/proxy/tcp/relay.h"
#include "agent/proxy/transport/tcp_pool.h"
#include "agent/proxy/listeners/rounds.h"
#include "agent/proxy/snapshot/snapshot.h"
#include "base/schema/message.h"
#include "model/policy/authorize.h"
#include "model/telemetry/connection.h"
#include "model/service/service.h"
#include "net/socket/byte_stream.h"

namespace mesh::proxy {

class ConnectionTable;
class HttpCalls;
class IngressClient;
class OpenCalls;
class TurnMeter;
class WorkerContext;
struct ConnectionState;
struct HandedConnection;
struct Outsider;
struct TalliedInstance;

class Connection : private Rounds::Visited {
 public:
  Connection(ConnectionTable& table, Direction direction);
  virtual ~Connection();
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  virtual void start() = 0;
  // The worker's snapshot has other rules or instances: ends the connection if it is no longer allowed.
  void recheck();
  // Ends a person's connection to this forwarding host if its token or the host's role has ended.
  void recheck_person();
  // Ends the connection if the other agent's certificate does not count any more: its node was removed, or its chain
  // leads to one of these roots (the hashes of their keys), which are not believed any more.
  void recheck_peer(std::span<const Bytes> removed_roots);
  [[nodiscard]] const Bytes* peer_root() const { return peer_ ? &peer_->root_key_hash : nullptr; }
  // Keeps the service of an outbound connection loaded.
  void report_use() const;
  // Adds what the connection has carried since the last call, and what it waits for, to the CallTally.
  void tally_in_flight();
  // Closes an HTTP connection that is pinned to this port once its requests have ended, as the instance's exit would.
  void on_instance_down(model::InstanceHash instance, const std::string& port);
  // Resets both sides and finishes.
  void cut(EndReport report);
  // So that another process can go on with it: no further request begins here. What is not settled by the deadline ends.
  void hold(MonoTime deadline);
  // The agent ends: HTTP clients hear of it and go when their requests are answered, those of WebSocket at once; programs' own protocols end as they like.
  void drain(MonoTime deadline);
  // Nothing is under way that would be lost by hand_over().
  [[nodiscard]] bool settled() const;
  // Gives the connection to another process: nothing happens here any more. Nothing: its bytes do not flow (yet).
  [[nodiscard]] std::optional<HandedConnection> hand_over();

  // Its client is not a program of this host.
  [[nodiscard]] virtual bool from_elsewhere() const { return direction_ == Direction::Inbound; }
  [[nodiscard]] Direction direction() const { return direction_; }
  [[nodiscard]] const CallerName& source() const { return source_; }
  [[nodiscard]] const ServiceName& destination() const { return destination_; }
  [[nodiscard]] model::LiveConnection live() const;
  void add_open_calls(OpenCalls& calls) const;

 protected:
  // Lets go of everything that could call back, but the relay. The streams are reset.
  virtual void release() = 0;
  virtual void on_finish(const EndReport&) {}  // precedes release()
  // A UDP tunnel is never handed over. It ends in an orderly way instead when the process drains or is replaced.
  virtual void wind_down() {}
  virtual void describe(model::LiveConnection&) const {}

  [[nodiscard]] bool finished() const { return finished_; }
  // That of the other agent's certificate; empty if there is none.
  [[nodiscard]] std::string_view peer_node_id() const { return peer_ ? std::string_view(peer_->node_id) : std::string_view(); }
  // Takes a place of the caller's budget at the service. Error Overloaded. Once.
  // `client` gives one user or network behind source_ a separate budget, such as " uid 7".
  [[nodiscard]] Status admit(const ServiceName& service, std::string_view client = {}, bool anyway = false, BudgetScope scope = BudgetScope::Both);
  // The `client` of admit() for an ingress client.
  [[nodiscard]] static std::string outside_client(const net::Endpoint& address);
  // From here on recheck() holds the connection to policy: destination_ is the service, instance_ one of this node.
  [[nodiscard]] model::Decision decide(const std::string& id, const LocalInstance* instance);
  // An instance of another node is tried: policy is its node's.
  void leave_local() {
    instance_.clear();
    open_flow_.reset();
  }
  // Counts the connection against the instance's limit, if it has one. A report is a rejection.
  [[nodiscard]] std::optional<EndReport> take_inbound_slot(const LocalInstance& instance);
  // The other agent's certificate was found good by this bundle, and is checked again from here on. A report: it does not
  // count any more already, or its node was removed (PeerNoLongerTrusted), and the connection must end.
  [[nodiscard]] std::optional<EndReport> take_peer(const net::TrustBundle& found_good_by, Peer peer);
  // timeouts: those of the service; without idle and half_close where another node has the instance, and keeps them.
  void relay(std::unique_ptr<net::ByteStream> source, std::unique_ptr<net::ByteStream> destination,
             const RelayStart& start, const model::Timeouts& timeouts);
  // Or each request to an instance of its own. port: outbound, of the service, by name; early: read from the client already.
  void serve_http(const std::string& port, std::unique_ptr<net::ByteStream> client, Bytes early = {});
  // Or every request gets this answer, for a while.
  void refuse_http(EndReport report, std::unique_ptr<net::ByteStream> client);
  // Instead of all that: as another process left it.
  void go_on(const ConnectionState& before, std::unique_ptr<net::ByteStream> source, std::unique_ptr<net::ByteStream> destination);
  void go_on(const ConnectionState& before, std::unique_ptr<net::ByteStream> client);
  void finish(EndReport report);
  void count_call(model::ReasonCode reason);
  [[nodiscard]] std::uint64_t session_key() const;  // in the SessionTable

  struct Person {
    std::string token;  // its accessor
    BreakerPlace slot{};
  };
  // Counts the connection against the limit of source_. REQUIRES person_.
  [[nodiscard]] bool take_person_slot(std::uint32_t max);

  // A connection that does not carry HTTP is a call. It is counted when it ends or has been open for a second,
  // unless it is still waiting for a response that the instance normally sends.
  enum class CallState : std::uint8_t { None, Pending, Counted };

  ConnectionTable& table_;
  WorkerContext& worker_;
  CallerName source_;        // proven name; empty: not known yet
  ServiceName destination_;  // service called; empty: not known yet
  model::InstanceHash pinned_ = model::kAnyInstance;  // outbound: the instance that the client addressed
  net::Address frontend_;                             // outbound: the frontend that selected it; port 0 if none
  net::Address captured_;                             // outbound: the registered address that did; port 0 if none
  std::optional<net::IpAddress> container_ip_;        // outbound: set if the client is in a container
  Party party_;              // what it counts for, once admitted
  BreakerPlace upstream_place_;  // as a connection, or as the request that ended its HTTP
  InboundSlot inbound_slot_;
  std::shared_ptr<void> service_slot_;  // of the request that ended its HTTP; see HttpCalls::hold_service_slot()
  InstanceUse use_;              // outbound, while bytes flow
  SessionTable::Hold session_;   // likewise, of pinned_, if the service has port ranges
  std::shared_ptr<const Outsider> outsider_;  // null: it has come by no ingress
  std::shared_ptr<IngressClient> ingress_client_;  // likewise, but set from the accept
  std::unique_ptr<Person> person_;              // set if its client is a person's workstation
  std::shared_ptr<const DirectTarget> direct_;  // set if its listener leads to one instance
  std::optional<PoolLease> lease_;            // set if the leg to the other agent is mesh-tcp/2
  std::shared_ptr<const MeshEndpoint> tried_;  // the last instance, if the worker's CallTally is enabled
  std::string subset_;                         // likewise
  std::uint64_t response_key_ = 0;             // in the worker's ResponseHistory; 0: responses are not tracked
  CallState call_state_ = CallState::None;
  bool tallied_open_ = false;

 private:
  class Resting;
  struct TalliedBytes {
    std::uint64_t sent = 0;
    std::uint64_t received = 0;
  };
  Duration visit(MonoTime now) override;
  Duration visit_relay(MonoTime now);
  [[nodiscard]] bool awaits_response() const;
  [[nodiscard]] bool record_response();
  [[nodiscard]] bool is_tallied_here() const;
  [[nodiscard]] TalliedInstance tallied_instance() const;
  void tally_turns();
  void tally_open();
  void tally_end(model::ReasonCode reason) const;
  [[nodiscard]] Duration rest_delay() const;
  Duration rest_if_silent();
  void wake(ByteView first);
  void end_rest();
  void return_to_pool();
  void start_relay(std::unique_ptr<net::ByteStream> source, std::unique_ptr<net::ByteStream> destination, const RelayStart& start, const model::Timeouts& timeouts);
  [[nodiscard]] model::Decision authorize_now() const;
  void make_relay(std::unique_ptr<net::ByteStream> source, std::unique_ptr<net::ByteStream> destination, Duration idle, Duration half_close);
  void start_http(const std::string& port, std::unique_ptr<net::ByteStream> client, Bytes early, std::optional<EndReport> refusal = std::nullopt);
  void take_state(const ConnectionState& before, const net::Endpoint& client);
  void fill_state(ConnectionState& state) const;
  void note_audit(const model::Decision& decision);
  void hold_flow(const model::Decision& decision);
  void log_end(const EndReport& report) const;
  void show_end(const EndReport& report) const;
  void log_refused(const EndReport& report) const;

  const Direction direction_;
  MonoTime accepted_at_;
  std::string instance_;  // set: decided here, on this node
  std::optional<Peer> peer_;  // none: no other agent (yet)
  std::unique_ptr<const AllowedRequest> request_;  // after which the two speak another protocol than HTTP; null: they never spoke it
  AdmissionState admission_;
  OpenFlowTable::Hold open_flow_;  // while it is admitted to instance_
  bool finished_ = false;
  bool has_tcp_limits_ = false;
  std::uint8_t rest_doublings_ = 0;
  std::uint32_t requests_seen_ = 0;  // at the last visit
  TalliedBytes tallied_;             // by tally_in_flight()
  std::unique_ptr<TurnMeter> turns_;  // with a relay, unless HTTP has switched to it
  std::unique_ptr<Relay> relay_;
  std::unique_ptr<HttpCalls> http_;
  std::unique_ptr<Resting> resting_;  // instead
};

}  // namespace mesh::proxy
