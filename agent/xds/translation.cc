// Listeners, clusters and endpoints. The field numbers are those of Envoy's v3 API.
#include "agent/xds/translation.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "model/identity/grpc_bootstrap.h"
#include "model/identity/spiffe.h"

namespace mesh::agent::xds {
namespace {

using Endpoints = std::vector<const proxy::MeshEndpoint*>;

constexpr std::string_view kConnectionManagerType =
    "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager";
constexpr std::string_view kRouterType = "type.googleapis.com/envoy.extensions.filters.http.router.v3.Router";
constexpr std::string_view kTlsContextType =
    "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext";
constexpr double kWeightOfPriority = 1'000'000;  // the sum of its localities' weights

// ConfigSource{ads, resource_api_version: V3}
Proto from_this_stream() { return Proto().message(3, Proto()).number(6, 2); }

Proto balancing_policy(std::string_view name, std::string_view type, const Proto& config = {}) {
  const std::string url =
      fmt::format("type.googleapis.com/envoy.extensions.load_balancing_policies.{}.v3.{}", name, type);
  return Proto().message(4, Proto().text(1, name).any(2, url, config.bytes()));  // typed_extension_config
}

// A client takes the first policy of a list that it supports, but rejects an unknown lb_policy.
void add_balancer(Proto& cluster, model::Balancer balancer) {
  if (balancer == model::Balancer::RingHash || balancer == model::Balancer::Maglev)
    cluster.number(6, 2);  // lb_policy: RING_HASH
  if (balancer != model::Balancer::LeastRequest) return;
  const Proto choices = Proto()
                            .message(1, balancing_policy("least_request", "LeastRequest"))
                            .message(1, balancing_policy("round_robin", "RoundRobin"));
  const Proto by_locality = balancing_policy("wrr_locality", "WrrLocality", Proto().message(1, choices));
  cluster.message(41, Proto().message(1, by_locality));  // load_balancing_policy
}

// Empty unless the name is a list of valid local targets.
std::vector<model::RouteTarget> parse_cluster(std::string_view name) {
  std::vector<model::RouteTarget> targets;
  if (model::fold_name(name) != name) return {};
  for (std::size_t start = 0; start <= name.size();) {
    const std::string_view text = name.substr(start, name.find(',', start) - start);
    start += text.size() + 1;
    const std::size_t dot = text.find('.');
    model::RouteTarget target{std::string(text)};
    if (dot != std::string_view::npos)
      target = {std::string(text.substr(dot + 1)), std::string(text.substr(0, dot))};
    if (dot == 0 || !model::is_mesh_name(target.service) || targets.size() == kTargetsMax) return {};
    targets.push_back(std::move(target));
  }
  return targets;
}

Proto tls_context(const std::set<std::string>& identities) {
  const Proto provider = Proto().text(1, model::kGrpcCertificateProvider);
  Proto validation;
  for (const std::string& uri : identities)
    validation.message(9, Proto().text(1, uri));  // match_subject_alt_names.exact
  validation.message(13, provider);               // ca_certificate_provider_instance
  // common_tls_context{validation_context, tls_certificate_provider_instance}
  return Proto().message(1, Proto().message(3, validation).message(14, provider));
}

// gRPC ignores the weights of endpoints, so each zone has one locality for each weight.
void add_localities(Proto& assignment, const std::string& target, const Endpoints& endpoints,
                    std::uint32_t priority, double share) {
  std::map<std::pair<std::string_view, std::uint32_t>, Endpoints> groups;
  double total = 0;
  for (const proxy::MeshEndpoint* endpoint : endpoints) {
    groups[{endpoint->zone, endpoint->weight}].push_back(endpoint);
    total += endpoint->weight;
  }
  for (const auto& [key, members] : groups) {
    const auto& [zone, weight] = key;
    Proto locality;
    const std::string sub_zone = fmt::format("{}-{}", members.front()->own_zone ? "near" : "far", weight);
    locality.message(1, Proto().text(1, target).text(2, zone).text(3, sub_zone));
    for (const proxy::MeshEndpoint* member : members) {
      const net::Address& address = member->direct_address;
      const Proto socket = Proto().text(2, address.ip.to_string()).number(3, address.port);
      // lb_endpoints{endpoint.address.socket_address, health_status: HEALTHY}
      locality.message(2, Proto().message(1, Proto().message(1, Proto().message(1, socket))).number(2, 1));
    }
    const double part = share * weight * static_cast<double>(members.size()) / total;
    locality.wrapped(3, std::max(static_cast<std::uint32_t>(part * kWeightOfPriority), 1U));
    assignment.message(2, locality.number(5, priority));
  }
}

// Divides calls between zones as proxy::Candidates does. Returns the next free priority.
std::uint32_t add_target(Proto& assignment, const std::string& target, const Endpoints& endpoints,
                         std::ptrdiff_t registered_in_zone, std::uint32_t priority) {
  Endpoints own;
  Endpoints others;
  for (const proxy::MeshEndpoint* endpoint : endpoints)
    (endpoint->own_zone ? own : others).push_back(endpoint);
  const double own_share =
      own.empty() ? 0 : 1.4 * static_cast<double>(own.size()) / static_cast<double>(registered_in_zone);
  if (!own.empty() && !others.empty() && own_share < 1) {
    add_localities(assignment, target, own, priority, own_share);
    add_localities(assignment, target, others, priority, 1 - own_share);
    return priority + 1;
  }
  if (!own.empty()) add_localities(assignment, target, own, priority++, 1);
  if (!others.empty()) add_localities(assignment, target, others, priority++, 1);
  return priority;
}

// Nothing can listen on port 0, so calls fail as they do without endpoints. A route to kFailingCluster or a
// drop policy would also fail the calls that wait for an instance (wait-for-ready).
void add_unreachable_endpoint(Proto& assignment) {
  proxy::MeshEndpoint nowhere;
  nowhere.direct_address = {net::IpAddress::loopback(), 0};
  nowhere.weight = 1;
  add_localities(assignment, "no-healthy-instance", {&nowhere}, 0, 1);
}

}  // namespace

Policy policy_of(const proxy::ProxySnapshot& snapshot) {
  return {snapshot.chains, snapshot.rules, snapshot.upstreams, snapshot.removed, snapshot.unloaded};
}

Resource Translation::listener(const std::string& name) && {
  Proto manager;
  manager.message(3, Proto().message(1, from_this_stream()).text(2, name));  // rds
  manager.message(5, Proto().text(1, "router").any(4, kRouterType, {}));     // http_filters
  const Proto api_listener = Proto().any(1, kConnectionManagerType, manager.bytes());
  out_.body = Proto().text(1, name).message(19, api_listener).bytes();
  return std::move(out_);
}

// It reveals nothing about a target that the caller may not call.
Resource Translation::cluster(const std::string& name) && {
  const Targets targets = parse_cluster(name);
  std::set<std::string> identities;
  for (const model::RouteTarget& target : targets) {
    const model::SpiffeId id{model::SpiffeId::Kind::Service, snapshot_.trust_domain, snapshot_.datacenter,
                             target.service};
    identities.insert(id.uri());
  }
  if (identities.empty())
    identities.insert("spiffe://invalid/none");  // an empty list accepts any certificate

  std::uint32_t requests_max = std::numeric_limits<std::int32_t>::max();  // gRPC's default is 1,024
  if (!targets.empty()) {
    const auto upstream = find_upstream(snapshot_, model::CallerName::of_service(caller_),
                                        model::ServiceName::local(targets.front().service));
    if (upstream != nullptr && upstream->limits)
      requests_max = upstream->limits->max_concurrent_requests.value_or(requests_max);
  }

  Proto cluster;
  cluster.text(1, name).number(2, 3);                                         // type: EDS
  cluster.message(3, Proto().message(1, from_this_stream()));                 // eds_cluster_config
  cluster.message(10, Proto().message(1, Proto().wrapped(4, requests_max)));  // circuit_breakers
  cluster.message(24, Proto()
                          .text(1, "envoy.transport_sockets.tls")
                          .any(3, kTlsContextType, tls_context(identities).bytes()));
  if (!targets.empty() && may_call(targets.front().service))
    if (const auto known = read(targets.front())) add_balancer(cluster, known->balancer);
  out_.body = cluster.bytes();
  return std::move(out_);
}

Resource Translation::endpoints(const std::string& name) && {
  Proto assignment;
  assignment.text(1, name);
  std::set<net::Address> taken;
  std::uint32_t priority = 0;
  const Targets targets = parse_cluster(name);
  for (const model::RouteTarget& target : targets) {
    const bool first = &target == &targets.front();
    if (!may_call(target.service)) {
      if (first) break;
      continue;
    }
    const auto known = read(target);
    if (!is_loaded(snapshot_, target.service) && priority == 0 && out_.gap == Gap::None)
      out_.gap = first ? Gap::Service : Gap::Failover;
    if (first && known == nullptr && read({target.service}) != nullptr) out_.gap = Gap::Subset;
    const Endpoints usable = reachable(target, taken, /*silent=*/false);
    if (usable.empty()) continue;
    const auto in_zone = std::ranges::count_if(known->ports.at(""), [](const proxy::MeshEndpoint& endpoint) {
      return endpoint.own_zone && endpoint.direct_address.port != 0;
    });
    priority = add_target(assignment, target.text(), usable, in_zone, priority);
  }
  for (const model::RouteTarget& target : targets) {  // the last resort, as in proxy::Attempts
    if (priority != 0 || out_.gap != Gap::None || !may_call(target.service)) break;
    const Endpoints silent = reachable(target, taken, /*silent=*/true);
    if (!silent.empty()) add_localities(assignment, target.text(), silent, priority++, 1);
  }
  if (out_.gap == Gap::Failover && priority != 0) out_.gap = Gap::None;
  if (priority == 0 && !targets.empty() && library_ == Library::Java) add_unreachable_endpoint(assignment);
  out_.body = assignment.bytes();
  return std::move(out_);
}

// Clients reject a cluster that lists an address twice, so `taken` collects them.
Endpoints Translation::reachable(const model::RouteTarget& target, std::set<net::Address>& taken,
                                 bool silent) {
  const auto known = read(target);
  if (known == nullptr || !known->ports.contains("")) return {};
  Endpoints out;
  for (const proxy::MeshEndpoint& endpoint : known->ports.at("")) {
    const bool usable = (silent ? endpoint.silent_since != 0 : endpoint.usable()) &&
                        endpoint.direct_address.port != 0 &&
                        !snapshot_.removed->contains(endpoint.node_id.text());
    if (usable && taken.size() < kEndpointsMax && taken.insert(endpoint.direct_address).second)
      out.push_back(&endpoint);
  }
  return out;
}

bool Translation::may_call(const std::string& service) const {
  return snapshot_.rules->allows_any(caller_, service);
}

std::shared_ptr<const proxy::ServiceEndpoints> Translation::read(const model::RouteTarget& target) {
  const std::string key = target.text();
  out_.services.insert(target.service);
  return out_.inputs[key] = find_endpoints(snapshot_, key);
}

void Translation::note(bool fails_calls, const std::string& where, std::string what, std::string remedy) {
  if (notes_ == nullptr) return;
  Note next{fails_calls, where, std::move(what), std::move(remedy)};
  if (std::ranges::find(*notes_, next) == notes_->end()) notes_->push_back(std::move(next));
}

}  // namespace mesh::agent::xds
