// The stages that an HTTP request passes before it is forwarded. A stage is a callable that takes a
// StageContext and returns a Step. Those with per-request state are declared here and stored inside the
// HttpCall. The sequences are at the ends of arrival_stages.cc and attempt_stages.cc. Worker loop only.
#pragma once

#include <bitset>
#include <memory>
#include <optional>
#include <string>

#include "agent/proxy/auth/client_ip.h"
#include "agent/proxy/balancing/attempts.h"
#include "agent/proxy/balancing/sticky.h"
#include "agent/proxy/http/bound_login.h"
#include "agent/proxy/http/filters/filter.h"
#include "agent/proxy/http/filters/policy.h"
#include "agent/proxy/http/http_trace.h"
#include "agent/proxy/http/request_terms.h"
#include "agent/proxy/limits/breaker.h"

namespace mesh::proxy {

class HttpCall;
class HttpCalls;

struct HttpAttempt {
  std::string instance{};  // set if the instance is local
  std::string endpoint{};  // for display
  MonoTime began{};
  MonoTime asked{};              // when the instance got the request
  MonoTime answered{};           // when successful response headers were handled
  BreakerPlace waits{};          // held while waiting for a connection
  bool beside = false;           // a hedged attempt, which must not pause
  bool silent = false;           // the transport has reported silence, and no connection was opened since
  bool bound_to_client = false;  // `dedicated` lasts as long as the client's connection
  bool delivered = false;    // a body of more than kReplayBytesMax is known to have reached the application
  bool half_closed = false;  // the application was told that the client has closed its side
  // Set if the request travels on a connection that serves only its client. Valid while the request is open.
  const HttpPools::Agent* dedicated = nullptr;
  FairQuota::Slot
      reserve_slot{};  // set if it uses the connections that an application reserves for other addresses
  // From the limits of a local instance.
  InboundSlot inbound_slot{};
  Duration timeout{};
  MonoTime deadline = kNever;  // set once the request is complete

  // Gives up the attempt's share of all limits.
  void release() {
    waits.release();
    inbound_slot.reset();
    reserve_slot.reset();
    deadline = kNever;
  }
};

enum class Step : std::uint8_t { Continue, Pause, Respond };

// Lives on the stack for one run of a sequence.
struct StageContext {
  WorkerContext& worker;
  HttpCalls& connection;
  const HttpOrigin& from;
  HttpCall& call;
  ProxiedRequest& request;
  HttpAttempt& attempt;
  Attempts& instances;

  // Results, for later stages and the HttpCall.
  std::string_view port{};
  const LocalInstance* instance = nullptr;
  const net::Endpoint* address = nullptr;
  std::unique_ptr<net::HttpStream> upstream{};
  std::optional<EndReport> response{};

  Step respond(EndReport report) {
    response = std::move(report);
    return Step::Respond;
  }
  [[nodiscard]] const ServiceName& service() const { return instances.service(from.destination); }
  // The caller's limits and passive health check for this request. Null if there are none.
  [[nodiscard]] const model::UpstreamSettings* upstream_settings() const;
  // REQUIRES upstream_settings() with limits. Fails with Overloaded.
  [[nodiscard]] Result<BreakerPlace> take_breaker_slot(BreakerKind kind,
                                                       std::optional<std::uint32_t> max) const;
};

// Runs the stages in order until one pauses or responds.
Step run_stages(StageContext& context, auto&& first, auto&&... rest) {
  const Step step = first(context);
  if constexpr (sizeof...(rest) != 0)
    if (step == Step::Continue) return run_stages(context, rest...);
  return step;
}

class TraceStage {
 public:
  Step operator()(StageContext& context);
  [[nodiscard]] HttpTrace* get() const { return trace_.get(); }  // null if tracing is off

 private:
  std::unique_ptr<HttpTrace> trace_;
};

// Matches a route, picks a split and rewrites the path.
class RouteStage {
 public:
  Step operator()(StageContext& context);
  void preset(std::shared_ptr<const model::RouteWay> route) { way_ = std::move(route); }
  [[nodiscard]] const std::string& cookie() const { return sticky_.set_cookie; }  // for the response
  [[nodiscard]] const model::RouteWay* way() const { return way_.get(); }         // null without routes
  [[nodiscard]] std::optional<std::uint64_t> hash() const { return sticky_.number; }

 private:
  std::shared_ptr<const model::RouteWay> way_;
  Sticky sticky_;
};

// Combines the timeout, retry and gRPC settings of the service, the route and the request headers.
class SettingsStage {
 public:
  Step operator()(StageContext& context);
  void preset(Duration timeout) { terms_.timeout = timeout; }
  [[nodiscard]] const RequestTerms& terms() const { return terms_; }
  [[nodiscard]] const ServiceSettings& get() const { return settings_; }

 private:
  RequestTerms terms_;
  ServiceSettings settings_;
};

// The circuit breaker's limit on concurrent requests.
class BreakerStage {
 public:
  Step operator()(StageContext& context);
  BreakerPlace release() { return std::move(slot_); }

 private:
  BreakerPlace slot_;
};

// Runs the Destination filters for an attempt at a local instance, and pauses for their waits.
class DestinationStage {
 public:
  Step operator()(StageContext& context);
  Step resume(StageContext& context, std::size_t next);  // `next` is an index in the FilterChain
  // Detaches the filters of another service, and those that have not accepted the request.
  void on_selected(StageContext& context) {
    if (attached_) detach_stale(context);
  }

 private:
  struct Attached {
    std::string service;
    std::size_t first;                             // in the FilterChain: where this phase's filters begin
    std::size_t accepted;                          // and where those end that have accepted the request
    std::bitset<kDestinationFilterBits> passed{};  // by position in destination_filters()
    // Where the attempt has paused.
    std::size_t position = 0;
    std::string port{};
    bool had_address = false;
  };

  Step run(StageContext& context, std::size_t position);
  Step await_filters(StageContext& context, std::size_t next);
  void detach_stale(StageContext& context);

  std::unique_ptr<Attached> attached_;  // null until a filter attaches a StreamFilter
};

// What the request selects among. Outbound only.
[[nodiscard]] Asked selection_of(const StageContext& context);
// Nothing for a caller inside the mesh, whose agent reports a loopback address, or in another site.
[[nodiscard]] std::optional<net::IpAddress> ingress_client_ip(const StageContext& context);
// Sets context.address, or responds if the local instance is unknown or has no such HTTP port.
[[nodiscard]] Step resolve_port(StageContext& context);
// REQUIRES a request from another agent.
[[nodiscard]] ReportedCall reported_call(const StageContext& context);
// Sends the request on a connection on which the application sees `client`. REQUIRES instance.client_ip,
// or a person.
[[nodiscard]] Step open_for_client(StageContext& context, const LocalInstance& instance,
                                   std::string_view port, const Bytes& greeting, const ClientIp& client,
                                   net::HttpRequest&& head);
// REQUIRES context.instance.
[[nodiscard]] net::HttpRequest head_for_application(const StageContext& context);
[[nodiscard]] std::size_t forwarded_header_bytes(const net::HttpRequest& head);

// The service or gateway whose regular expressions the request must wait for before its first stage.
[[nodiscard]] std::optional<std::string> awaited_regexes(const StageContext& context);

struct HttpStages {
  // Returns the service that must be loaded before on_routed(), if any.
  [[nodiscard]] std::optional<std::string> on_arrival(StageContext& context);
  // Returns whether the filters have accepted the request. context.response may still hold the route's own.
  [[nodiscard]] bool on_routed(StageContext& context);
  // After the filters' waits.
  void on_accepted(StageContext& context);
  // Continue means that the request was forwarded on context.upstream.
  [[nodiscard]] Step on_attempt(StageContext& context);
  [[nodiscard]] Step on_resume(StageContext& context, std::size_t next);
  // After the attempts' streams are gone.
  void release_connections() { single_use_login.reset(); }

  TraceStage trace;
  RouteStage route;
  SettingsStage settings;
  FilterChain filters;  // after `route`, to which they may refer
  BreakerStage breaker;
  RequestAccess access;
  // For the catalog to confirm the client's address. A request waits only once.
  enum class CallerWait : std::uint8_t { None, Due, Over } caller_wait = CallerWait::None;
  DestinationStage destination;
  std::unique_ptr<BoundLogin>
      single_use_login;  // for credentials from a client that cannot be told from others
};

}  // namespace mesh::proxy
