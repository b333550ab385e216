// A route's CORS policy: responds to preflights, and replaces the CORS headers of every other response.
#include <fmt/ranges.h>

#include "agent/proxy/http/filters/filter.h"
#include "model/telemetry/checks.h"

namespace mesh::proxy {

extern const HttpFilter kClientRateFilter;

namespace {

void add_allow_origin(const model::CorsPolicy& policy, std::string_view origin, net::HttpHeaders& headers) {
  headers.add("access-control-allow-origin", model::lists_wildcard(policy.allow_origins) ? "*" : origin);
  if (policy.allow_credentials) headers.add("access-control-allow-credentials", "true");
}

// It names only what was requested, because browsers take * literally for a request with credentials.
EndReport preflight_response(const model::CorsPolicy& policy, const model::Preflight& preflight) {
  OwnAnswer response{.status = 403};
  net::HttpHeaders& headers = response.headers;
  headers.add("vary", "Origin, Access-Control-Request-Method, Access-Control-Request-Headers");
  if (std::string denial = cors_denial(policy, preflight); !denial.empty())
    return answered_with(std::move(response), model::ReasonCode::InvalidRequest, std::move(denial));
  response.status = 204;
  response.body = "";
  add_allow_origin(policy, preflight.origin, headers);
  headers.add("access-control-allow-methods", preflight.method);
  if (!preflight.headers.empty()) headers.add("access-control-allow-headers", preflight.headers);
  if (policy.max_age != Duration{})
    headers.add("access-control-max-age", std::to_string(policy.max_age / seconds(1)));
  return answered_with(std::move(response), model::ReasonCode::Connected, {});
}

class CorsHeaders final : public StreamFilter {
 public:
  // `origin` is empty unless the policy allows it.
  CorsHeaders(const model::CorsPolicy& policy, std::string_view origin) : policy_(policy), origin_(origin) {}

  // Also for this proxy's errors, which a script could not read otherwise.
  void on_response_headers(net::HttpResponse& response, const EndReport* /*local*/) override {
    constexpr std::string_view kPrefix = "access-control-";
    net::HttpHeaders& headers = response.headers;
    headers.remove_if([kPrefix](const net::HttpHeaders::Field& field) {
      return net::equals_ignore_case(field.first.substr(0, kPrefix.size()), kPrefix);
    });
    add_vary(headers, "Origin");  // even without an origin, because a cache may reuse the response
    if (origin_.empty()) return;
    add_allow_origin(policy_, origin_, headers);
    if (!policy_.expose_headers.empty())
      headers.add("access-control-expose-headers",
                  fmt::format("{}", fmt::join(policy_.expose_headers, ", ")));
  }

 private:
  const model::CorsPolicy& policy_;
  const std::string origin_;
};

// RouteChain::rule_for() relies on the response to every preflight: the rule need not match it.
Verdict apply_cors(FilterContext& context) {
  if (context.way == nullptr || !context.way->acts || !context.way->acts->cors) return std::nullopt;
  const model::CorsPolicy& policy = *context.way->acts->cors;
  const net::HttpRequest& head = context.request.head;
  Verdict limited;
  if (const auto preflight = model::Preflight::of(head.method_text, head.headers.fields())) {
    limited = kClientRateFilter.on_request_headers(context);  // no later filter sees a preflight
    if (!limited) return preflight_response(policy, *preflight);
  }
  const std::string_view origin = head.headers.get("origin").value_or("");
  context.chain->push_back(
      std::make_unique<CorsHeaders>(policy, allows_origin(policy, origin) ? origin : ""));
  return limited;
}

std::optional<model::Finding> explain_cors(const model::RouteWay& way, const std::string& /*service*/) {
  if (!way.acts || !way.acts->cors) return std::nullopt;
  return model::Finding{model::FindingLevel::Ok, "cors", {}, describe(*way.acts->cors), {}};
}

}  // namespace

extern const HttpFilter kCorsFilter{FilterPhase::Route, apply_cors, explain_cors};

}  // namespace mesh::proxy
