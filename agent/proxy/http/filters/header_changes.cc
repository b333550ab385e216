// A route's changes to request and response headers.
#include <algorithm>
#include <optional>
#include <string_view>

#include "agent/proxy/http/filters/filter.h"

namespace mesh::proxy {
namespace {

// A connection does not record its listener, so every listener that could have accepted it must trust `hop`.
bool is_trusted_hop(const ProxySnapshot& snapshot, const HttpOrigin& from, const net::IpAddress& hop) {
  const auto trusts = [](const ServiceBind& bind, const net::IpAddress& ip) {
    return std::ranges::any_of(bind.ingress->trusted_proxies,
                               [&ip](const net::IpNetwork& network) { return network.holds(ip); });
  };
  bool trusted = false;
  for (const ServiceBind& bind : *snapshot.binds) {
    if (!bind.ingress || bind.owner != from.source || !trusts(bind, from.address.address().ip)) continue;
    if (!trusts(bind, hop)) return false;
    trusted = true;
  }
  return trusted;
}

// Removes the last element of the list. Some load balancers write it with a port.
std::optional<net::Address> take_last_hop(std::string_view& list) {
  const std::size_t comma = list.rfind(',');
  std::string_view hop = list.substr(comma + 1);
  list = list.substr(0, comma == std::string_view::npos ? 0 : comma);
  hop.remove_prefix(std::min(hop.find_first_not_of(" \t"), hop.size()));
  hop = hop.substr(0, hop.find_last_not_of(" \t") + 1);
  if (const auto address = net::Address::parse(hop); address.ok()) return *address;
  if (hop.starts_with('[') && hop.ends_with(']')) hop = hop.substr(1, hop.size() - 2);
  const auto ip = net::IpAddress::parse(hop);
  return ip.ok() ? std::optional(net::Address{*ip, 0}) : std::nullopt;
}

// The address of the connection. Behind a trusted proxy, it is the last address in X-Forwarded-For that is
// not a trusted proxy, because anything before that was supplied by the client.
model::HeaderVariables header_variables(const ProxySnapshot& snapshot, const HttpOrigin& from,
                                        const net::HttpHeaders& headers) {
  constexpr int kHopsMax = 16;
  if (from.address.is_unix()) return {net::IpAddress::loopback().to_string(), 0};
  net::Address client = from.address.address();
  if (from.outsider != nullptr && from.outsider->is_proxy) {
    // forward() has merged the header's fields and appended the connection's address.
    std::string_view list = headers.get("x-forwarded-for").value_or("");
    (void)take_last_hop(list);
    for (int hops = 0; hops < kHopsMax; ++hops) {
      const auto reported = take_last_hop(list);
      if (!reported) break;
      client = *reported;
      if (!is_trusted_hop(snapshot, from, client.ip)) break;
    }
  }
  return {client.ip.to_string(), client.port};
}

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
  if (way->has_templates) variables = header_variables(context.snapshot, context.from, headers);
  change(headers, way->request_headers, variables ? &*variables : nullptr);
  if (!way->response_headers.empty())
    context.chain->push_back(std::make_unique<ResponseHeaderChanges>(*way, std::move(variables)));
  return std::nullopt;
}

}  // namespace

extern const HttpFilter kHeaderChangesFilter{FilterPhase::Route, change_headers};

}  // namespace mesh::proxy
