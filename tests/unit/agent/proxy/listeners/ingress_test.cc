// Clients from outside the mesh.
#include "agent/proxy/listeners/ingress.h"
#include "base/telemetry/log.h"
#include "tests/unit/net/tls/hello_bytes.h"
#include "tests/unit/agent/proxy/proxy_fixture.h"

namespace mesh::proxy::ingress_test {

using model::IntentionAction;
using net::hello_for;
using net::hello_with;
using net::records_of;

// A free address, which a proxy may have afterwards.
net::Endpoint free_address(net::Loop& loop) { return Program(loop).where(); }

// Host a has an ingress of its service edge; db runs on b. Its many refusals would use up what the log takes in a second, which other
// tests read.
struct Edge : TwoHosts {
  ~Edge() { set_log_level(LogLevel::Info); }
  explicit Edge(const ProxyLimits& limits = {}) : TwoHosts(limits) {
    set_log_level(LogLevel::Warn);
    a.ids.services["edge"] = authority.service("edge", a.node_id);
    b.rules({intention("rule-1", "edge", "db", IntentionAction::Allow)}, IntentionAction::Deny);
    b.publish();
    bind = {free_address(loop), "edge", Route{"db", "main", model::Protocol::Tcp}};
    publish();
  }
  void publish() {
    bind.ingress = std::make_shared<const Ingress>(ingress);
    a.next.binds = std::make_shared<const std::vector<ServiceBind>>(std::vector<ServiceBind>{bind});
    a.publish();
  }
  [[nodiscard]] bool refused(ByteView first, const std::string& reason) {
    const double before = a.closed("outbound", reason);
    CallingProgram client(loop, bind.at);
    client.write(first);
    REQUIRE(until([&] { return a.closed("outbound", reason) == before + 1; }));
    REQUIRE(until([&] { return client.seen.ended || client.seen.failure; }));
    received = client.seen.received;
    return program.calls.empty();
  }

  ServiceBind bind;
  Ingress ingress;
  Bytes received;
};

// An ingress of host a that ends TLS, and a service legacy of the same host whose program is called by TLS there: so both are tried
// on each other.
struct Tls : Edge {
  Tls() {
    const Bytes key = net::make_key_pem();
    const auto request = net::read_csr(*net::make_csr(key));
    const Bytes leaf = *authority.signer->sign_leaf({request->public_key, {}, {"db.example.com"}, Bytes(1, '\x7f'), TestAuthority::validity()});
    ingress.certificates = {{"", *net::TlsIdentity::from_pem(leaf, key, net::TlsWorld::Outside)}};
    a.route_to("legacy");
    a.endpoints_of("legacy", {a.endpoint("legacy-1")});
    a.run_instance("legacy-1", "legacy", bind.at);
    a.allow_all();
    call_as({"db.example.com", *net::TrustBundle::from_pem({authority.root_pem}, net::TlsWorld::Outside)});
  }
  void call_as(OutsideServer server) {
    LocalInstances instances = *a.next.instances;
    instances.at("legacy-1").tls = std::move(server);
    a.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
    Edge::publish();
  }
  [[nodiscard]] bool legacy_refused(const std::string& reason) {
    CallingProgram caller(loop, a.mesh_address());
    return caller.is_reset(loop) && a.closed("outbound", reason) >= 1 && program.calls.empty();
  }
};

const Bytes kUnrecognizedName{21, 3, 3, 0, 2, 2, 112};
const Bytes kDecodeError{21, 3, 3, 0, 2, 2, 50};

TEST_CASE("a client from outside reaches a service of another host, as the service that lets it in") {
  Edge edge;
  edge.program.greeting = "ready ";
  CallingProgram client(edge.loop, edge.bind.at);
  REQUIRE(edge.until([&] { return client.seen.received == "ready "; }));
  client.stream->write("question");
  REQUIRE(edge.until([&] { return edge.program.received() == "question"; }));
  client.stream->shutdown_write();
  REQUIRE(edge.until([&] { return edge.program.calls[0]->seen.ended; }));
  edge.program.calls[0]->stream->shutdown_write();
  REQUIRE(edge.until([&] { return edge.b.closed("inbound", "CONNECTED") == 1 && edge.a.closed("outbound", "CONNECTED") == 1; }));
  EXPECT_EQ(edge.b.metric("meshd_proxy_sent_bytes_total", {"source=\"edge\"", "destination=\"db\""}), 8);
  EXPECT(edge.a.conserved());
}

TEST_CASE("a TLS listener serves its other backends while one cannot be loaded") {
  Tls edge;
  edge.ingress.names = {{"other.example.com", "other"}};
  edge.a.next.unloaded = table_of<UnloadedServices>({{"other", std::make_shared<const model::Name>()}});
  edge.a.next.demand = std::make_shared<const ServiceDemand>(ServiceDemand{[](const std::string&) {}, milliseconds(5)});
  edge.publish();
  CallingProgram served(edge.loop, edge.a.mesh_address());
  served.write("question");
  REQUIRE(edge.until([&] { return edge.program.received() == "question"; }));
  edge.ingress.names = {{"db.example.com", "other"}};
  edge.publish();
  const CallingProgram rejected(edge.loop, edge.a.mesh_address());
  EXPECT(edge.until([&] { return edge.a.closed("outbound", "SERVICE_NOT_LOADED") == 1; }));
}

TEST_CASE("intentions hold for clients from outside, also while they are connected") {
  Edge edge;
  CallingProgram client(edge.loop, edge.bind.at);
  client.write("question");
  REQUIRE(edge.until([&] { return edge.program.received() == "question"; }));
  edge.b.rules({intention("rule-2", "edge", "db", IntentionAction::Deny)}, IntentionAction::Allow);
  edge.b.publish();
  EXPECT(edge.is_reset(client));
  CallingProgram again(edge.loop, edge.bind.at);
  EXPECT(edge.is_reset(again));
  EXPECT_EQ(edge.a.closed("outbound", "DENIED_BY_INTENTION"), 1);
}

TEST_CASE("a blocked chain rejects only the TCP connections of outside clients") {
  Edge edge;
  const std::map<std::string, model::GuardedChain> blocked{{"db", {.tcp_refusal = "db leads to admin"}}};
  edge.a.next.guarded_chains = table_of<GuardedChains>({{"edge", blocked}, {"web", blocked}});
  edge.publish();
  edge.b.allow_all();
  edge.b.publish();
  EXPECT(edge.refused("question", "CALLER_NOT_ALLOWED"));
  CallingProgram web(edge.loop, edge.a.mesh_address());
  web.write("question");
  EXPECT(edge.until([&] { return edge.program.received() == "question"; }));
}

TEST_CASE("without instances, an HTTP client gets a response and other clients are reset") {
  Edge edge;
  edge.bind.to.service = "nothing";
  edge.publish();
  CallingProgram client(edge.loop, edge.bind.at);
  client.write("GET / HTTP/1.1\r\nHost: shop\r\n\r\n");
  REQUIRE(edge.until([&] { return client.seen.received.find("NO_HEALTHY_INSTANCE") != Bytes::npos; }));
  EXPECT(client.seen.received.starts_with("HTTP/1.1 503"));
  EXPECT(edge.refused("GET key\r\n", "NO_HEALTHY_INSTANCE"));
  EXPECT_EQ(edge.received, "");
  CallingProgram silent(edge.loop, edge.bind.at);
  EXPECT(edge.is_reset(silent));
}

TEST_CASE("who is in none of the allowed networks is refused") {
  Edge edge;
  edge.ingress.allow = {*net::IpNetwork::parse("10.9.0.0/16"), *net::IpNetwork::parse("fd00::/8")};
  edge.publish();
  EXPECT(edge.refused("question", "CALLER_NOT_ALLOWED"));
  edge.ingress.allow.push_back(*net::IpNetwork::parse("127.0.0.0/8"));
  edge.publish();
  CallingProgram client(edge.loop, edge.bind.at);
  client.write("question");
  REQUIRE(edge.until([&] { return edge.program.received() == "question"; }));
}

TEST_CASE("the server name decides which service a TLS client gets to, and its bytes arrive as they were sent") {
  Edge edge;
  edge.bind.to.service = {};
  edge.ingress.names = {{"shop.example.com", "db"}, {"*.api.example.com", "db"}};
  edge.publish();
  for (const char* name : {"shop.example.com", "SHOP.example.com", "v1.api.example.com"}) {
    const std::size_t before = edge.program.calls.size();
    CallingProgram client(edge.loop, edge.bind.at);
    const Bytes hello = records_of(hello_for(name).substr(5), 30);
    client.write(hello.substr(0, 50));
    net::settle(edge.loop);
    client.write(hello.substr(50) + "what follows");
    REQUIRE(edge.until([&] { return edge.program.calls.size() > before && edge.program.calls.back()->seen.received == hello + "what follows"; }));
  }
}

TEST_CASE("what an ingress cannot lead anywhere ends with an alert where the client speaks TLS") {
  Edge edge;
  edge.bind.to.service = {};
  edge.ingress.names = {{"shop.example.com", "db"}, {"*.api.example.com", "db"}};
  edge.publish();
  for (const char* name : {"other.example.com", "api.example.com", "a.b.api.example.com", "com"}) {
    EXPECT(edge.refused(hello_for(name), "NO_ROUTE"));
    EXPECT_EQ(edge.received, kUnrecognizedName);
  }
  EXPECT(edge.refused(hello_with({}), "NO_ROUTE"));
  EXPECT(edge.refused("GET / HTTP/1.1\r\n\r\n", "PROTOCOL_ERROR"));
  EXPECT_EQ(edge.received, "");
  EXPECT(edge.refused(hello_for("two words"), "PROTOCOL_ERROR"));
  EXPECT_EQ(edge.received, kDecodeError);
  EXPECT(edge.refused(Bytes{22, 3, 1, 0x40, 0}, "PROTOCOL_ERROR"));
  edge.bind.to.service = "db";
  edge.publish();
  CallingProgram client(edge.loop, edge.bind.at);
  client.write(hello_with({}));
  REQUIRE(edge.until([&] { return edge.program.received() == hello_with({}); }));  // a service for all others
}

TEST_CASE("TLS begins at the host of a service outside the mesh, and ends at an ingress") {
  Tls tls;
  tls.program.greeting = "ready ";
  CallingProgram caller(tls.loop, tls.a.mesh_address());
  caller.write("question");
  REQUIRE(tls.until([&] { return tls.program.received() == "question" && caller.seen.received == "ready "; }));
  caller.stream->shutdown_write();
  REQUIRE(tls.until([&] { return tls.program.calls[0]->seen.ended; }));
  tls.program.calls[0]->stream->write("answer");
  tls.program.calls[0]->stream->shutdown_write();
  REQUIRE(tls.until([&] { return caller.seen.ended; }));
  EXPECT_EQ(caller.seen.received, "ready answer");
}

TEST_CASE("a listener's valid certificate is preferred to its expired ACME certificate") {
  Tls tls;
  const Bytes key = net::make_key_pem();
  const auto request = net::read_csr(*net::make_csr(key));
  const net::Validity past{wall_now() - hours(48), wall_now() - hours(24)};
  const Bytes leaf = *tls.authority.signer->sign_leaf({request->public_key, {}, {"db.example.com"}, Bytes(1, '\x7e'), past});
  tls.ingress.certificates.insert(tls.ingress.certificates.begin(), {"", *net::TlsIdentity::from_pem(leaf, key, net::TlsWorld::Outside), true});
  tls.publish();
  CallingProgram caller(tls.loop, tls.a.mesh_address());
  caller.write("question");
  EXPECT(tls.until([&] { return tls.program.received() == "question"; }));
}

TEST_CASE("the name in the TLS that ends at an ingress decides, too") {
  Tls tls;
  tls.bind.to.service = {};
  tls.ingress.names = {{"db.example.com", "db"}};
  tls.publish();
  {
    CallingProgram caller(tls.loop, tls.a.mesh_address());
    caller.write("question");
    REQUIRE(tls.until([&] { return tls.program.received() == "question"; }));
  }
  tls.ingress.names = {{"other.example.com", "db"}};
  tls.publish();
  CallingProgram caller(tls.loop, tls.a.mesh_address());
  REQUIRE(tls.until([&] { return tls.a.closed("outbound", "NO_ROUTE") == 1; }));
}

TEST_CASE("a program outside the mesh is not believed under another name or root, nor an ingress served without its files") {
  Tls tls;
  const auto roots = tls.a.next.instances->at("legacy-1").tls->roots;
  tls.call_as({"other.example.com", roots});
  EXPECT(tls.legacy_refused("PEER_UNTRUSTED"));
  tls.call_as({"db.example.com", *net::TrustBundle::from_pem({TestAuthority("another root").root_pem}, net::TlsWorld::Outside)});
  EXPECT(tls.legacy_refused("PEER_UNTRUSTED"));
  tls.call_as({"db.example.com", nullptr});
  EXPECT(tls.legacy_refused("PEER_UNTRUSTED"));
  tls.ingress.certificates[0].identity = nullptr;
  tls.publish();
  EXPECT(tls.refused("\x16", "NO_IDENTITY"));
}

TEST_CASE("a PROXY protocol mismatch at a TLS listener is recorded for doctor") {
  Tls edge;
  const auto latest = [&] { return edge.a.proxy->failures().list(edge.loop.now()).at(0); };
  const std::string at = edge.bind.at.to_string();
  EXPECT(edge.refused("PROXY TCP4 192.0.2.7 10.0.0.1 4000 443\r\n", "HANDSHAKE_FAILED"));
  EXPECT(edge.refused(ByteView("\r\n\r\n\0\r\nQUIT\n\x20\0\0\0", 16), "HANDSHAKE_FAILED"));
  EXPECT_EQ(latest().destination, "unexpected PROXY header at " + at);
  EXPECT_EQ(latest().count, 2U);
  edge.ingress.proxy_protocol_from = {*net::IpNetwork::parse("127.0.0.0/8")};
  edge.publish();
  EXPECT(edge.refused("\x16\x03\x01", "PROTOCOL_ERROR"));
  EXPECT_EQ(latest().destination, "no PROXY header at " + at);
}

TEST_CASE("who does not say in time whom he wants is let go") {
  ProxyLimits limits;
  limits.preface_time = milliseconds(20);
  Edge edge(limits);
  edge.ingress.names = {{"shop.example.com", "db"}};
  edge.publish();
  CallingProgram client(edge.loop, edge.bind.at);
  client.write("\x16");
  EXPECT(edge.is_reset(client));
  EXPECT_EQ(edge.a.closed("outbound", "PREFACE_TIMEOUT"), 1);
  EXPECT(edge.a.conserved());
}

TEST_CASE("of those who have not said whom they want there are so many at most") {
  ProxyLimits limits;
  limits.inbound_pending_max = 2;
  Edge edge(limits);
  edge.ingress.names = {{"shop.example.com", "db"}};
  edge.publish();
  CallingProgram silent(edge.loop, edge.bind.at), half(edge.loop, edge.bind.at), third(edge.loop, edge.bind.at);
  EXPECT(edge.is_reset(third));
  EXPECT_EQ(edge.a.closed("outbound", "OVERLOADED"), 1);
  silent.stream->shutdown_write();
  REQUIRE(edge.until([&] { return edge.a.closed("outbound", "RESET_BY_SOURCE") == 1; }));
  half.write("\x16");
  half.stream->shutdown_write();
  REQUIRE(edge.until([&] { return edge.a.closed("outbound", "PROTOCOL_ERROR") == 1; }));
  CallingProgram next(edge.loop, edge.bind.at);
  next.write(hello_for("shop.example.com"));
  REQUIRE(edge.until([&] { return edge.program.calls.size() == 1; }));
  EXPECT(edge.a.conserved());
}

TEST_CASE("an ingress may lead elsewhere without closing its address; a taken one is tried again") {
  ProxyLimits limits;
  limits.bind_retry = milliseconds(20);
  Edge edge(limits);
  CallingProgram client(edge.loop, edge.bind.at);
  client.write("question");
  REQUIRE(edge.until([&] { return edge.program.received() == "question"; }));
  edge.bind.to.service = "nothing";
  edge.publish();
  EXPECT(edge.refused("question", "NO_HEALTHY_INSTANCE") == false);  // one call came before
  Program other(edge.loop);
  edge.bind.at = other.where();
  edge.bind.to.service = "db";
  edge.publish();
  EXPECT_EQ(edge.a.metric("meshd_proxy_binds_failed"), 1);
  other.listener.reset();
  REQUIRE(edge.until([&] { return edge.a.metric("meshd_proxy_binds_failed") == 0; }));
  CallingProgram again(edge.loop, edge.bind.at);
  again.write("again");
  REQUIRE(edge.until([&] { return edge.program.received() == "questionagain"; }));
}

}  // namespace mesh::proxy::ingress_test
