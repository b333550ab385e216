#include "agent/http_api/sites.h"

#include "model/names.h"

namespace mesh::agent {
namespace {

// The first prefix that matches a route's path applies. All other routes are local.
constexpr std::pair<std::string_view, Reach> kReachByPrefix[] = {
    {"/metrics", Reach::Agent},
    {"/v1/agent/", Reach::Agent},
    {"/v1/catalog/datacenters", Reach::Agent},
    {"/v1/coordinate/datacenters", Reach::Agent},
    {"/v1/event/list", Reach::Agent},
    {"/v1/catalog/connect/", Reach::Import},
    {"/v1/catalog/node", Reach::Import},
    {"/v1/catalog/service", Reach::Import},
    {"/v1/health/checks/", Reach::Import},
    {"/v1/health/connect/", Reach::Import},
    {"/v1/health/node/", Reach::Import},
    {"/v1/health/service/", Reach::Import},
    {"/v1/health/state/", Reach::Import},
    {"/v1/catalog/gateway-services/", Reach::Local},
    {"/v1/connect/intentions/check", Reach::Local},
    {"/v1/connect/intentions/match", Reach::Local},
    {"/v1/query/:id/", Reach::Local},
    {"/v1/catalog/", Reach::Sibling},
    {"/v1/config", Reach::Sibling},
    {"/v1/connect/intentions", Reach::Sibling},
    {"/v1/event/fire/", Reach::Sibling},
    {"/v1/kv/", Reach::Sibling},
    {"/v1/mesh/intentions", Reach::Sibling},
    {"/v1/query", Reach::Sibling},
    {"/v1/session/", Reach::Sibling},
    {"/v1/txn", Reach::Sibling},
};

Status resolve_datacenter(const Route& route, const AgentView& view, std::string_view dc, Target& target) {
  const Reach reach = reach_of(route);
  if (reach == Reach::Agent) return {};
  const model::Peering* peering = view.catalog.peering(model::fold_name(dc));
  if (peering == nullptr) {
    // Some handlers ignore `dc`. With peers, a misspelled name must not select the local cluster.
    const bool left_to_handler = !route.blocking() && view.catalog.peering_rows().size() == 0;
    return left_to_handler ? Status() : no_path_to(dc, "there is no such peer");
  }
  if (!peering->is_trusted()) return check_peer_active(view.catalog, peering->name);
  if (reach == Reach::Local)
    return error(Code::Invalid, "dc: {} is never forwarded; send the request to an agent of \"{}\"",
                 route.path, dc);
  if (reach == Reach::Sibling && !peering->is_sibling())
    return error(Code::Denied, "Permission denied: \"{}\" is a partner, and {} is forwarded only to siblings",
                 dc, route.path);
  (reach == Reach::Import ? target.peer : target.sibling) = peering->name;
  return {};
}

Status resolve_peer(const Route& route, const AgentView& view, std::string_view peer, Target& target) {
  if (reach_of(route) != Reach::Import)
    return error(Code::Invalid, "peer: not supported by {}; use dc to reach a sibling", route.path);
  target.peer = model::fold_name(peer);
  if (view.replica_ready && view.catalog.peering(target.peer) == nullptr)
    return error(Code::Invalid, "peer: there is no peering \"{}\"; see 'meshctl peer list'", peer);
  return {};
}

}  // namespace

Reach reach_of(const Route& route) {
  for (const auto& [prefix, reach] : kReachByPrefix)
    if (route.path.starts_with(prefix)) return reach;
  return Reach::Local;
}

Status resolve_site(const Route& route, const AgentView& view, Target& target) {
  if (target.query.items().empty()) return {};
  const auto remote = [&](std::string_view parameter) {
    const std::string_view name = target.query.get(parameter).value_or("");
    return model::same_name(name, view.datacenter) ? std::string_view() : name;
  };
  const std::string_view dc = remote("dc"), peer = remote("peer"), group = target.sameness_group();
  if ((!dc.empty() && !peer.empty()) || (!group.empty() && (!dc.empty() || !peer.empty())))
    return error(Code::Invalid, "dc, peer, sameness-group: mutually exclusive; specify only one");
  if (!group.empty() && route.path != "/v1/health/service/:service")
    return error(Code::Invalid, "sameness-group: only /v1/health/service supports it");
  if (!peer.empty()) return resolve_peer(route, view, peer, target);
  return dc.empty() ? Status() : resolve_datacenter(route, view, dc, target);
}

Duration import_age(const AgentView& view, std::string_view peer) {
  const model::Peering* peering = view.catalog.peering(peer);
  if (peering == nullptr || !peering->status.stale_since) return {};
  return wall_now() - view.clock_ahead.value_or(Duration{}) - *peering->status.stale_since;
}

Status check_peer_active(const model::Catalog& catalog, std::string_view peer) {
  const model::Peering* peering = catalog.peering(peer);
  if (peering == nullptr) return no_path_to(peer, "there is no such peer");
  if (peering->status.state == model::PeeringState::Active) return {};
  return no_path_to(peer, fmt::format("the peering is {}", enum_text(peering->status.state)));
}

}  // namespace mesh::agent
