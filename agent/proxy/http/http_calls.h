// HttpCalls: the HTTP requests of one connection, by HTTP/1.1 or HTTP/2. Each goes to an instance of its own: that of a local program
// to the instance whose turn it is, through its host's agent or here; that of another agent to the instance that it names.
//
// Policy is asked for each request where the instance is, and again when it changes: a request that is not allowed any more ends.
//
// Worker loop only. on_end or on_switched is called once, from the loop, and may hand the object to destroy_later().
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "agent/proxy/auth/admission.h"
#include "agent/proxy/http/call/http_call.h"
#include "agent/proxy/limits/idle_connections.h"
#include "agent/proxy/telemetry/metrics.h"
#include "base/local_ptr.h"
#include "base/telemetry/metrics.h"
#include "net/http/stream.h"
#include "net/socket/stream_share.h"

namespace mesh::proxy {

class WorkerContext;

class HttpCalls final : net::HttpServerObserver, OpenFlowTable::Requests {
 public:
  using OnEnd = UniqueFunction<void(EndReport)>;
  // A request after which another protocol is spoken, and the connections on which it is.
  struct Switched {
    net::HttpConnection client;
    net::HttpConnection server;
    ServiceName service;   // whose instance it is
    std::string instance;  // of this host; empty: another one's
    AllowedRequest request;
    model::Timeouts timeouts;
    std::optional<Peer> peer;  // the other agent
    InstanceUse use;
    BreakerPlace place;
    bool websocket = false;
    InboundSlot inbound_slot{};
    std::shared_ptr<void> service_slot{};
  };
  struct Totals {
    std::uint64_t requests = 0;
    std::uint64_t sent = 0;      // bytes of bodies, to the destination
    std::uint64_t received = 0;
  };
  // What outlasts a client's silence.
  struct Kept {
    Totals totals;
    std::shared_ptr<Breaker> breaker;  // it lives while somebody has it, and so does what it has learnt
  };
  using OnSwitched = UniqueFunction<void(Switched)>;

  // early: what was read from the client already. share: of its party.
  HttpCalls(WorkerContext& worker, HttpOrigin from, std::unique_ptr<net::ByteStream> client, Bytes early, std::shared_ptr<net::StreamShare> share, OnEnd on_end, OnSwitched on_switched);
  // Of no client's connection: for ask_once(), after whose end on_end is called.
  HttpCalls(WorkerContext& worker, HttpOrigin from, OnEnd on_end);
  ~HttpCalls() override;
  HttpCalls(const HttpCalls&) = delete;
  HttpCalls& operator=(const HttpCalls&) = delete;

  // The caller starts the request.
  HttpCall& add(std::unique_ptr<net::HttpStream> client, net::HttpRequest&& head, bool ends);
  // One request by this way, without retries. timeout: of all of it. on_end may be called from inside.
  void ask_once(std::unique_ptr<net::HttpStream> client, net::HttpRequest head, bool ends, std::shared_ptr<const model::RouteWay> way, Duration timeout, bool has_session = false);
  void tally_waiting();
  // How long the oldest complete request has had no response.
  [[nodiscard]] Duration waiting() const;
  // Policy or instances have changed.
  void recheck();
  // Lets go of the client and of every request. Nobody is called any more. why: for their spans.
  void stop(const EndReport& why);
  // As net::HttpServerSession has them. Clients of WebSockets that are streams of this connection are asked to close them.
  void hold(MonoTime deadline);
  [[nodiscard]] bool releasable() const { return !login_ && session_->releasable(); }
  [[nodiscard]] std::optional<net::HttpConnection> release();
  void shut_down(MonoTime deadline);
  [[nodiscard]] bool silent() const { return calls_.empty() && !login_ && session_->silent(); }
  // REQUIRES an ingress client. Tells it what the connection holds; with a report, the connection must be closed.
  [[nodiscard]] std::optional<EndReport> report_usage() const;
  [[nodiscard]] const Totals& totals() const { return totals_; }
  [[nodiscard]] std::vector<HttpCall*> running() const;
  [[nodiscard]] Kept kept() const { return {totals_, breaker_}; }
  void go_on_from(const Kept& before) { std::tie(totals_, breaker_) = std::tie(before.totals, before.breaker); }
  [[nodiscard]] WorkerContext& worker() const { return worker_; }
  [[nodiscard]] const HttpOrigin& origin() const { return from_; }
  [[nodiscard]] HttpHandles& metrics() const { return *metrics_; }
  [[nodiscard]] bool at_gateway() const { return at_gateway_; }
  // How long an answer took, for the limit that adapts itself.
  void learn(Duration took, MonoTime now);
  [[nodiscard]] const std::string& port() const { return from_.port; }
  [[nodiscard]] const net::Endpoint& client() const { return from_.address; }
  [[nodiscard]] const std::string& client_text() const { return client_text_; }
  [[nodiscard]] bool is_mirror() const { return session_ == nullptr; }  // nobody's connection: ask_once()
  // What the caller's service-defaults say of the service now; null: nothing.
  [[nodiscard]] const model::UpstreamSettings* upstream();
  [[nodiscard]] const std::shared_ptr<Breaker>& breaker() const { return breaker_; }  // set if upstream() has limits
  // As WorkerContext::take_inbound_slot(), but all requests of this connection to the instance share one slot.
  [[nodiscard]] Result<InboundSlot> share_inbound_slot(const LocalInstance& instance);
  // Counts another agent's connection against limits.max_connections until it has no request left. An upgrade or a login
  // occupies a connection to the application, so it counts until it ends, and also against the default limit. Error Overloaded.
  [[nodiscard]] Status hold_service_slot(const net::HttpRequest& head);
  // Intentions have allowed a request, so the connection no longer counts as BudgetScope::Unauthorized.
  void on_authorized() { unauthorized_slot_.reset(); }
  // Called for a request with NTLM or Negotiate credentials. http1: the client speaks HTTP/1.1.
  void bind_login(bool http1);
  [[nodiscard]] BoundLogin* login() const { return login_.get(); }  // null before that
  // Whether the request may use or create a login that belongs to a connection.
  [[nodiscard]] bool is_login(const net::HttpRequest& head) const { return login_ != nullptr || carries_connection_login(head.headers); }

  // For HttpCall.
  void share_server(net::HttpStream& server, std::size_t piece_bytes);
  // The caller's unread responses exceed the agent's whole budget, so it may start no more requests.
  [[nodiscard]] bool overflows() const { return share_ != nullptr && share_->overflows(); }
  void sent(std::size_t bytes);
  void received(std::size_t bytes);
  void count_retry(bool granted);
  void switched(const HttpCall& call, net::HttpConnection client, net::HttpConnection server, InstanceUse use, BreakerPlace place);
  void finished(const HttpCall& call, const EndReport& report);
  [[nodiscard]] bool is_ending() const { return ending_; }
  // Asks the client to send its next requests on a new connection.
  void ask_to_reconnect() {
    if (session_) session_->shut_down(kNever);
  }

 private:
  // Requests that ended normally in this turn of the loop. They are published after their responses were sent.
  struct Completed : Recycled {
    std::size_t references = 0;
    HttpCalls* owner = nullptr;  // null: destroyed
    RecycledVector<std::pair<std::unique_ptr<HttpCall>, Duration>> calls;
    std::size_t published = 0;
  };

  void on_request(std::unique_ptr<net::HttpStream> stream, net::HttpRequest head, bool ends) override;
  void on_malformed(ByteView input) override;
  void on_closed(const Status& why) override;
  void add_open_flows(OpenFlows& flows) const override;
  void go_away();
  void follow_frontend();
  [[nodiscard]] bool limits_connections() const;  // the service does
  [[nodiscard]] Status take_service_slot(bool force);
  void on_idle();

  // Once for each request, at its end: count(), then publish().
  void record(const HttpCall& call, const EndReport& report);
  // Metrics and quotas, so that a client that has its response finds it counted.
  void count(const HttpCall& call, const EndReport& report, Duration took);
  // The traffic history, log, spans and taps.
  void publish(const HttpCall& call, const EndReport& report, Duration took);
  void publish_after_sends(std::unique_ptr<HttpCall> call, Duration took);
  void publish_completed();
  void log(const HttpCall& call, const EndReport& report, Duration took) const;

  WorkerContext& worker_;
  HttpOrigin from_;  // after construction, only follow_frontend() changes it
  std::weak_ptr<const ProxySnapshot> frontend_checked_;
  const std::string client_text_ = from_.address.to_string();
  const bool at_gateway_;  // the destination is a gateway's listener
  OnEnd on_end_;
  OnSwitched on_switched_;
  const std::shared_ptr<HttpHandles> metrics_;
  std::vector<std::unique_ptr<HttpCall>> calls_;  // each at its HttpCall::slot()
  LocalPtr<Completed> completed_;                 // null if there are none
  Totals totals_;
  bool ending_ = false;  // held, or shut down
  bool limited_ = false;  // the client is an agent, and limits_connections() at the last recheck
  bool sent_proxy_header_ = false;
  std::shared_ptr<const UpstreamTable> upstreams_;  // from which upstream_ is
  std::shared_ptr<const model::UpstreamSettings> upstream_;
  std::shared_ptr<Breaker> breaker_;  // with limits of upstream_
  std::vector<std::pair<std::string, InboundSlot::weak_type>> inbound_slots_;  // by instance ID
  std::shared_ptr<void> service_slot_;
  std::shared_ptr<void> unauthorized_slot_;
  std::optional<IdleConnections::Entry> idle_entry_;  // from the first HTTP/2 request of an agent
  std::shared_ptr<net::StreamShare> share_;
  std::unique_ptr<BoundLogin> login_;
  std::unique_ptr<net::HttpServerSession> session_;
};

}  // namespace mesh::proxy
