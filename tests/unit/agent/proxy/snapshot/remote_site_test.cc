// Calls between two clusters with separate CAs: web in east calls db in west. Both datacenters are "dc1".
#include "agent/proxy/balancing/selector.h"
#include "agent/proxy/explain.h"
#include "agent/proxy/listeners/handed_connection.h"
#include "agent/proxy/transport/preface.h"
#include "federation/peer_trust.h"
#include "federation/tunnel_dial.h"
#include "net/tls/tls_objects.h"
#include "net/tls/tls_stream.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::remote_site_test {

using model::IntentionAction;
using Identity = std::shared_ptr<const net::TlsIdentity>;

const std::string kEast = "eeeeeeee-6a1c-4c0e-9a3e-0d6f0f1f8a01.mesh";
const std::string kNorth = "dddddddd-6a1c-4c0e-9a3e-0d6f0f1f8a01.mesh";
const std::string kWest = kTestDomain;
const std::string kRemoteDb = "peer/west/db";

model::Peering peering_with(const std::string& alias, const std::string& domain, const TestAuthority& ca) {
  model::Peering row;
  row.name = alias;
  row.id = "peering-" + alias;
  row.settings.mode = model::PeerMode::Sibling;
  row.status.state = model::PeeringState::Active;
  model::PeerSite& site = row.remote.emplace();
  site.cluster_id = domain.substr(0, domain.find('.'));
  site.trust_domain = domain;
  site.datacenter = kTestDc;
  site.roots = {ca.root_pem};
  return row;
}

Identity web_leaf(TestAuthority& ca, const std::string& domain, const std::string& node_id) {
  return ca.sign(model::SpiffeId{model::SpiffeId::Kind::Service, domain, kTestDc, "web"}.uri(),
                 {model::node_dns_name(node_id, kTestDc, domain)});
}

// Publishes the peerings, with a rule that allows `source` to call db.
void set_peers(Host& host, const std::vector<model::Peering>& peerings,
               const std::string& source = "peer/east/web") {
  RemoteSites sites;
  std::vector<model::RowChange> rows{
      {model::kTableIntentions, "rule", encode(intention("rule", source, "db", IntentionAction::Allow))}};
  for (const model::Peering& row : peerings) {
    sites.by_alias[row.name].trust = federation::PeerTrust::of(row).value();
    rows.push_back({model::kTablePeerings, row.name, encode(row)});
  }
  const auto catalog = model::Catalog().with_changes({1, std::move(rows)});
  REQUIRE(catalog.ok());
  host.next.sites = std::make_shared<const RemoteSites>(std::move(sites));
  host.next.rules = std::make_shared<const model::IntentionRules>(model::rules_at(*catalog, wall_now()));
  host.publish();
}

// Stands in for both sites' gateways: accepts any tunnel header and relays to host b.
struct FakeGateway {
  struct Leg final : net::StreamObserver {
    void on_data(ByteView data) override {
      if (std::exchange(awaits_header, false))
        stream->write(Bytes(1, '\0'));
      else if (other->open)
        other->stream->write(data);
    }
    void on_end() override { open = false; }
    void on_failed(const Error&) override { open = false; }
    void relay_to(Leg& leg) {
      other = &leg;
      stream->set_observer(this);
      stream->resume_reading();
    }

    std::unique_ptr<net::Stream> stream;
    Leg* other = nullptr;
    bool awaits_header = false;
    bool open = true;
  };
  struct Tunnel {
    Tunnel(TwoHosts& two, std::unique_ptr<net::Stream> accepted)
        : connect(two.loop, two.b.proxy->inbound_address(), {.deadline = two.loop.now() + net::kTestPatience},
                  [this](Result<std::unique_ptr<net::Stream>> result) {
                    host.stream = std::move(result).value();
                    host.relay_to(caller);
                    caller.relay_to(host);
                    caller.stream->write("MGW1" + Bytes(16, 'x'));
                  }) {
      caller.stream = std::move(accepted);
      caller.awaits_header = true;
    }

    Leg caller, host;
    net::StreamConnect connect;
  };

  explicit FakeGateway(TwoHosts& two) {
    const auto accept = [this, &two](std::unique_ptr<net::Stream> stream) {
      tunnels.push_back(std::make_unique<Tunnel>(two, std::move(stream)));
    };
    listener = net::StreamListener::listen(two.loop, net::any_loopback_port(), {}, accept).value();
    route = std::make_shared<const federation::TunnelRoute>(
        federation::TunnelRoute{"west", "peering-west", "key", {listener->local().address()}, 1});
  }

  std::vector<std::unique_ptr<Tunnel>> tunnels;
  std::unique_ptr<net::StreamListener> listener;
  std::shared_ptr<const federation::TunnelRoute> route;
};

// Moves host a to the cluster east.
struct Sites {
  explicit Sites(TwoHosts& hosts) : two(hosts) {
    two.a.next.trust_domain = kEast;
    two.a.ids.trust = trust_in({east_ca.root_pem});
    two.a.ids.services["web"] = web;
    two.a.route_to(kRemoteDb);
    two.a.endpoints_of(kRemoteDb, {two.b.endpoint("db-1")});
    set_peers(two.a, {west});
    set_peers(two.b, {east});
  }

  // Whether host b completes a handshake. TLS 1.2 and 1.3 both make the client wait for the verdict.
  bool accepts(const Identity& identity, const std::string& server_name, net::TlsVersion version) {
    return connect(identity, server_name, version) != nullptr;
  }
  std::unique_ptr<net::TlsStream> connect(const Identity& identity, const std::string& server_name,
                                          net::TlsVersion version) {
    net::TlsClientOptions options;
    options.identity = identity;
    options.trust = two.b.ids.trust;
    options.server_name = server_name;
    options.alpn = {std::string(kMeshTcpAlpn)};
    options.max_version = version;
    options.verify_checks_name = true;
    options.verify = [](const net::CertificateInfo& leaf) {
      return check_called(leaf.uris, {kWest, kTestDc}, "db");
    };
    std::optional<std::unique_ptr<net::TlsStream>> accepted;
    CallingProgram client(two.loop, two.b.proxy->inbound_address());
    if (client.seen.failure || client.seen.ended) return nullptr;  // rejected before the handshake
    client.stream->pause_reading();
    const net::TlsHandshake handshake(
        two.pool, std::move(client.stream), std::move(options),
        [&](auto result) { accepted = result.ok() ? std::move(*result) : nullptr; });
    REQUIRE(two.until([&] { return accepted.has_value(); }));
    return std::move(*accepted);
  }

  void set_route(std::shared_ptr<const federation::TunnelRoute> route, bool reachable = true) {
    RemoteSites changed = *two.a.next.sites;
    changed.by_alias.at("west").route = std::move(route);
    changed.by_alias.at("west").reachable = reachable;
    two.a.next.sites = std::make_shared<const RemoteSites>(std::move(changed));
    two.a.publish();
  }

  void send(CallingProgram& caller, const std::string& text) {
    caller.write(text);
    REQUIRE(two.until([&] { return two.program.received().ends_with(text); }));
  }

  TwoHosts& two;
  TestAuthority east_ca{"east"};
  Identity web = web_leaf(east_ca, kEast, two.a.node_id);
  model::Peering east = peering_with("east", kEast, east_ca);
  model::Peering west = peering_with("west", kWest, two.authority);
};

TEST_CASE("one peer's stalled handshakes leave room for another peer behind the same gateway") {
  TwoHosts two({.inbound_pending_max = 32, .silence_timeout = hours(1)});
  Sites sites(two);
  TestAuthority north_ca("north");
  set_peers(two.b, {sites.east, peering_with("north", kNorth, north_ca)});
  bool from_gateway = true;
  SUBCASE("from a gateway") {}
  SUBCASE("any other address has only one share") { from_gateway = false; }
  const auto gateway = net::Address::parse(from_gateway ? "127.0.0.1:8304" : "192.0.2.1:8304").value();
  RemoteSites routed = *two.b.next.sites;
  for (auto& [alias, site] : routed.by_alias)
    site.route =
        std::make_shared<const federation::TunnelRoute>(federation::TunnelRoute{.gateways = {gateway}});
  two.b.next.sites = std::make_shared<const RemoteSites>(std::move(routed));
  two.b.publish();
  // A connection is pending until it has sent its preface.
  const Identity north = web_leaf(north_ca, kNorth, two.a.node_id);
  std::vector<std::unique_ptr<net::TlsStream>> stalled;
  while (auto stream = sites.connect(north, model::peer_sni("db", kNorth), net::TlsVersion::Tls13)) {
    stalled.push_back(std::move(stream));
    REQUIRE(stalled.size() < 200);
  }
  EXPECT_GE(stalled.size(), 16);
  EXPECT_EQ(sites.accepts(sites.web, model::peer_sni("db", kEast), net::TlsVersion::Tls13), from_gateway);
}

TEST_CASE("TCP crosses sites under the caller's own name, and its connection is reused") {
  TwoHosts two;
  two.b.run_instance("db-1", "db", two.program.where(), model::ProxyProtocol::V2);
  Sites sites(two);
  for (int n = 1; n <= 2; ++n) {
    CallingProgram caller(two.loop, two.a.mesh_address());
    sites.send(caller, std::to_string(n));
    EXPECT(two.program.received().ends_with("peer/east/web" + std::to_string(n)));
    caller.stream->shutdown_write();
    REQUIRE(two.until([&] { return two.program.calls.back()->seen.ended; }));
    two.program.calls.back()->stream->shutdown_write();
    REQUIRE(two.until([&] { return two.a.closed("outbound", "CONNECTED") == n; }));
    net::settle(two.loop, 5);
  }
  EXPECT_EQ(two.a.metric("meshd_proxy_reused_connections_total"), 1);
  EXPECT_EQ(two.a.metric("meshd_proxy_sent_bytes_total", {"destination=\"peer/west/db\""}), 2);
  EXPECT_EQ(two.b.metric("meshd_proxy_closed_total", {"source=\"peer/east/web\""}), 2);
  set_peers(two.a, {});
  EXPECT_EQ(two.a.metric("meshd_proxy_pooled_connections"), 0);
}

TEST_CASE("a leaf is accepted only if its CA, its URI and the server name agree on the site") {
  TwoHosts two;
  Sites sites(two);
  TestAuthority north_ca("north");
  set_peers(two.b, {sites.east, peering_with("north", kNorth, north_ca)});
  const std::pair<std::string, TestAuthority*> all[] = {
      {kEast, &sites.east_ca}, {kNorth, &north_ca}, {kWest, &two.authority}};
  for (const auto& [issuer, ca] : all)
    for (const std::string& subject : {kEast, kNorth, kWest})
      for (const std::string& claimed : {kEast, kWest}) {
        const std::string name =
            claimed == kWest ? model::service_sni("db", kTestDc, kWest) : model::peer_sni("db", claimed);
        for (const auto version : {net::TlsVersion::Tls12, net::TlsVersion::Tls13})
          EXPECT_EQ(sites.accepts(web_leaf(*ca, subject, two.a.node_id), name, version),
                    issuer == subject && subject == claimed);
      }
}

TEST_CASE("a session resumes only in the trust domain that verified it") {
  for (const auto version : {net::TlsVersion::Tls12, net::TlsVersion::Tls13}) {
    TwoHosts two;
    Sites sites(two);
    const std::string name = model::peer_sni("db", kEast);
    REQUIRE(sites.accepts(sites.web, name, version));
    REQUIRE(sites.accepts(sites.web, name, version));
    REQUIRE(two.until([&] { return two.pool.resumed_total() == 2; }));

    // Presents east's ticket under the local server name, which selects the same ticket key.
    net::TlsTickets& tickets = *sites.web->parts().tickets;
    const std::string host = two.b.proxy->inbound_address().to_string() + " ";
    const std::string local_name = model::service_sni("db", kTestDc, kWest);
    REQUIRE_FALSE(tickets.kept(host + name).empty());
    tickets.keep(host + local_name, tickets.kept(host + name));
    EXPECT_FALSE(sites.accepts(sites.web, local_name, version));

    // The ticket's root is still trusted, but for another domain.
    set_peers(two.b, {peering_with("east", kEast, TestAuthority("new")),
                      peering_with("north", kNorth, sites.east_ca)});
    EXPECT_FALSE(sites.accepts(sites.web, name, version));
    EXPECT_EQ(two.pool.resumed_total(), 2U);
  }
}

TEST_CASE("a caller rejects a server that is not the service in the called site") {
  TwoHosts two;
  Sites sites(two);
  for (const Identity& wrong : {sites.east_ca.service("db"), two.authority.service("cache")}) {
    two.b.ids.services["db"] = wrong;
    two.b.publish();
    CallingProgram caller(two.loop, two.a.mesh_address());
    EXPECT(two.is_reset(caller));
  }
  EXPECT_EQ(two.a.closed("outbound", "PEER_UNTRUSTED"), 2);
  EXPECT(two.program.calls.empty());
}

TEST_CASE("a connection from another site closes when its trust or export ends") {
  const std::function<void(Sites&)> changes[] = {
      [](Sites& s) { s.east.settings.mode = model::PeerMode::Partner; },  // exports nothing
      [](Sites& s) { s.east.id = "the alias was reused"; },
      [](Sites& s) { s.east.remote->revoked_serials = {s.web->leaf().serial}; },
      [](Sites& s) { s.east.remote->removed_nodes = {s.two.a.node_id}; },
      [](Sites& s) { s.east.remote->roots = {TestAuthority("new").root_pem}; }};
  for (const auto& change : changes) {
    TwoHosts two;
    Sites sites(two);
    CallingProgram caller(two.loop, two.a.mesh_address());
    sites.send(caller, "open");
    change(sites);
    set_peers(two.b, {sites.east});
    EXPECT(two.is_reset(caller));
  }
}

TEST_CASE("a connection from another site survives local revocations and a hot restart") {
  TwoHosts two;
  Sites sites(two);
  CallingProgram caller(two.loop, two.a.mesh_address());
  sites.send(caller, "before");
  std::optional<std::vector<HandedConnection>> handed;
  two.b.proxy->hand_over(two.loop.now() + seconds(1), two.loop.ref(),
                         [&](std::vector<HandedConnection> all) { handed = std::move(all); });
  REQUIRE(two.until([&] { return handed.has_value(); }));
  Host successor(two.loop, two.pool, two.authority, 32);
  successor.proxy->take_over(std::move(*handed));
  successor.next = two.b.next;
  successor.ids = two.b.ids;
  successor.next.removed = std::make_shared<const RemovedNodes>(RemovedNodes{two.a.node_id});
  successor.next.revoked =
      std::make_shared<const RevokedCertificates>(RevokedCertificates{{sites.web->leaf().serial}, {}});
  successor.publish();
  sites.send(caller, "after");
  set_peers(successor, {});
  EXPECT(two.is_reset(caller));
}

TEST_CASE("HTTP crosses sites with the caller's own URI, until the peering is deleted") {
  HttpSite http;
  TwoHosts& two = http.two;
  LocalInstances instances = *two.b.next.instances;
  instances["db-1"].is_told_caller = true;
  two.b.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
  const Sites sites(two);
  speak_http(two.a, kRemoteDb);
  two.a.publish();
  http.connect();
  REQUIRE_EQ(http.get("/"), "200 GET / ");
  const auto told = http.server.requests.back()->request.headers.get("x-forwarded-client-cert");
  EXPECT(told.value_or("").ends_with("\"CN=peer/east/web\";URI=" + sites.web->leaf().uris.front()));
  set_peers(two.b, {sites.east}, "peer/east/other");
  EXPECT(http.get("/").starts_with("403 "));
  set_peers(two.a, {});
  EXPECT_EQ(http.get("/"), "503 NO_HEALTHY_INSTANCE: no such peer\n");
  EXPECT(two.until([&] { return two.b.metric("meshd_proxy_open_connections") == 0; }));
}

TEST_CASE("a peer cannot send its own client certificate header") {
  HttpSite http;
  const Sites sites(http.two);
  speak_http(http.two.a, kRemoteDb);
  http.two.a.publish();
  http.connect();
  net::HttpRequest request = net::http_request("GET", "/");
  request.headers.add("X-Forwarded-Client-Cert", "Subject=\"CN=admin\"");
  REQUIRE_EQ(http.answer(std::move(request)), "200 GET / ");
  EXPECT_FALSE(http.server.requests.back()->request.headers.get("x-forwarded-client-cert").has_value());
}

TEST_CASE("failover skips a site without a link, unless it is the last target") {
  TwoHosts two;
  const Sites sites(two);
  const auto chosen = [&](bool reachable, const std::vector<model::RouteTarget>& targets) {
    RemoteSites changed = *two.a.next.sites;
    changed.by_alias.at("west").reachable = reachable;
    two.a.next.sites = std::make_shared<const RemoteSites>(std::move(changed));
    const auto snapshot = std::make_shared<const ProxySnapshot>(two.a.next);
    Rng rng(1);
    EndpointSelector selector(snapshot, rng, {}, 3);
    const ServiceName service = "db";
    const std::string port = "main";
    Attempts attempts;
    REQUIRE(attempts.next(selector, {service, port, targets}, two.loop.now()));
    return attempts.service(service).text();
  };
  EXPECT_EQ(chosen(true, {{"db", "", "gone"}, {"db", "", "west"}, {"db"}}), kRemoteDb);
  EXPECT_EQ(chosen(false, {{"db", "", "west"}, {"db"}}), "db");
  EXPECT_EQ(chosen(false, {{"none"}, {"db", "", "west"}}), kRemoteDb);
}

TEST_CASE("explain names the site that decides, and a missing export") {
  TwoHosts two;
  Sites sites(two);
  const auto verdict = [](const Host& host, const std::string& source, const std::string& destination) {
    return explain(host.next, {source, destination, {}, {}}).findings.back().what;
  };
  EXPECT(verdict(two.a, "web", kRemoteDb).starts_with("is decided by the peer's intentions"));
  EXPECT_EQ(verdict(two.a, "web", "peer/west/cache"), "is not imported (NO_ROUTE)");
  EXPECT_EQ(verdict(two.a, "web", "peer/south/db"), "is not an established peer");
  EXPECT_EQ(verdict(two.b, "peer/east/web", "db"), "allowed by intention rule");
  sites.east.settings.mode = model::PeerMode::Partner;
  set_peers(two.b, {sites.east});
  EXPECT_EQ(verdict(two.b, "peer/east/web", "db"), "is not exported to east");
}

TEST_CASE("explain warns while a linked peer's imports are not updated") {
  TwoHosts two;
  const Sites sites(two);
  RemoteSites changed = *two.a.next.sites;
  changed.by_alias.at("west").import_error = "over quota";
  two.a.next.sites = std::make_shared<const RemoteSites>(std::move(changed));
  const auto findings = explain(two.a.next, {"web", kRemoteDb, {}, {}}).findings;
  EXPECT_EQ(
      std::ranges::count(findings, "its imports may be stale or missing: over quota", &model::Finding::what),
      1);
}

TEST_CASE("a TCP connection is reused only while its route is current") {
  TwoHosts two;
  Sites sites(two);
  FakeGateway first(two), second(two);
  int calls = 0;
  // Publishes the route in the middle of a stream, and returns the size of the pool after the stream.
  const auto call = [&](const std::shared_ptr<const federation::TunnelRoute>& route) {
    CallingProgram caller(two.loop, two.a.mesh_address());
    sites.send(caller, "before");
    sites.set_route(route);
    sites.send(caller, "after");
    caller.stream->shutdown_write();
    REQUIRE(two.until([&] { return two.program.calls.back()->seen.ended; }));
    two.program.calls.back()->stream->shutdown_write();
    ++calls;
    REQUIRE(two.until([&] { return two.a.closed("outbound", "CONNECTED") == calls; }));
    net::settle(two.loop, 10);
    return two.a.metric("meshd_proxy_pooled_connections");
  };
  EXPECT_EQ(call(first.route), 0);
  EXPECT_EQ(call(first.route), 1);
  EXPECT_EQ(call(second.route), 0);
  EXPECT_EQ(call(second.route), 1);
  sites.set_route(nullptr);
  EXPECT_EQ(two.a.metric("meshd_proxy_pooled_connections"), 0);
  EXPECT_EQ(call(nullptr), 1);
  EXPECT_EQ(two.a.metric("meshd_proxy_reused_connections_total"), 1);
  EXPECT_EQ(first.tunnels.size(), 1U);
  EXPECT_EQ(second.tunnels.size(), 1U);
}

TEST_CASE("new requests take a changed route, and those in flight finish while the peer is trusted") {
  for (const bool trusted : {true, false}) {
    HttpSite http;
    TwoHosts& two = http.two;
    Sites sites(two);
    FakeGateway gateway(two);
    speak_http(two.a, kRemoteDb);
    two.a.publish();
    http.connect(2);
    http.server.handle = nullptr;
    const auto slow = http.ask(net::http_request("GET", "/slow"));
    REQUIRE(two.until([&] { return !http.server.requests.empty() && http.server.requests[0]->ended; }));
    http.server.handle = net::HttpServer::echo;
    for (int n = 0; n < 2; ++n) {
      sites.set_route(gateway.route);
      EXPECT_EQ(http.get("/"), "200 GET / ");
      EXPECT_EQ(gateway.tunnels.size(), 1U);
    }
    sites.set_route(nullptr);
    EXPECT_EQ(http.get("/"), "200 GET / ");
    EXPECT_EQ(two.b.metric("meshd_proxy_accepted_total"), 3);
    EXPECT_EQ(gateway.tunnels.size(), 1U);
    if (trusted)
      net::HttpServer::echo(*http.server.requests[0]);
    else
      set_peers(two.a, {});
    REQUIRE(two.until([&] { return slow->over(); }));
    EXPECT_EQ(slow->answer.status == 200, trusted);
  }
}

TEST_CASE("explain expects a site without a link to serve only if it is direct and the last target") {
  TwoHosts two;
  Sites sites(two);
  two.a.route_to("db");
  two.a.endpoints_of("db", {});
  const auto succeeds = [&](const std::vector<std::string>& peers) {
    model::ConfigEntry resolver;
    resolver.kind = model::ConfigKind::ServiceResolver;
    resolver.name = "db";
    for (const std::string& peer : peers) resolver.failover["*"].targets.emplace_back().peer = peer;
    model::Catalog catalog;
    REQUIRE(catalog.change({model::kTableConfig, model::config_key(resolver.kind, "db"), encode(resolver)}, 1)
                .ok());
    two.a.next.chains =
        std::make_shared<const ChainTable>(ChainTable{{"db", *model::RouteChain::compile(catalog, "db")}});
    const auto findings = explain(two.a.next, {"web", "db", {}, {}}).findings;
    return std::ranges::count(findings, model::FindingLevel::Error, &model::Finding::level) == 0;
  };
  two.a.allow_all();
  sites.set_route(nullptr, false);
  EXPECT(succeeds({"west"}));
  EXPECT_FALSE(succeeds({"west", "gone"}));
  sites.set_route(std::make_shared<const federation::TunnelRoute>(), false);
  EXPECT_FALSE(succeeds({"west"}));
}

TEST_CASE("a handshake error names the remote host and its peer") {
  HttpSite http;
  TwoHosts& two = http.two;
  Sites sites(two);
  FakeGateway gateway(two);
  two.b.ids.services["db"] = sites.east_ca.service("db");
  two.b.publish();
  speak_http(two.a, kRemoteDb);
  sites.set_route(gateway.route);
  http.connect();
  const std::string response = http.get("/");
  CAPTURE(response);
  const std::string expected =
      fmt::format("TLS handshake with peer/west/node/{} through mesh gateway {}: ", two.b.node_id,
                  gateway.listener->local().to_string());
  EXPECT(response.find(expected) != std::string::npos);
}

TEST_CASE("a peer's server name is never a local one") {
  const std::string name = model::peer_sni("db", kEast);
  EXPECT_EQ(model::parse_peer_sni(name).value().service, "db");
  EXPECT_FALSE(model::parse_sni(name).ok());
  for (const std::string& bad : {std::string(".peer"), std::string("db.east.peer"), "x." + name})
    EXPECT_FALSE(model::parse_peer_sni(bad).has_value());
}

TEST_CASE("a service's size limit holds for a peer") {
  HttpSite http;
  filter_db(http.two.b, {.max_request_bytes = 4});
  const Sites sites(http.two);
  speak_http(http.two.a, kRemoteDb);
  http.two.a.publish();
  http.connect(2);
  http.expect_size_limit();
}

}  // namespace mesh::proxy::remote_site_test
