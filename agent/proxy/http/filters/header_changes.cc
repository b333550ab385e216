// A route's changes to request and response headers.
#include <optional>

#include "agent/proxy/http/client_address.h"
#include "agent/proxy/http/filters/filter.h"
#include "net/socket/client_address.h"

namespace mesh::proxy {
namespace {

class ResponseHeaderChanges final : public StreamFilter {
 public:
  ResponseHeaderChanges(const model::RouteWay& way, std::optional<model::HeaderVariables> variables)
      : way_(way), variables_(std::move(variables)) {}
  // Applies to a route's redirects and direct responses too, but not to this proxy's errors.
  void on_response_headers(net::HttpResponse& response, const EndReport* local) override {
    if (local == nullptr || local->reason == model::ReasonCode::Connected)
      change(response.headers, way_.response_headers, variables_ ? &*variables_ : nullptr);
  }

 private:
  const model::RouteWay& way_;
  const std::optional<model::HeaderVariables> variables_;
};

Verdict change_headers(FilterContext& context) {
  const model::RouteWay* way = context.way;
  if (way == nullptr) return std::nullopt;
  net::HttpHeaders& headers = context.request.head.headers;
  std::optional<model::HeaderVariables> variables;
  // The changes may replace X-Forwarded-For, and later filters need the client's address too.
  if (way->has_templates || !way->request_headers.empty()) {
    const net::Address client = client_address(context.snapshot, context.from, context.request);
    const net::IpAddress& ip = context.from.source.is_person() ? net::kUnknownClientV4 : client.ip;
    if (way->has_templates) variables = {ip.to_string(), client.port};
  }
  change(headers, way->request_headers, variables ? &*variables : nullptr);
  if (!way->response_headers.empty())
    context.chain->push_back(std::make_unique<ResponseHeaderChanges>(*way, std::move(variables)));
  return std::nullopt;
}

}  // namespace

extern const HttpFilter kHeaderChangesFilter{FilterPhase::Route, change_headers};

}  // namespace mesh::proxy
