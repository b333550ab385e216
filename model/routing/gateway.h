// What the entries of a gateway (gateway_entry.h) make of its ports. Pure, immutable; any thread.
//
// A request goes by the site whose host is the most exact one for it. In a site of an api-gateway the rule counts that is the most exact one, as the
// Gateway API of Kubernetes has it (HTTPRouteRule.matches): path, method, most headers, most parameters, oldest route. It leads to the splitters and
// resolvers of its services. A site of an ingress-gateway is the whole chain of its service.
// On a port without TLS, the site of an ACME host answers its challenge and redirects to HTTPS, unless the client used that.
#pragma once

#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "model/catalog/catalog.h"
#include "model/routing/route_chain.h"

namespace mesh::model {

struct GatewayPort {
  struct Certificate {
    std::string host;  // the server name that it is for, as host_matches() takes it
    std::string name;  // folded; the host knows its files; empty: the gateway's own one
    bool acme = false;
  };
  struct Challenge {
    std::string host;
    std::string key_authorization;
    bool http = false;  // HTTP-01; otherwise TLS-ALPN-01
  };

  std::uint16_t port = 0;
  std::string leads_to{};                     // a service, folded; with a chain "GATEWAY:PORT", which stands for that
  std::shared_ptr<const RouteChain> chain{};  // null: connections are passed on as they are
  std::vector<Certificate> certificates{};    // most exact host first; none: no TLS
  DirectionalTls tls{};                       // allowed versions and cipher suites
  std::shared_ptr<const UpstreamSettings> upstream{};  // without a chain: the limits for its service; may be null
  std::optional<ClientLimits> client_limits{};
  std::vector<Challenge> challenges{};
};

[[nodiscard]] constexpr bool defines_gateway_ports(ConfigKind kind) {
  return kind == ConfigKind::IngressGateway || kind == ConfigKind::ApiGateway || kind == ConfigKind::HttpRoute || kind == ConfigKind::TcpRoute;
}

// Whether `wider` matches every host that `pattern` does.
[[nodiscard]] bool host_pattern_covers(const std::string& wider, const std::string& pattern);

// Without those that lead nowhere and speak no HTTP. None: there is no such gateway.
[[nodiscard]] std::vector<GatewayPort> gateway_ports(const Catalog& catalog, std::string_view gateway);
// The folded names of the services whose entries gateway_ports() reads directly. With `*` among them, it reads all.
[[nodiscard]] std::set<std::string> gateway_backends(const Catalog& catalog, std::string_view gateway);

// What the mesh's authority writes into the certificate of this service, since it is an ingress-gateway with TLS; sorted. Never a name under the trust domain.
[[nodiscard]] std::vector<std::string> gateway_host_names(const Catalog& catalog, std::string_view service);

// Whether the service `*` of an ingress-gateway's listener stands for this one: it has the listener's protocol, is not
// a gateway, and is not listed by name.
[[nodiscard]] bool wildcard_covers(const Catalog& catalog, const GatewayListener& listener, std::string_view service);
// The folded names of all such services that have a mesh name or a service-defaults entry.
[[nodiscard]] std::set<std::string> wildcard_services(const Catalog& catalog, const GatewayListener& listener);

// A route waits, without effect, while its gateway or a matching listener is missing. Levels 1 to 3 reject that.
enum class WaitingRoutes : std::uint8_t { Allowed, Rejected };

// Part of check_chains(). Invalid: two gateways have one name, two tcp-routes have one listener, or a route must not wait.
[[nodiscard]] Status check_gateways(const Catalog& catalog, WaitingRoutes waiting);
// Invalid, with the reason, if the route waits for this parent.
[[nodiscard]] Status check_binding(const Catalog& catalog, const ConfigEntry& route, const EntryReference& parent);
// One for each parent that a route waits for, or for each route that waits for an api-gateway. None for other kinds.
[[nodiscard]] std::vector<std::string> waiting_route_warnings(const Catalog& catalog, const ConfigEntry& entry);
// A host name, folded, under which a listener serves an http-route. Empty: any.
struct RouteSite {
  const ConfigEntry* gateway;
  const GatewayListener* listener;
  std::string host;
};
[[nodiscard]] std::vector<RouteSite> route_sites(const Catalog& catalog, const ConfigEntry& route);
// In how many sites the rules of an http-route stand, at most.
[[nodiscard]] std::size_t sites_of(const Catalog& catalog, const ConfigEntry& route);

}  // namespace mesh::model
