#include "federation/peer_links.h"

#include <algorithm>

#include "base/telemetry/log.h"
#include "model/peering/site_validation.h"
#include "net/loop/loop.h"

namespace mesh::federation {
namespace {

constexpr std::string_view kServerAuthority = "server";

bool has_free_stream(const net::Http2Session& session) {
  return session.streams() < std::min<std::size_t>(session.streams_allowed(), kLinkStreamsMax);
}

bool has_responsive_data_link(const std::list<Link>& links, MonoTime now) {
  return std::ranges::any_of(links, [now](const Link& link) {
    return link.is_up() && link.is_outbound() && link.slot().data &&
           now - link.session().last_received() < kLinkWait;
  });
}

// A host's own TCP timeouts reach only its gateway, so each gateway applies them to its local host.
net::TcpLimits service_tcp_limits(const model::Catalog& site, std::string_view node_id,
                                  std::string_view service) {
  for (const model::ServiceInstance* instance : site.instances_on(node_id))
    if (model::same_name(instance->name, service))
      return {.user_timeout = instance->timeouts->tcp_user, .keepalive = instance->timeouts->tcp_keepalive};
  return {};
}

}  // namespace

// The choice is random, so that a peer's retry gets past a server that has lost its leader.
GatewayDial::Target GatewayContext::servers(const model::Peering& peering, HeaderKind kind) const {
  GatewayDial::Target target{.header = {.kind = kind, .id = peering.id}, .key = peering.tunnel_key};
  if (options.on_control) target.addresses.push_back(local.to_string());
  for (const bool failed : {false, true}) {
    for (const model::MeshGateway* gateway : catalog.mesh_gateways()) {
      const bool is_server = !gateway->dedicated || catalog.server_on(gateway->node_id) != nullptr;
      if (is_server && gateway->failed == failed && !model::same_name(gateway->node_id, options.node_id))
        target.addresses.push_back(gateway->address);
    }
    if (!failed) target.preferred = target.addresses.size();
  }
  return target;
}

PeerLinks::PeerLinks(const GatewayContext& context, const std::string& alias, Rng rng)
    : context_(context),
      alias_(alias),
      metrics_(context.metrics, alias),
      schedule_(rng),
      data_(context.loop, metrics_, context.options.peer_buffer_bytes_max),
      control_(context.loop, metrics_, kPeerControlBufferBytesMax),
      wait_until_(context.loop.now() + context.options.link_wait),
      timer_(context.loop, [this] { maintain(); }) {
  // A restart must not cause a failover, so the previous process's report stands until the wait ends.
  const model::MeshGateway* own = context.catalog.mesh_gateway(context.options.node_id);
  linked_ = own != nullptr && std::ranges::count(own->linked_peers, alias) != 0;
}

PeerLinks::~PeerLinks() {
  for (const Gauge* gauge : {&metrics_.links, &metrics_.tunnels, &metrics_.buffered_bytes}) gauge->set(0);
}

void PeerLinks::update(const model::Peering& peering, const PeerTrustPtr& trust) {
  const bool trust_changed = trust != credentials_.trust;
  credentials_ = {context_.options.cluster_id, context_.identity, trust};
  if (trust_changed) each_link(&Link::recheck_trust);
  update_exports(peering);
  if (retired_ || !context_.is_ready()) return;
  schedule_.set_addresses(link_addresses(context_.catalog, peering, context_.options.node_id));
  drain_unwanted();
}

void PeerLinks::drain_unwanted() {
  each_link([this](Link& link) {
    if (link.is_dialed() && !schedule_.wants(link.slot())) link.drain();
  });
  timer_.start_after({});
}

// A tunnel cannot leave its link, so on a long path they are separated before any packet is lost. Both
// gateways see the same tunnels and losses, so the one that can dial adds lanes for both directions.
void PeerLinks::update_lanes() {
  const MonoTime now = context_.loop.now();
  const auto needs_lanes = [](const Link& link) {
    return link.was_up() && link.slot().data && (link.is_long() || link.session().poll_loss());
  };
  std::size_t wanted = lanes_for(data_.size() + waiting_.size());
  if (wanted != 0 && std::ranges::none_of(links_, needs_lanes)) wanted = 0;
  if (wanted >= schedule_.lanes()) lanes_until_ = now + kLinkLanesTime;
  if (wanted == schedule_.lanes() || (wanted < schedule_.lanes() && now < lanes_until_)) return;
  if (wanted > schedule_.lanes()) lanes_due_ = now + kLinkLanesWait;
  lanes_until_ = now + kLinkLanesTime;
  schedule_.set_lanes(wanted, context_.catalog.linked_gateways(alias_).size());
  drain_unwanted();
}

std::shared_ptr<FairBudget> PeerLinks::window_budget(const Link& link) const {
  return (link.slot().data ? data_ : control_).window_budget();
}

// Only a policy change resets tunnels. Connections to a deregistered instance may finish, as within a site.
void PeerLinks::update_exports(const model::Peering& peering) {
  const model::Catalog& catalog = context_.catalog;
  const model::ExportPolicy before = std::exchange(exports_, model::ExportPolicy::of(catalog, peering));
  if (before == exports_) return;
  data_.reset_to_nodes([&](const std::string& node_id) {
    return !model::may_reach_node(catalog, exports_, node_id) &&
           model::may_reach_node(catalog, before, node_id);
  });
}

// Control tunnels never finish, and servers reopen them.
void PeerLinks::retire() {
  retired_ = true;
  schedule_.set_addresses({});
  waiting_.clear();
  each_link([](Link& link) {
    link.slot().data ? link.drain() : link.close(error(Code::Cancelled, "the gateway is restarting"));
  });
}

// `visit` may destroy the link.
void PeerLinks::each_link(const std::function<void(Link&)>& visit) {
  for (auto next = links_.begin(); next != links_.end();) visit(*next++);
}

Link& PeerLinks::add_link() {
  return links_.emplace_back(static_cast<Link::Owner&>(*this), credentials_, metrics_);
}

// At the limit, closes the oldest draining link so that the next attempt succeeds.
bool PeerLinks::make_room_for_link() {
  if (links_.size() < kPeerLinksMax) return true;
  metrics_.link_failures.add();
  if (const auto oldest = std::ranges::find_if(links_, &Link::is_down); oldest != links_.end())
    oldest->close(error(Code::Overloaded, "the peer has {} links", kPeerLinksMax));
  return false;
}

void PeerLinks::accept_link(HeaderKind kind, std::unique_ptr<net::TlsStream> stream) {
  if (make_room_for_link()) add_link().accept(kind, std::move(stream));
}

void PeerLinks::on_link_up(Link& link) {
  dial_error_.clear();
  schedule_.on_up(link.slot(), context_.loop.now());
  for (Link& older : links_)
    if (link.is_dialed() && &older != &link && older.slot() == link.slot() && older.is_up()) older.drain();
  if (link.is_outbound())
    wait_until_ = context_.loop.now() + context_.options.link_wait;  // the others follow
  timer_.start_after({});
}

// A firewall may have forgotten this connection, and would admit a new one.
void PeerLinks::on_link_silent(Link& link) {
  if (link.vacate_slot()) schedule_.on_down(link.slot(), context_.loop.now());
  timer_.start_after({});
}

void PeerLinks::on_link_down(Link& link) {
  if (link.vacate_slot()) schedule_.on_down(link.slot(), context_.loop.now());
  if (link.was_up() && link.is_outbound())
    wait_until_ = std::max(wait_until_, link.session().last_received() + context_.options.link_wait);
  timer_.start_after({});
}

// Failed dials are normal if the peer is behind NAT, so they matter only while there is no link at all.
void PeerLinks::on_link_closed(Link& link, const Status& why) {
  if (!why.ok() && !retired_ && (link.was_up() || !linked_)) {
    metrics_.link_failures.add();
    const MonoTime now = context_.loop.now();
    const bool warns = now >= std::max(next_warning_, wait_until_);
    const bool responded = why.error().code != Code::Unavailable && why.error().code != Code::Timeout;
    if (!link.was_up() && (warns || dial_error_.empty() || (responded && !peer_responded_))) {
      dial_error_ = model::printable_peer_text(why.error().message);
      peer_responded_ = responded;
    }
    if (warns) {
      LOG_WARN("a link to a peer failed", {"peer", alias_}, {"error", why.error()});
      next_warning_ = now + minutes(1);
    }
  }
  links_.remove_if([&](const Link& each) { return &each == &link; });
}

// A link that has missed a ping is avoided long before it is closed. If all are silent, a data tunnel waits
// on one of them, as a direct connection would.
Link* PeerLinks::best_link(bool data) {
  const auto cost = [now = context_.loop.now()](const Link& link) {
    const net::Http2Session& session = link.session();
    return std::tuple(!has_free_stream(session), now - session.last_received() > kLinkSuspectAfter,
                      session.streams());
  };
  Link* best = nullptr;
  for (Link& link : links_) {
    if (!link.is_up() || !link.is_outbound() || link.slot().data != data) continue;
    if (!data && !link.is_responsive()) continue;
    if (best == nullptr || cost(link) < cost(*best)) best = &link;
  }
  return best;
}

bool PeerLinks::is_full(bool data) const {
  if (!data) return control_.size() >= kPeerControlTunnelsMax;
  const std::size_t share = context_.options.tunnels_max / context_.catalog.peering_rows().size();
  return data_.size() + waiting_.size() >= std::min(share, kPeerTunnelsMax);
}

void PeerLinks::open_tunnel(std::unique_ptr<net::Stream> socket, std::string node_id) {
  const bool data = !node_id.empty();
  if (data) update_lanes();
  const Link* link = best_link(data);
  const bool would_share = data && link != nullptr && link->session().streams() != 0;
  const MonoTime wait_until = link == nullptr ? wait_until_ : lanes_due_;
  if ((link == nullptr || would_share) && context_.loop.now() < wait_until && !is_full(true)) {
    waiting_.push_back({std::move(socket), std::move(node_id)});
    timer_.start_at(std::min(timer_.deadline(), wait_until));
  } else if (link == nullptr) {
    metrics_.no_link.add();
    socket->write_owned(encode_tunnel_status(TunnelStatus::NoLink) + (data ? "" : dial_error_));
  } else if (is_full(data) || !has_free_stream(link->session())) {
    metrics_.overloaded.add();
    socket->write_owned(encode_tunnel_status(TunnelStatus::Overloaded));
  } else {
    socket->write_owned(encode_tunnel_status(TunnelStatus::Ok));
    if (!data) return control_.open(std::move(socket), link->session(), kServerAuthority);
    data_.open(std::move(socket), link->session(), node_id, admit_outbound(node_id));
  }
}

TunnelStatus PeerLinks::diagnose(std::string_view node_id) {
  if (!has_responsive_data_link(links_, context_.loop.now())) return TunnelStatus::NoLink;
  return data_.recent_rejection(node_id);
}

TunnelSet::Admit PeerLinks::admit_outbound(std::string node_id) const {
  return [this, node = std::move(node_id)](std::string_view server_name) {
    const auto sni = model::parse_peer_sni(server_name);
    return sni ? service_tcp_limits(context_.catalog.stored_import(alias_), node, sni->service)
               : net::TcpLimits{};
  };
}

// With a local name or another peer's, the node would reveal services that are not exported to this peer.
TunnelSet::Admit PeerLinks::admit_inbound(std::string node_id) const {
  return [this, node = std::move(node_id)](std::string_view server_name) -> std::optional<net::TcpLimits> {
    const auto sni = model::parse_peer_sni(server_name);
    if (!sni || !model::same_name(sni->cluster_id, credentials_.trust->cluster_id())) return std::nullopt;
    return service_tcp_limits(context_.catalog, node, sni->service);
  };
}

void PeerLinks::on_tunnel(Link& link, std::unique_ptr<net::Http2Stream> stream, std::string_view authority) {
  const model::Catalog& catalog = context_.catalog;
  const bool data = link.slot().data;
  if (is_full(data)) {
    metrics_.overloaded.add();
    return reject_tunnel(*stream, "503");
  }
  if (!data && authority == kServerAuthority)
    return control_.accept_to_server(std::move(stream),
                                     context_.servers(*catalog.peering(alias_), HeaderKind::DeliverControl));
  const model::Node* node = data ? catalog.node(authority) : nullptr;
  if (node == nullptr || !model::may_reach_node(catalog, exports_, authority)) {
    metrics_.denied.add();
    return reject_tunnel(*stream, "403");
  }
  const auto ip = net::IpAddress::parse(node->address);
  if (!ip.ok() || node->mesh_port == 0) {
    metrics_.unreachable.add();
    return reject_tunnel(*stream, "502");
  }
  data_.accept_to_node(std::move(stream), std::string(authority), {*ip, node->mesh_port},
                       admit_inbound(std::string(authority)));
  if (link.is_long() && lanes_for(data_.size()) > schedule_.lanes())
    timer_.start_after({});  // see update_lanes()
}

void PeerLinks::maintain() {
  const MonoTime now = context_.loop.now();
  each_link([](Link& link) {  // a session that runs out of stream IDs shuts down without a callback
    if (link.was_up() && !link.is_up() && !link.is_down()) link.drain();
  });
  update_lanes();
  for (const LinkSlot& slot : schedule_.take_due(now)) {
    // Extra links must never displace one that is draining.
    if ((slot.lane == 0 || links_.size() < kPeerLinksMax / 2) && make_room_for_link())
      add_link().dial(context_.loop, context_.pool, slot);
    else
      schedule_.on_down(slot, now);
  }
  for (Request& request : std::exchange(waiting_, {}))
    open_tunnel(std::move(request.socket), std::move(request.node_id));
  if (now >= next_sweep_) {
    data_.reset_broken();
    control_.reset_broken();
    next_sweep_ = now + milliseconds(500);
  }
  // Once heartbeats have stopped too, a silent link need not time out first. If packets are lost in one
  // direction only, stray input postpones that timeout.
  const model::Peering* peering = context_.catalog.peering(alias_);
  const bool failing = peering != nullptr && peering->status.state == model::PeeringState::Failing;
  const auto carries_data = [](const Link& link) {
    return link.is_responsive() && link.is_outbound() && link.slot().data;
  };
  const bool works =
      failing ? has_responsive_data_link(links_, now) : std::ranges::any_of(links_, carries_data);
  set_linked(works || (linked_ && now < wait_until_));
  metrics_.links.set(static_cast<double>(std::ranges::count_if(links_, &Link::is_responsive)));
  metrics_.tunnels.set(static_cast<double>(data_.size() + control_.size()));
  metrics_.buffered_bytes.set(static_cast<double>(data_.buffered_bytes() + control_.buffered_bytes()));
  timer_.start_at(std::min({schedule_.next_due(), next_sweep_, now < wait_until_ ? wait_until_ : kNever,
                            now < lanes_due_ ? lanes_due_ : kNever}));
}

void PeerLinks::set_linked(bool linked) {
  if (std::exchange(linked_, linked) == linked || retired_) return;
  if (linked)
    LOG_INFO("the mesh gateway is linked to a peer", {"peer", alias_});
  else
    LOG_WARN("the mesh gateway has lost its last link to a peer", {"peer", alias_});
  context_.on_links_changed();
}

}  // namespace mesh::federation
