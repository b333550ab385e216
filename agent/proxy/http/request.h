// An HTTP request and the decisions on it that the proxy shares with `explain`. Pure; any thread.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "agent/proxy/end_report.h"
#include "agent/proxy/http/forwarded.h"
#include "agent/proxy/snapshot/direct_target.h"
#include "agent/proxy/snapshot/local_references.h"
#include "agent/proxy/snapshot/snapshot.h"
#include "agent/proxy/telemetry/metrics.h"
#include "agent/proxy/usage/api_call.h"

namespace mesh::proxy {

class IngressClient;

// The connection that requests arrive on.
struct HttpOrigin {
  Direction direction = Direction::Outbound;
  CallerName source;                                // authenticated name
  ServiceName destination;                          // the service
  std::string port{};                               // outbound: the port name
  net::Endpoint address{};                          // of the client
  std::shared_ptr<const EndReport> refusal{};       // rejects every request
  std::string caller{};                             // Party::caller, for limits; empty: the source
  std::shared_ptr<const Outsider> outsider{};       // set for ingress clients
  model::InstanceHash pinned{};                     // outbound: set if the client addressed one instance
  std::shared_ptr<const DirectTarget> direct{};     // inbound: set if the listener selects the instance
  std::shared_ptr<IngressClient> ingress_client{};  // as `outsider`, but null in `explain`
  net::Address frontend{};                          // outbound: selects `pinned`; port 0 if none
  std::optional<net::IpAddress> container_ip{};     // outbound: set if the client is in a container
  std::string node_id{};                            // inbound: from the client's certificate
  net::Address captured{};                          // outbound: the address of `pinned`, or port 0

  // Only agents get the protocol extensions and headers of docs/internals/formats/http.md.
  [[nodiscard]] bool is_agent() const { return direction == Direction::Inbound && direct == nullptr; }
  [[nodiscard]] bool is_exposed() const { return direct != nullptr && direct->is_exposed(); }
  // See CallerName::budget_name().
  [[nodiscard]] const std::string& share_holder() const {
    return source.is_remote() ? caller : source.text();
  }
};

struct LoginRequest;

struct ProxiedRequest {
  explicit ProxiedRequest(net::HttpRequest&& request);

  net::HttpRequest head;
  std::optional<net::Address> forwarded_client{};  // cached by client_address()

  std::string path;                // normalized; empty if that is impossible
  std::shared_ptr<ApiCall> api{};  // null unless a filter sets it

  std::shared_ptr<const LoginRequest> login{};  // null unless the gateway has a route with a login

  bool is_private = false;   // admitted by credentials that a shared cache does not recognize
  bool https = false;        // an outside client used TLS, to the ingress or to its load balancer
  bool has_session = false;  // this process's login has set the session header (auth/tokens.h)

  [[nodiscard]] std::string_view best_path() const { return path.empty() ? head.path() : path; }
  [[nodiscard]] bool has_odd_path() const { return path.empty() && head.target != "*"; }
  [[nodiscard]] std::string path_fault() const;
  // Omits parameters, which may hold secrets.
  [[nodiscard]] std::string shown_path() const { return model::without_parameters(best_path()); }
  [[nodiscard]] model::HttpFacts facts(std::string_view source) const {
    return {head.method_text, best_path(), head.headers.fields(), head.query(),
            nullptr,          source,      head.upgrade,          head.path()};
  }
  void set_path(std::string_view sent);
  // For a decision that depends on how the application reads the path.
  void use_normal_path();
  // The response if a feature cannot decide on an odd path.
  [[nodiscard]] EndReport reject_path(std::string_view feature) const;
};

// Whether only an agent can have set the request's session header.
[[nodiscard]] inline bool has_own_session_header(const HttpOrigin& from, const ProxiedRequest& request) {
  return request.has_session || from.is_agent();
}

// Adds a missing Host and counts the hop. Returns the response if Max-Forwards is used up.
[[nodiscard]] std::optional<net::HttpResponse> prepare_outbound(const HttpOrigin& from,
                                                                net::HttpRequest& head);

// For a client of an ingress: replaces the headers that only the gateway may set, and takes the login
// cookies.
void prepare_ingress(const ProxySnapshot& snapshot, const HttpOrigin& from, ProxiedRequest& request);

// Removes the fields that only an agent may set.
void sanitize_trailers(const ProxySnapshot& snapshot, const HttpOrigin& from, const ProxiedRequest& request,
                       net::HttpHeaders& trailers);

// The route's settings override the service's. Both arguments and the result may be null.
[[nodiscard]] std::shared_ptr<const model::ServiceHttp> merge_settings(const ServiceEndpoints* service,
                                                                       const model::RouteWay* way,
                                                                       LocalReferences* references = nullptr);

struct ServiceSettings {
  std::shared_ptr<const model::ServiceHttp> http;  // of the service and the route; may be null
  bool grpc_port = false;
};
[[nodiscard]] ServiceSettings service_settings(const ProxySnapshot& snapshot, const HttpOrigin& from,
                                               const model::RouteWay* way, const net::HttpRequest& head,
                                               LocalReferences* references = nullptr);

// The path that selects a rate limit, or nothing if the request must be rejected. Normalizes the request's
// path if its readings count against different limits.
[[nodiscard]] std::optional<std::string> rate_limit_path(const ProxySnapshot& snapshot,
                                                         const std::string& service, ProxiedRequest& request);

}  // namespace mesh::proxy
