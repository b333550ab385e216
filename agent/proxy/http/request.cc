#include "agent/proxy/http/request.h"

#include "agent/proxy/auth/tokens.h"
#include "agent/proxy/http/client_address.h"
#include "agent/proxy/http/local_response.h"
#include "agent/proxy/login/login_request.h"
#include "agent/proxy/login/logins.h"
#include "base/recycling.h"
#include "model/routing/path_readings.h"
#include "net/http/headers.h"

namespace mesh::proxy {
namespace {

// The key of a peer's service is not a valid host name.
std::string default_host(const ServiceName& service) {
  return service.is_remote() ? fmt::format("{}.{}", service.name(), service.peer()) : service.text();
}

// Whether every reading of the path counts against the same limits.
bool has_one_limit(const ProxySnapshot& snapshot, const std::string& service, const ProxiedRequest& request) {
  const auto agrees = [&](const RequestLimitTable& limits) {
    return !has_limits_by_path(limits, service) ||
           model::every_reading(request.head.path(), [&](std::string_view reading) {
             return reading == request.best_path() ||
                    find_limit(limits, service, reading) == find_limit(limits, service, request.best_path());
           });
  };
  return agrees(*snapshot.request_limits) && agrees(*snapshot.cluster_limits);
}

// drop_forwarding() covers the standard identity headers, which all start with X-Forwarded.
void drop_claim_trailers(const Logins* logins, const CallerName& gateway, net::HttpHeaders& trailers) {
  if (logins == nullptr) return;
  const auto found = logins->gateways.find(gateway.text());
  if (found == logins->gateways.end()) return;
  for (const std::string& name : found->second)
    trailers.remove_if([&name](const auto& field) { return model::same_to_programs(field.first, name); });
}

}  // namespace

ProxiedRequest::ProxiedRequest(net::HttpRequest&& request) : head(std::move(request)) {
  const std::string_view given = head.path();
  if (model::is_plain_path(given))
    assign_recycled(path, given);
  else if (auto normal = model::normal_path(given); normal.ok())
    path = std::move(*normal);
}

std::string ProxiedRequest::path_fault() const {
  const auto normal = model::normal_path(head.path());
  return normal.ok() ? std::string() : normal.error().message;
}

void ProxiedRequest::set_path(std::string_view sent) {
  auto normal = model::normal_path(sent);
  head.target.replace(0, head.path().size(), sent);
  path = normal.ok() ? std::move(*normal) : std::string();
}

void ProxiedRequest::use_normal_path() {
  if (!path.empty()) head.target.replace(0, head.path().size(), path);
}

EndReport ProxiedRequest::reject_path(std::string_view feature) const {
  return bad_request(
      fmt::format("invalid path for {}, because applications could read it in different ways: {}", feature,
                  path_fault()));
}

std::optional<net::HttpResponse> prepare_outbound(const HttpOrigin& from, net::HttpRequest& head) {
  if (head.headers.get("host").value_or("").empty()) head.headers.set("host", default_host(from.destination));
  return net::count_forward(head);
}

void prepare_ingress(const ProxySnapshot& snapshot, const HttpOrigin& from, ProxiedRequest& request) {
  const Outsider& client = *from.outsider;
  const bool reported = client.is_proxy && settle_reported_scheme(snapshot, from, request.head.headers);
  request.https = reported || client.tls || client.tls_offloaded;
  forward(client, from.address.address().ip, request.head.headers);
  if (snapshot.logins == nullptr) return;
  // On every route of the gateway, because public and protected routes can lead to the same application.
  const auto gateway = snapshot.logins->gateways.find(from.source.text());
  if (gateway == snapshot.logins->gateways.end()) return;
  request.login =
      std::make_shared<const LoginRequest>(take_login_request(request.head, request.https, gateway->second));
}

void sanitize_trailers(const ProxySnapshot& snapshot, const HttpOrigin& from, const ProxiedRequest& request,
                       net::HttpHeaders& trailers) {
  drop_payload_headers(*snapshot.tokens, trailers);
  drop_forwarding({}, trailers);
  if (request.login) drop_claim_trailers(snapshot.logins.get(), from.source, trailers);
}

std::shared_ptr<const model::ServiceHttp> merge_settings(const ServiceEndpoints* service,
                                                         const model::RouteWay* way,
                                                         LocalReferences* references) {
  const auto retain = [references](const std::shared_ptr<const model::ServiceHttp>& settings) {
    return references == nullptr ? settings : references->to(settings);
  };
  const model::ServiceHttp* declared = service == nullptr ? nullptr : service->http.get();
  if (way == nullptr || way->http == nullptr) return declared == nullptr ? nullptr : retain(service->http);
  if (declared == nullptr) return retain(way->http);
  const model::ServiceHttp& routed = *way->http;
  auto both = std::make_shared<model::ServiceHttp>(*declared);
  if (routed.timeout != Duration{}) both->timeout = routed.timeout;
  if (routed.retries != 0) both->retries = routed.retries;
  if (routed.retries != 0) both->retry_on = routed.retry_on;
  if (routed.idle_timeout != Duration{}) both->idle_timeout = routed.idle_timeout;
  if (routed.hedge != model::Hedge{}) both->hedge = routed.hedge;
  return both;
}

ServiceSettings service_settings(const ProxySnapshot& snapshot, const HttpOrigin& from,
                                 const model::RouteWay* way, const net::HttpRequest& head,
                                 LocalReferences* references) {
  const auto* service = way != nullptr ? borrow_endpoints(snapshot, way->targets.front().text())
                                       : borrow_endpoints(snapshot, from.destination);
  return {merge_settings(service, way, references),
          service != nullptr && head.upgrade.empty() && speaks_grpc(*service, from.port)};
}

std::optional<std::string> rate_limit_path(const ProxySnapshot& snapshot, const std::string& service,
                                           ProxiedRequest& request) {
  if (!has_one_limit(snapshot, service, request)) {
    request.use_normal_path();
    if (request.has_odd_path()) return model::with_plain_slashes(request.head.path());
  }
  return std::string(request.best_path());
}

}  // namespace mesh::proxy
