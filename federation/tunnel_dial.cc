#include "federation/tunnel_dial.h"

#include <algorithm>

#include "federation/gateway_dial.h"
#include "model/catalog/catalog.h"

namespace mesh::federation {
namespace {

HeaderKind tunnel_header_kind(TunnelKind kind) {
  if (kind == TunnelKind::Diagnose) return HeaderKind::Diagnose;
  return kind == TunnelKind::Data ? HeaderKind::Data : HeaderKind::Control;
}

}  // namespace

// The rows are stale while the cluster has no leader, so every gateway remains a candidate.
TunnelRoute route_to(const model::Catalog& catalog, const model::Peering& peering) {
  TunnelRoute route{.peer = peering.name, .peering_id = peering.id, .key = peering.tunnel_key};
  const auto linked = catalog.linked_gateways(peering.name);
  enum Rank { Linked, Live, Failed };
  const auto rank_of = [&](const model::MeshGateway* gateway) {
    if (gateway->failed) return Failed;
    return std::ranges::count(linked, gateway) != 0 ? Linked : Live;
  };
  for (const Rank rank : {Linked, Live, Failed}) {
    for (const model::MeshGateway* gateway : catalog.mesh_gateways()) {
      if (rank_of(gateway) != rank) continue;
      route.incarnations += gateway->incarnation;
      if (const auto address = net::Address::parse(gateway->address); address.ok())
        route.gateways.push_back(*address);
    }
    if (rank == Linked) route.linked = route.gateways.size();
  }
  return route;
}

TunnelDial::TunnelDial(net::Loop& loop, const TunnelRoute& route, TunnelKind kind, std::string_view node_id,
                       MonoTime deadline, OnDone on_done) {
  GatewayDial::Target target{.preferred = std::min(route.linked, route.gateways.size()), .key = route.key};
  target.header = {.kind = tunnel_header_kind(kind), .id = route.peering_id, .node_id = std::string(node_id)};
  for (const net::Address& address : route.gateways) target.addresses.push_back(address.to_string());
  dial_ = std::make_unique<GatewayDial>(
      loop, std::move(target), deadline,
      [peer = route.peer, done = std::move(on_done)](Result<std::unique_ptr<net::Stream>> result) mutable {
        done(std::move(result).context("cannot reach peer {}", peer));
      });
}

TunnelDial::TunnelDial(net::Loop& loop, const Establish& target, MonoTime deadline, OnDone on_done)
    : dial_(std::make_unique<GatewayDial>(
          loop,
          GatewayDial::Target{.addresses = target.gateways,
                              .preferred = target.gateways.size(),
                              .header = {.kind = HeaderKind::Establish, .id = target.peering_id},
                              .lookup_group = target.peering_id},
          deadline, std::move(on_done))) {}

TunnelDial::~TunnelDial() = default;

std::optional<TunnelStatus> TunnelDial::status() const { return dial_->status(); }

}  // namespace mesh::federation
