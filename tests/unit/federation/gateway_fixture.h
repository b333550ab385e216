// Two clusters with real gateways on loopback. Only west knows an address of the other, as if behind NAT.
#pragma once

#include <deque>

#include "base/telemetry/metrics.h"
#include "federation/mesh_gateway.h"
#include "federation/tunnel_dial.h"
#include "model/catalog/catalog.h"
#include "model/identity/spiffe.h"
#include "net/crypto/random_uuid.h"
#include "tests/unit/net/tls/hello_bytes.h"
#include "tests/unit/net/tls/tls_fixture.h"

namespace mesh::federation::test {

using net::wait_for;
using StreamPtr = std::unique_ptr<net::Stream>;
using NodeKind = model::SpiffeId::Kind;

// Both clusters use these IDs.
inline constexpr const char* kWebNode = "00000000-0000-4000-8000-000000000001";
inline constexpr const char* kEmptyNode = "00000000-0000-4000-8000-000000000002";

struct Host {
  std::string node_id = net::random_uuid();
  std::shared_ptr<const net::TlsIdentity> identity;
  net::Endpoint address = net::any_loopback_port();
  bool linked = false;
  std::unique_ptr<MeshGateway> gateway;
};

struct Site {
  Site(net::Loop& on, net::HandshakePool& handshakes) : loop(on), pool(handshakes) {
    mesh_port = net::StreamListener::listen(loop, net::any_loopback_port(), {}, [this](StreamPtr stream) {
                  accepted.push_back(std::move(stream));
                }).value();
    for (const char* node_id : {kWebNode, kEmptyNode}) {
      model::Node node;
      node.id = model::NodeId(node_id);
      node.name = std::string("host-") + node_id;
      node.address = "127.0.0.1";
      node.mesh_port = mesh_port->local().address().port;
      put(model::kTableNodes, node_id, node);
    }
    web.node_id = model::NodeId(kWebNode);
    web.id = "web";
    web.name = "web";
    put(model::kTableInstances, model::key_on_node(kWebNode, web.id), web);
    peering.name = "remote";
    peering.id = net::random_uuid();
    peering.tunnel_key = net::random_bytes(16);
    peering.settings.mode = model::PeerMode::Sibling;
  }

  template <class Row>
  void put(model::TableId table, const Bytes& key, const Row& row) {
    REQUIRE(catalog.change({table, key, encode(row)}, ++index).ok());
  }

  void publish() {
    put(model::kTablePeerings, peering.name, peering);
    for (Host& host : hosts)
      if (host.gateway != nullptr) host.gateway->update(catalog, host.identity);
  }

  [[nodiscard]] std::string uri(NodeKind kind, const std::string& node_id) const {
    return model::SpiffeId{kind, model::trust_domain(id, "mesh"), "dc1", node_id}.uri();
  }

  void trust(const Site& other) {
    peering.status.state = model::PeeringState::Active;
    peering.remote = model::PeerSite{};
    peering.remote->cluster_id = other.id;
    peering.remote->trust_domain = model::trust_domain(other.id, "mesh");
    peering.remote->datacenter = "dc1";
    peering.remote->roots = {other.ca.root.certificate_pem};
  }

  Host& add_host(NodeKind kind = NodeKind::Server) {
    Host& host = hosts.emplace_back();
    host.identity = ca.identity(uri(kind, host.node_id));
    start(host, kind);
    return host;
  }

  void start(Host& host, NodeKind kind = NodeKind::Server) {
    MeshGatewayOptions own = options;
    own.cluster_id = id;
    own.node_id = host.node_id;
    own.on_linked = [&host](const std::vector<std::string>& peers) { host.linked = !peers.empty(); };
    if (kind == NodeKind::Server) {
      own.on_control = [this](InboundControl control) {
        EXPECT_EQ(control.peering_id, peering.id);
        delivered.emplace_back(control.establish ? "establish" : "control");
        accepted.push_back(net::Stream::adopt(loop, control.socket.release()).value());
      };
    }
    host.gateway = std::make_unique<MeshGateway>(loop, pool, metrics, own);
    host.address = host.gateway->listen(host.address).value();
    model::MeshGateway row;
    row.node_id = model::NodeId(host.node_id);
    row.address = host.address.to_string();
    row.dedicated = kind != NodeKind::Server;
    put(model::kTableMeshGateways, row.node_id.text(), row);
    publish();
  }

  [[nodiscard]] TunnelRoute route() const { return route_to(catalog, peering); }

  // The sum of the series whose last label has this value.
  [[nodiscard]] double metric(const std::string& name, std::string_view label = "remote") const {
    double sum = 0;
    metrics.each_of("meshd_mesh_gateway_" + name, [&](const MetricSample& sample) {
      if (sample.labels.back().second == label) sum += sample.value;
    });
    return sum;
  }

  net::Loop& loop;
  net::HandshakePool& pool;
  std::string id = net::random_uuid();
  net::Authority ca{id};
  MetricRegistry metrics;
  MeshGatewayOptions options{.link_wait = net::kTestPatience};
  model::Catalog catalog;
  std::uint64_t index = 0;
  model::Peering peering;
  model::ServiceInstance web;
  std::deque<StreamPtr> accepted;  // at the mesh port or by a server
  std::vector<std::string> delivered;
  std::unique_ptr<net::StreamListener> mesh_port;
  std::deque<Host> hosts;
};

// The two ends of a tunnel.
struct Ends {
  Ends(Result<StreamPtr> dialed, Site& far) : loop(far.loop) {
    INFO((dialed.ok() ? "" : dialed.error().message));
    REQUIRE(dialed.ok());
    a = std::move(*dialed);
    REQUIRE(wait_for(loop, [&] { return !far.accepted.empty(); }));
    b = std::move(far.accepted.front());
    far.accepted.pop_front();
    a->set_observer(&at_a);
    b->set_observer(&at_b);
    a->resume_reading();
    b->resume_reading();
    if (b->local() != far.mesh_port->local()) return;
    const Bytes hello = net::hello_for(model::peer_sni("web", far.peering.remote->cluster_id));
    REQUIRE(wait_for(loop, [&] { return at_b.received == hello; }));
    at_b.received.clear();
  }

  [[nodiscard]] bool exchanges() {
    at_a.received.clear();
    at_b.received.clear();
    a->write("ping");
    if (!wait_for(loop, [this] { return at_b.received == "ping"; })) return false;
    b->write("pong");  // as in TLS, the client sends first
    return wait_for(loop, [this] { return at_a.received == "pong"; });
  }
  [[nodiscard]] bool closes_cleanly() {
    a->shutdown_write();
    b->shutdown_write();
    return wait_for(loop, [this] { return at_a.ended && at_b.ended; });
  }
  [[nodiscard]] bool is_reset() {
    return wait_for(loop, [this] { return at_a.failure && at_b.failure; });
  }

  net::Loop& loop;
  net::RecordingObserver at_a, at_b;
  StreamPtr a, b;
};

struct Sites {
  void start(NodeKind west_kind = NodeKind::Server) {
    east.trust(west);
    west.trust(east);
    west.peering.remote->gateways = {east.add_host().address.to_string()};
    west.add_host(west_kind);
  }

  template <class... Target>
  Result<StreamPtr> dial_with(const Target&... target) {
    std::optional<Result<StreamPtr>> result;
    const TunnelDial attempt(loop, target..., loop.now() + net::kTestPatience,
                             [&](Result<StreamPtr> done) { result.emplace(std::move(done)); });
    REQUIRE(wait_for(loop, [&] { return result.has_value(); }));
    return std::move(*result);
  }
  Result<StreamPtr> dial(const TunnelRoute& route, std::string_view node_id = kWebNode) {
    auto stream = dial_with(route, node_id.empty() ? TunnelKind::Control : TunnelKind::Data, node_id);
    const Site& from = route.peering_id == west.peering.id ? west : east;
    if (stream.ok() && !node_id.empty()) (*stream)->write(net::hello_for(model::peer_sni("web", from.id)));
    return stream;
  }

  [[nodiscard]] bool is_reset(const StreamPtr& stream) {
    net::RecordingObserver events;
    stream->set_observer(&events);
    stream->resume_reading();
    return wait_for(loop, [&] { return events.failure.has_value(); });
  }

  net::Loop loop{"test"};
  net::HandshakePool pool;
  Site east{loop, pool};
  Site west{loop, pool};
};

}  // namespace mesh::federation::test
