#include "federation/link.h"
#include "net/socket/tcp_limits.h"
#include "tests/unit/federation/gateway_fixture.h"

namespace mesh::federation::test {

bool fails_with(const Result<StreamPtr>& result, std::string_view text) {
  return !result.ok() && result.error().message.find(text) != std::string::npos;
}

// Keeps the writer's queue filled until the condition holds.
bool flood_until(Ends& ends, const std::function<bool()>& condition) {
  const Bytes chunk(1024 * 1024, 'x');
  return wait_for(ends.loop, [&] {
    while (!ends.a->failed() && ends.a->queued_bytes() == 0) {
      const std::uint64_t before = ends.a->bytes_written_total();
      ends.a->write(chunk);
      if (ends.a->bytes_written_total() == before) break;
    }
    return condition();
  });
}

DOCTEST_TEST_CASE_FIXTURE(Sites, "data and control tunnels work both ways when only one side can dial") {
  start();
  for (const auto& [from, to] : {std::pair(&west, &east), std::pair(&east, &west)}) {
    for (const char* node : {kWebNode, ""}) {
      Ends ends(dial(from->route(), node), *to);
      EXPECT(ends.exchanges());
      EXPECT(ends.closes_cleanly());
    }
    EXPECT(to->delivered == std::vector<std::string>{"control"});
    EXPECT(from->hosts[0].linked);
  }
}

DOCTEST_TEST_CASE_FIXTURE(Sites, "a tunnel carries bulk data after a half-close, and forwards resets") {
  start();
  const Bytes data = net::random_bytes(3 * 1024 * 1024);
  Ends upload(dial(west.route()), east);
  upload.b->shutdown_write();
  REQUIRE(wait_for(loop, [&] { return upload.at_a.ended; }));
  upload.a->write(data);
  upload.a->shutdown_write();
  REQUIRE(wait_for(loop, [&] { return upload.at_b.ended; }));
  EXPECT((upload.at_b.received == data));

  Ends aborted(dial(east.route()), west);
  REQUIRE(aborted.exchanges());
  net::check_reset(loop, aborted);
}

DOCTEST_TEST_CASE_FIXTURE(Sites, "batched writes leave no backlog behind") {
  (void)loop.batch_sends();
  east.options.peer_buffer_bytes_max = 1000;
  start();
  Ends ends(dial(west.route()), east);
  ends.a->write(Bytes(2000, 'x'));
  REQUIRE(wait_for(loop, [&] { return ends.at_b.received.size() == 2000; }));
  EXPECT(ends.exchanges());
  EXPECT(ends.closes_cleanly());
}

DOCTEST_TEST_CASE_FIXTURE(Sites, "a stalled reader blocks no other tunnel and loses nothing") {
  start();
  Ends stalled(dial(west.route()), east);
  const std::uint64_t header_bytes = stalled.a->bytes_written_total();
  stalled.b->pause_reading();
  REQUIRE(flood_until(stalled, [&] { return east.metric("buffered_bytes") > 0; }));
  EXPECT(Ends(dial(west.route()), east).exchanges());
  EXPECT(Ends(dial(west.route(), ""), east).exchanges());
  stalled.b->resume_reading();
  REQUIRE(stalled.closes_cleanly());
  EXPECT_EQ(stalled.at_b.received.size(), stalled.a->bytes_written_total() - header_bytes);
}

DOCTEST_TEST_CASE_FIXTURE(Sites, "a reset does not overtake the data that a gateway has acknowledged") {
  start();
  Ends ends(dial(west.route()), east);
  ends.b->pause_reading();
  // Fills the buffers of both gateways, until the first one stops acknowledging.
  const Bytes chunk(32 * 1024, 'x');
  std::size_t acknowledged = 0;
  for (bool delivered = true; delivered; acknowledged += delivered ? chunk.size() : 0) {
    ends.a->write(chunk);
    const auto done = [&] { return ends.a->queued_bytes() == 0 && net::is_delivered(ends.a->descriptor()); };
    net::settle(loop);
    delivered =
        loop.run_until(done, acknowledged < kTunnelWindowBytes ? net::kTestPatience : milliseconds(200));
  }
  ends.a->reset();
  ends.b->write("late");
  EXPECT(Ends(dial(west.route()), east).exchanges());
  ends.b->resume_reading();
  REQUIRE(wait_for(loop, [&] { return ends.at_b.failure.has_value(); }));
  EXPECT_GE(ends.at_b.received.size(), acknowledged);
}

DOCTEST_TEST_CASE_FIXTURE(Sites, "a tunnel reaches a node only with a server name of its own peer") {
  start();
  const auto open = [&](ByteView first_bytes) {
    StreamPtr stream = dial_with(west.route(), TunnelKind::Data, kWebNode).value();
    stream->write(first_bytes);
    return stream;
  };
  const Bytes hello = net::hello_for(model::peer_sni("web", west.id));
  StreamPtr slow = open(hello.substr(0, 20));
  EXPECT(is_reset(open(net::hello_for(model::service_sni("web", "dc1", east.id + ".mesh")))));
  EXPECT(is_reset(open(net::hello_for(model::peer_sni("web", net::random_uuid())))));
  EXPECT(is_reset(open("GET / HTTP/1.1")));
  EXPECT_EQ(east.metric("tunnel_events_total", "denied"), 3);
  EXPECT(east.accepted.empty());
  slow->write(hello.substr(20));
  EXPECT(Ends(std::move(slow), east).exchanges());
}

DOCTEST_TEST_CASE_FIXTURE(Sites, "limits reject a new tunnel and reset the largest backlog") {
  west.options.tunnels_max = 2;
  east.options.peer_buffer_bytes_max = 64 * 1024;
  start();
  Ends healthy(dial(west.route()), east);
  Ends stalled(dial(west.route()), east);
  EXPECT(fails_with(dial(west.route()), "overloaded"));
  stalled.b->pause_reading();
  EXPECT(flood_until(stalled, [&] { return stalled.at_a.failure.has_value(); }));
  EXPECT_EQ(east.metric("tunnel_events_total", "overloaded"), 1);
  EXPECT(healthy.exchanges());
}

DOCTEST_TEST_CASE_FIXTURE(Sites, "a tunnel needs the key and a node with an exported service") {
  start();
  TunnelRoute wrong_key = west.route();
  wrong_key.key = east.peering.tunnel_key;
  EXPECT(fails_with(dial(wrong_key), "does not know this peering"));
  EXPECT(fails_with(dial(west.route(), east.mesh_port->local().to_string()), "did not understand"));
  for (const char* node : {kEmptyNode, "unknown", "server"})
    EXPECT(is_reset(dial(west.route(), node).value()));
  EXPECT_EQ(east.metric("tunnel_events_total", "denied"), 3);
  EXPECT(east.accepted.empty());
}

DOCTEST_TEST_CASE_FIXTURE(Sites, "a host learns why the peer's gateway rejected its tunnel") {
  start();
  const auto diagnose = [&](const char* node) { return dial_with(west.route(), TunnelKind::Diagnose, node); };
  REQUIRE(is_reset(dial(west.route(), kEmptyNode).value()));
  EXPECT(fails_with(diagnose(kEmptyNode), "denies access to the host"));
  EXPECT(diagnose(kWebNode).ok());
  east.mesh_port.reset();
  net::settle(loop);
  REQUIRE(is_reset(dial(west.route()).value()));
  EXPECT(fails_with(diagnose(kWebNode), "cannot reach the host"));

  TunnelRoute wrong_key = west.route();
  wrong_key.key = east.peering.tunnel_key;
  EXPECT(fails_with(dial_with(wrong_key, TunnelKind::Diagnose, kWebNode), "does not know this peering"));
}

DOCTEST_TEST_CASE_FIXTURE(Sites, "withdrawing access resets open tunnels") {
  start();
  Ends ends(dial(west.route()), east);
  REQUIRE(ends.exchanges());
  SUBCASE("unexported") { east.peering.settings.mode = model::PeerMode::Partner; }
  SUBCASE("deleted") { east.peering.status.state = model::PeeringState::Deleting; }
  SUBCASE("alias reused") { east.peering.id = net::random_uuid(); }
  SUBCASE("gateway removed") { east.peering.remote->removed_nodes = {west.hosts[0].node_id}; }
  east.publish();
  EXPECT(ends.is_reset());
}

DOCTEST_TEST_CASE_FIXTURE(Sites, "a root rotation and a deregistration leave tunnels open") {
  start();
  Ends ends(dial(west.route()), east);
  const net::Authority next("next root");
  west.hosts[0].identity = next.identity(west.uri(NodeKind::Server, west.hosts[0].node_id));
  west.publish();
  east.peering.remote->roots = {next.root.certificate_pem};
  REQUIRE(east.catalog
              .change({model::kTableInstances, model::key_on_node(kWebNode, east.web.id), std::nullopt},
                      ++east.index)
              .ok());
  east.publish();
  EXPECT(Ends(dial(east.route()), west).exchanges());
  EXPECT(ends.exchanges());
}

DOCTEST_TEST_CASE_FIXTURE(Sites, "only the peer's servers and listed gateways can link") {
  east.options.link_wait = {};
  start(NodeKind::Agent);
  Host& host = west.hosts[0];
  SUBCASE("an ordinary agent") {}
  SUBCASE("the peer's name under the local CA") {
    host.identity = east.ca.identity(west.uri(NodeKind::Server, host.node_id));
  }
  SUBCASE("a local name under the peer's CA") {
    host.identity = west.ca.identity(east.uri(NodeKind::Server, host.node_id));
  }
  west.publish();
  REQUIRE(wait_for(loop, [&] { return east.metric("rejected_total", "tls") > 0; }));
  EXPECT(fails_with(dial(east.route()), "has no link"));
}

DOCTEST_TEST_CASE_FIXTURE(Sites, "a certificate error replaces an earlier connection error immediately") {
  west.options.link_wait = {};
  start();
  Host& host = east.hosts[0];
  host.gateway.reset();
  const auto reports = [&](std::string_view cause) {
    const MonoTime deadline = loop.now() + net::kTestPatience;
    while (loop.now() < deadline) {
      if (fails_with(dial(west.route(), ""), cause)) return true;
      loop.run_until([] { return false; }, milliseconds(20));
    }
    return false;
  };
  REQUIRE(reports("is unreachable"));
  host.identity = west.ca.identity(east.uri(NodeKind::Server, host.node_id));
  east.start(host);
  EXPECT(reports("not trusted"));
}

DOCTEST_TEST_CASE_FIXTURE(Sites, "a dedicated gateway passes control tunnels to a server") {
  start(NodeKind::Agent);
  Host& server = west.add_host();
  model::MeshGateway row = *west.catalog.mesh_gateway(west.hosts[0].node_id);
  EXPECT_EQ(link_addresses(west.catalog, west.peering, server.node_id).size(), 1);
  row.linked_peers = {"remote"};
  west.put(model::kTableMeshGateways, row.node_id.text(), row);
  west.publish();
  EXPECT(link_addresses(west.catalog, west.peering, server.node_id).empty());
  EXPECT_EQ(west.route().linked, 1);
  EXPECT_EQ(west.route().gateways[0].to_string(), row.address);
  east.peering.remote->gateway_nodes = {west.hosts[0].node_id};
  east.publish();
  EXPECT(Ends(dial(east.route(), ""), west).exchanges());
  EXPECT_FALSE(server.linked);
}

DOCTEST_TEST_CASE_FIXTURE(Sites, "a server receives a peer's control tunnels at a limited rate") {
  start();
  REQUIRE(wait_for(loop, [&] { return west.hosts[0].linked; }));
  constexpr int kTunnels = 4 * kControlTunnelsPerSecond;
  const MonoTime started = loop.now();
  std::vector<StreamPtr> tunnels(kTunnels);
  for (StreamPtr& tunnel : tunnels) tunnel = dial(west.route(), "").value();
  REQUIRE(wait_for(loop, [&] {
    return static_cast<double>(east.delivered.size()) + east.metric("rejected_total", "overloaded") >=
           kTunnels;
  }));
  EXPECT_LE(std::ssize(east.delivered), (1 + (loop.now() - started) / seconds(1)) * kControlTunnelsPerSecond);
}

DOCTEST_TEST_CASE_FIXTURE(Sites, "a joining server is admitted only while a token is valid") {
  east.add_host();
  east.add_host(NodeKind::Agent);
  for (const Host& host : east.hosts) {
    const TunnelDial::Establish target{{host.address.to_string()}, east.peering.id};
    east.peering.token_expires_at = wall_now() - seconds(1);
    east.publish();
    EXPECT_EQ(dial_with(target).error().code, Code::Unauthenticated);
    east.peering.token_expires_at = wall_now() + hours(1);
    east.publish();
    Ends ends(dial_with(target), east);
    EXPECT(ends.exchanges());
    EXPECT(ends.closes_cleanly());
  }
  EXPECT(east.delivered == std::vector<std::string>(2, "establish"));
}

DOCTEST_TEST_CASE_FIXTURE(Sites, "a dial gets past a killed and a silent gateway") {
  start();
  Ends lost(dial(west.route()), east);
  TunnelRoute route = west.route();
  const auto silent =
      net::StreamListener::listen(loop, net::any_loopback_port(), {.paused = true}, [](StreamPtr) {}).value();
  route.gateways.push_back(silent->local().address());
  route.gateways.push_back(west.add_host().address.address());
  west.hosts[0].gateway.reset();
  EXPECT(lost.is_reset());
  EXPECT(Ends(dial(route), east).exchanges());
  route.gateways.clear();
  EXPECT(fails_with(dial(route), "no mesh gateway"));
}

DOCTEST_TEST_CASE_FIXTURE(Sites,
                          "a replaced gateway finishes its tunnels while its successor takes new ones") {
  start();
  Ends inbound(dial(west.route()), east);
  Ends outbound(dial(east.route()), west);
  std::optional<std::size_t> draining = 0;
  const auto replaced = std::move(east.hosts[0].gateway);
  replaced->retire([&](std::optional<std::size_t> tunnels) { draining = tunnels; });
  east.start(east.hosts[0]);
  Ends later(dial(east.route()), west);
  EXPECT(inbound.exchanges());
  EXPECT(outbound.exchanges());
  EXPECT(wait_for(loop, [&] { return draining == 2U; }));
  EXPECT(inbound.closes_cleanly());
  EXPECT(outbound.closes_cleanly());
  EXPECT(wait_for(loop, [&] { return !draining; }));
  EXPECT(later.exchanges());
  EXPECT(Ends(dial(west.route()), east).exchanges());
}

}  // namespace mesh::federation::test
