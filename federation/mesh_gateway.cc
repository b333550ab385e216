#include "federation/mesh_gateway.h"

#include <algorithm>

#include "base/clock.h"
#include "base/telemetry/log.h"
#include "federation/establish_relay.h"
#include "federation/gateway_listener.h"
#include "federation/peer_links.h"
#include "net/loop/loop.h"

namespace mesh::federation {

class MeshGateway::Impl {
 public:
  explicit Impl(GatewayContext context)
      : context_(std::move(context)),
        rng_(context_.options.seed),
        listener_(context_.metrics,
                  [this](Connection& from, const TunnelHeader& header) { dispatch(from, header); }),
        drain_timer_(context_.loop, [this] { drain(); }) {
    context_.on_links_changed = [this] { report(); };
  }

  Result<net::Endpoint> listen(const net::Endpoint& where) {
    MESH_TRY(local, listener_.listen(context_.loop, where));
    return context_.local = local;
  }

  void update(const model::Catalog& catalog, std::shared_ptr<const net::TlsIdentity> identity) {
    const auto inputs = [this] {
      const model::Catalog& current = context_.catalog;
      return std::tuple(
          current.table_hash(model::kTablePeerings), current.table_hash(model::kTableMeshGateways),
          current.table_hash(model::kTableExtendedConfig), current.is_partial(), context_.identity);
    };
    const auto before = inputs();
    context_.catalog = catalog;
    if (identity != nullptr) context_.identity = std::move(identity);
    if (inputs() == before) return;
    std::erase_if(peers_, [&](const auto& entry) {
      const model::Peering* row = catalog.peering(entry.second.alias);
      return row == nullptr || row->id != entry.first;
    });
    for (const model::Peering* peering : catalog.peerings()) update_peer(*peering);
    report();
  }

  void retire(OnDrainProgress on_progress) {
    on_progress_ = std::move(on_progress);
    listener_.stop_accepting();
    retire_by_ = context_.loop.now() + milliseconds(250);
    drain_timer_.start_after({});
  }

 private:
  using Connection = GatewayListener::Connection;

  struct RateLimit {
    [[nodiscard]] bool admit(MonoTime now, int per_second) {
      if (now >= period_end) *this = {now + seconds(1), 0};
      return ++count <= per_second;
    }
    MonoTime period_end;
    int count;
  };

  struct Peer {
    std::string alias;
    std::unique_ptr<PeerLinks> links;  // null unless the peering is trusted
    RateLimit joins;
    RateLimit control;
  };

  void update_peer(const model::Peering& peering) {
    Peer& peer = peers_[peering.id];
    peer.alias = peering.name;
    if (!peering.is_trusted() || (retired_ && peer.links == nullptr)) return peer.links.reset();
    const auto trust =
        PeerTrust::of(peering, peer.links == nullptr ? nullptr : peer.links->credentials().trust);
    if (!trust.ok()) {
      LOG_ERROR("the mesh gateway cannot trust a peer", {"error", trust.error()});
      return peer.links.reset();
    }
    if (peer.links == nullptr) peer.links = std::make_unique<PeerLinks>(context_, peering.name, rng_.fork());
    peer.links->update(peering, *trust);
  }

  void report() {
    std::vector<std::string> linked;
    for (const auto& [id, peer] : peers_)
      if (peer.links != nullptr && peer.links->is_linked()) linked.push_back(peer.alias);
    std::ranges::sort(linked);
    if (std::exchange(reported_, linked) != linked && context_.options.on_linked)
      context_.options.on_linked(linked);
  }

  void dispatch(Connection& from, const TunnelHeader& header) {
    if (retired_) return from.reject(TunnelStatus::NotReady);
    if (header.is_link()) return accept_link(from, header);
    const auto found = peers_.find(header.id);
    if (found == peers_.end()) return from.reject(TunnelStatus::Denied);
    Peer& peer = found->second;
    const model::Peering& peering = *context_.catalog.peering(peer.alias);
    if (header.kind == HeaderKind::Establish) return accept_establish(from, peer, peering);
    if (!from.is_signed(header, peering.tunnel_key)) return from.reject(TunnelStatus::Denied);
    if (header.kind == HeaderKind::DeliverEstablish)
      return deliver(from, {.peering_id = header.id, .establish = true});
    if (peer.links == nullptr) return from.reject(TunnelStatus::NoLink);
    if (header.kind == HeaderKind::Diagnose) {
      const TunnelStatus cause = peer.links->diagnose(header.node_id);
      from.release()->write_owned(encode_tunnel_status(cause));
      return;
    }
    if (header.kind != HeaderKind::DeliverControl)
      return peer.links->open_tunnel(from.release(), header.node_id);
    // A delivered descriptor waits in the queues of two other threads, even after its tunnel has closed.
    if (!peer.control.admit(context_.loop.now(), kControlTunnelsPerSecond))
      return from.reject(TunnelStatus::Overloaded);
    deliver(from, {.peering_id = header.id});
  }

  [[nodiscard]] PeerLinks* links_of(const std::string& peering_id) const {
    const auto found = peers_.find(peering_id);
    return found == peers_.end() || retired_ ? nullptr : found->second.links.get();
  }

  void accept_link(Connection& from, const TunnelHeader& header) {
    const model::Peering* peering = context_.catalog.peering_of_cluster(header.id);
    const PeerLinks* links = peering == nullptr ? nullptr : links_of(peering->id);
    if (links == nullptr) return from.reject(TunnelStatus::Denied);
    if (!context_.is_ready()) return from.reject(TunnelStatus::NotReady);
    from.secure(context_.pool, link_server_options(links->credentials()),
                [this, id = peering->id, kind = header.kind](std::unique_ptr<net::TlsStream> stream) {
                  if (PeerLinks* current = links_of(id)) current->accept_link(kind, std::move(stream));
                });
  }

  void accept_establish(Connection& from, Peer& peer, const model::Peering& peering) {
    if (peering.token_expires_at.value_or(WallTime{}) <= wall_now()) return from.reject(TunnelStatus::Denied);
    if (!peer.joins.admit(context_.loop.now(), kEstablishPerSecond) || relays_.size() >= kEstablishRelaysMax)
      return from.reject(TunnelStatus::Overloaded);
    if (context_.options.on_control) return deliver(from, {.peering_id = peering.id, .establish = true});
    const auto position = relays_.emplace(relays_.end());
    *position = std::make_unique<EstablishRelay>(from.release(),
                                                 context_.servers(peering, HeaderKind::DeliverEstablish),
                                                 [this, position] { relays_.erase(position); });
  }

  void deliver(Connection& from, InboundControl control) const {
    if (!context_.options.on_control) return from.reject(TunnelStatus::NotReady);
    const auto stream = from.release();
    stream->write_owned(encode_tunnel_status(TunnelStatus::Ok));
    control.socket = stream->hand_over().socket;
    if (control.socket) context_.options.on_control(std::move(control));
  }

  // Hosts that have just connected get their tunnels before the links begin to drain.
  void drain() {
    drain_timer_.start_after(milliseconds(50));
    if (!retired_ && listener_.has_pending() && context_.loop.now() < retire_by_) return;
    const bool first = !std::exchange(retired_, true);
    bool idle = true;
    std::size_t tunnels = 0;
    for (const auto& [id, peer] : peers_) {
      if (peer.links == nullptr) continue;
      if (first) peer.links->retire();
      idle = idle && peer.links->is_idle();
      tunnels += peer.links->data_tunnels();
    }
    if (!idle) return on_progress_(tunnels);
    drain_timer_.stop();
    on_progress_(std::nullopt);
  }

  GatewayContext context_;
  Rng rng_;
  std::map<std::string, Peer> peers_;  // by peering ID
  std::list<std::unique_ptr<EstablishRelay>> relays_;
  std::optional<std::vector<std::string>> reported_;
  GatewayListener listener_;
  OnDrainProgress on_progress_;
  MonoTime retire_by_ = kNever;
  bool retired_ = false;
  net::Timer drain_timer_;
};

MeshGateway::MeshGateway(net::Loop& loop, net::HandshakePool& pool, MetricRegistry& metrics,
                         MeshGatewayOptions options)
    : impl_(std::make_unique<Impl>(GatewayContext{loop, pool, metrics, std::move(options)})) {}

MeshGateway::~MeshGateway() = default;

Result<net::Endpoint> MeshGateway::listen(const net::Endpoint& where) { return impl_->listen(where); }

void MeshGateway::update(const model::Catalog& catalog, std::shared_ptr<const net::TlsIdentity> identity) {
  impl_->update(catalog, std::move(identity));
}

void MeshGateway::retire(OnDrainProgress on_progress) { impl_->retire(std::move(on_progress)); }

}  // namespace mesh::federation
