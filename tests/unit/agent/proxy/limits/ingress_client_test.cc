// Limits per client address. The clients get their addresses from PROXY protocol headers.
#include "agent/proxy/limits/ingress_client.h"

#include <sys/resource.h>

#include <list>

#include "agent/proxy/listeners/handed_connection.h"
#include "base/telemetry/log.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::ingress_client_test {

const std::string kGet = "GET / HTTP/1.1\r\nHost: shop\r\n\r\n";

std::string header_from(const std::string& ip) { return "PROXY TCP4 " + ip + " 10.0.0.1 4000 443\r\n"; }

// One host with an ingress to its instance of db.
struct Balanced : OneHost {
  explicit Balanced(const ProxyLimits& limits = {}) : OneHost(limits) {
    set_log_level(LogLevel::Warn);  // other tests read the rate-limited log
    ingress.proxy_protocol_from = {*net::IpNetwork::parse("127.0.0.0/8")};
    publish();
  }
  ~Balanced() { set_log_level(LogLevel::Info); }

  void publish() {
    bind.ingress = std::make_shared<const Ingress>(ingress);
    host.next.binds = std::make_shared<const std::vector<ServiceBind>>(std::vector{bind});
    host.publish();
  }
  // Requests that pass the limits get 503, because the service has no instance.
  void serve_http() {
    bind.to = {"nothing", "main", model::Protocol::Http};
    publish();
  }
  bool until(auto condition) { return net::wait_for(loop, condition); }
  CallingProgram& connect(const std::string& first) {
    CallingProgram& client = clients.emplace_back(loop, bind.at);
    client.write(first);
    return client;
  }
  bool is_served(const std::string& ip) {
    const std::size_t before = program.calls.size();
    const CallingProgram& client = connect(header_from(ip));
    REQUIRE(until([&] { return program.calls.size() > before || client.seen.failure; }));
    return !client.seen.failure;
  }
  std::string status(CallingProgram& client, const std::string& request) {
    client.seen.received.clear();
    client.write(request);
    REQUIRE(until(
        [&] { return client.seen.received.ends_with('\n') && !client.seen.received.ends_with("\r\n"); }));
    return client.seen.received.substr(9, 3);
  }
  [[nodiscard]] double limited(const std::string& limit) const {
    return host.metric("meshd_proxy_client_limited_total", {"limit=\"" + limit + "\""});
  }

  ServiceBind bind{Program(loop).where(), "edge", Route{"db", "main", model::Protocol::Tcp}};
  Ingress ingress;
  std::list<CallingProgram> clients;
};

TEST_CASE("a PROXY header may arrive in any pieces, and the application gets exactly what follows it") {
  Balanced edge;
  edge.host.run_instance("db-1", "db", edge.program.where(), model::ProxyProtocol::V1);
  edge.publish();
  const Bytes binary(
      "\r\n\r\n\0\r\nQUIT\n\x21\x11\x00\x0f\xc0\x00\x02\x07\x0a\x00\x00\x01\x0f\xa0\x01\xbb\x04\x00\x00", 31);
  const std::string expected = fmt::format("PROXY TCP4 192.0.2.7 127.0.0.1 4000 {}\r\nquestion\n",
                                           edge.program.where().address().port);
  for (const Bytes& header : {header_from("192.0.2.7"), binary}) {
    const Bytes sent = header + "question\n";
    for (std::size_t split = 0; split <= header.size(); ++split) {
      CAPTURE(split);
      CallingProgram& client = edge.connect(sent.substr(0, split));
      net::settle(edge.loop, 3);
      client.write(sent.substr(split));
      REQUIRE(edge.until([&] { return edge.program.received().size() >= expected.size(); }));
      EXPECT_EQ(edge.program.received(), expected);
      edge.program.calls.clear();
    }
  }
}

TEST_CASE("a load balancer must send a PROXY header, and another address is not trusted with one") {
  Balanced edge({.preface_time = milliseconds(200)});
  EXPECT(edge.connect(kGet).is_reset(edge.loop));
  EXPECT_EQ(edge.host.closed("outbound", "PROTOCOL_ERROR"), 1);
  EXPECT(edge.connect("PROXY TCP4").is_reset(edge.loop));
  EXPECT_EQ(edge.host.closed("outbound", "PREFACE_TIMEOUT"), 1);
  edge.ingress.allow = {*net::IpNetwork::parse("192.0.2.0/24")};
  edge.ingress.proxy_protocol_from = {*net::IpNetwork::parse("10.0.0.0/8")};
  edge.publish();
  EXPECT_FALSE(edge.is_served("192.0.2.7"));
  EXPECT_EQ(edge.host.closed("outbound", "CALLER_NOT_ALLOWED"), 1);
  EXPECT(edge.host.conserved());
}

TEST_CASE("an unexpected PROXY header is data to a TCP listener, and is recorded at an HTTP listener") {
  Balanced edge;
  edge.ingress.proxy_protocol_from.clear();
  edge.publish();
  const Bytes text = header_from("192.0.2.7"), binary("\r\n\r\n\0\r\nQUIT\n\x20\0\0\0", 16);
  edge.connect(text + kGet);
  REQUIRE(edge.until([&] { return edge.program.received() == text + kGet; }));

  edge.serve_http();
  for (const Bytes& first : {text, binary, Bytes("PROXY / HTTP/1.1\r\n:\r\n")}) {
    CallingProgram& client = edge.connect(first + kGet);
    REQUIRE(edge.until([&] { return client.seen.ended; }));
    EXPECT(client.seen.received.starts_with("HTTP/1.1 400 "));
    client.stream.reset();
  }
  REQUIRE(edge.until([&] { return edge.host.metric("meshd_proxy_closed_total") == 3; }));
  EXPECT_EQ(edge.host.closed("outbound", "PROTOCOL_ERROR"), 2);
  const auto failures = edge.host.proxy->failures().list(edge.loop.now());
  REQUIRE(failures.size() == 1);
  EXPECT_EQ(failures[0].destination, "unexpected PROXY header at " + edge.bind.at.to_string());
  EXPECT_EQ(failures[0].count, 2U);
}

TEST_CASE("MaxConnections counts an address's older connections, and frees a slot when one closes") {
  Balanced edge;
  EXPECT(edge.is_served("192.0.2.7"));
  edge.ingress.client_limits.max_connections = 2;
  edge.publish();
  EXPECT(edge.is_served("192.0.2.7"));
  EXPECT_FALSE(edge.is_served("192.0.2.7"));
  EXPECT(edge.is_served("192.0.2.8"));
  edge.clients.front().stream->reset();
  REQUIRE(edge.until([&] { return edge.host.closed("outbound", "RESET_BY_SOURCE") == 1; }));
  EXPECT(edge.is_served("192.0.2.7"));
  EXPECT_EQ(edge.limited("MaxConnections"), 1);
  edge.ingress.trusted_proxies = {*net::IpNetwork::parse("192.0.2.7")};
  edge.publish();
  EXPECT(edge.is_served("192.0.2.7"));
}

TEST_CASE(
    "a request limit applies to open connections, and to the forwarded address behind a trusted proxy") {
  Balanced edge;
  edge.ingress.trusted_proxies = {*net::IpNetwork::parse("10.0.0.0/8")};
  edge.serve_http();
  CallingProgram& direct = edge.connect(header_from("192.0.2.7"));
  CallingProgram& proxy = edge.connect(header_from("10.0.0.2"));
  EXPECT_EQ(edge.status(direct, kGet), "503");
  edge.ingress.client_limits.requests_per_second = 1;
  edge.publish();
  const auto is_limited = [&](CallingProgram& client, const std::string& format) {
    for (int n = 0; n < 20; ++n) {
      const std::string forwarded = fmt::format(fmt::runtime(format), n);
      if (edge.status(client, "GET / HTTP/1.1\r\nHost: shop\r\nX-Forwarded-For: " + forwarded + "\r\n\r\n") ==
          "429")
        return true;
    }
    return false;
  };
  EXPECT(is_limited(direct, "198.51.100.{}"));
  EXPECT(direct.seen.received.find("retry-after: 1\r\n") != Bytes::npos);
  EXPECT_FALSE(is_limited(proxy, "198.51.100.{}"));
  EXPECT(is_limited(proxy, "203.0.113.{}, 192.0.2.8"));
  EXPECT(is_limited(proxy, "2001:db8::{}"));
  EXPECT_EQ(edge.limited("RequestsPerSecond"), 3);
}

TEST_CASE("one address leaves connections to other clients, and all clients leave some to the mesh") {
  Balanced edge({.connections_max = 64});
  int count = 0;
  while (edge.is_served("192.0.2.7")) ++count;
  EXPECT_EQ(count, 53);
  while (edge.is_served(fmt::format("198.51.100.{}", count))) ++count;
  EXPECT_EQ(count, 60);
  EXPECT_EQ(edge.limited("HostConnections"), 2);
  const CallingProgram local(edge.loop, edge.host.mesh_address());
  EXPECT(edge.until([&] { return edge.program.calls.size() == 61; }));
}

TEST_CASE(
    "an address that holds too much memory loses connections with unfinished headers, and others do not") {
  Balanced edge({.client_bytes_max = 100'000});
  edge.serve_http();
  const std::string unfinished = "GET / HTTP/1.1\r\nHost: shop\r\nCookie: " + std::string(40'000, 'x');
  CallingProgram& other = edge.connect(header_from("192.0.2.8") + unfinished);
  CallingProgram& idle = edge.connect(header_from("192.0.2.7"));
  for (int n = 0; n < 4; ++n) edge.connect(header_from("192.0.2.7") + unfinished);
  REQUIRE(edge.until([&] { return edge.limited("HostMemory") == 2; }));
  EXPECT_EQ(edge.status(other, "\r\n\r\n"), "503");
  EXPECT_EQ(edge.status(idle, kGet), "503");
}

TEST_CASE("a connection keeps its client's address and counts against its limits in the next process") {
  Balanced edge;
  edge.ingress.client_limits.max_connections = 1;
  edge.publish();
  EXPECT(edge.is_served("192.0.2.7"));
  Host next(edge.loop, edge.pool, edge.authority, 21);
  bool taken = false;
  edge.host.proxy->hand_over(edge.loop.now() + seconds(1), edge.loop.ref(),
                             [&](std::vector<HandedConnection> handed) {
                               for (HandedConnection& each : handed)
                                 each.state = *decode<ConnectionState>(encode(each.state));
                               next.proxy->take_over(std::move(handed));
                               taken = true;
                             });
  REQUIRE(edge.until([&] { return taken; }));
  next.next = edge.host.next;
  next.ids = edge.host.ids;
  next.publish();
  EXPECT_FALSE(edge.is_served("192.0.2.7"));
  std::string from;
  next.proxy->list_connections(
      {}, edge.loop.ref(), [&](const model::LiveConnections& live) { from = live.connections.at(0).from; });
  REQUIRE(edge.until([&] { return !from.empty(); }));
  EXPECT_EQ(from, "192.0.2.7:4000");
}

// db has two instances. The client is outside the mesh, or on the same host.
struct Exposed : HttpSite {
  explicit Exposed(bool external) {
    declare({}, program.where());
    if (!external) return;
    ServiceBind bind{Program(two.loop).where(), "web", Route{"db", "main", model::Protocol::Http}};
    bind.ingress = std::make_shared<const Ingress>();
    two.a.next.binds = std::make_shared<const std::vector<ServiceBind>>(std::vector{bind});
    two.a.publish();
    caller.reset();
    REQUIRE(two.until([&] { return two.a.metric("meshd_proxy_closed_total") == 1; }));
    connect(2, bind.at);
  }
  [[nodiscard]] double ejections() const { return two.a.metric("meshd_proxy_ejections_total"); }
};

struct NoDescriptors {
  NoDescriptors() {
    REQUIRE(getrlimit(RLIMIT_NOFILE, &before) == 0);
    const rlimit none{0, before.rlim_max};
    REQUIRE(setrlimit(RLIMIT_NOFILE, &none) == 0);
  }
  ~NoDescriptors() { setrlimit(RLIMIT_NOFILE, &before); }
  rlimit before{};
};

TEST_CASE("an overload ejects an instance for a caller in the mesh, but not for an external client") {
  for (const bool external : {false, true}) {
    Exposed site(external);
    EXPECT_EQ(site.get("/"), "200 GET / ");
    Host& host = site.two.a;
    for (const char* id : {"db-3", "db-4"}) run_http(host, id, site.program.where());
    host.endpoints_of("db", {host.endpoint("db-3"), host.endpoint("db-4")});
    speak_http(host, "db");
    host.allow_all();
    host.publish();
    {
      const NoDescriptors exhausted;  // fails like a full pool, but without its wait
      EXPECT_EQ(site.get("/").substr(0, 14), "503 OVERLOADED");
    }
    EXPECT_EQ(site.ejections(), external ? 0 : 1);
  }
}

TEST_CASE("a try timeout during the wait for a connection ejects no local instance for an external client") {
  for (const bool external : {false, true}) {
    Exposed site(external);
    EXPECT_EQ(site.get("/"), "200 GET / ");
    Host& host = site.two.a;
    Program silent(site.two.loop);  // never finishes a TLS handshake, so requests wait as in a full pool
    for (const char* id : {"db-3", "db-4"}) run_http(host, id, silent.where());
    LocalInstances instances = *host.next.instances;
    const auto roots = *net::TrustBundle::from_pem({site.two.authority.root_pem}, net::TlsWorld::Outside);
    for (const char* id : {"db-3", "db-4"}) instances.at(id).tls = OutsideServer{"db.test", roots};
    host.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
    host.endpoints_of("db", {host.endpoint("db-3"), host.endpoint("db-4")});
    speak_http(host, "db");
    host.allow_all();
    site.declare({.try_timeout = milliseconds(20)});
    EXPECT(site.get("/").find("CONNECT_TIMEOUT") != std::string::npos);
    EXPECT_EQ(site.ejections(), external ? 0 : 1);
  }
}

TEST_CASE("an external client's unfinished uploads do not eject an instance that gives up on them") {
  Exposed site(true);
  for (std::size_t n = 0; n < 12; ++n) {
    net::HttpRecord upload;
    upload.stream = site.caller->request(net::http_request("POST", "/"), false, upload);
    upload.stream->send("x");
    REQUIRE(site.two.until([&] { return site.server.requests.size() > n; }));
    site.server.requests.back()->stream.reset();
    REQUIRE(site.two.until([&] { return upload.over(); }));
    EXPECT_EQ(upload.answer.status, 502);
  }
  EXPECT_EQ(site.ejections(), 0);
}

TEST_CASE("streams count against their address, but do not reduce the mesh's connections") {
  ConnectionBudget budget(160);
  const OutsideHolder greedy{"192.0.2.7", "0.0.0.0:443"};
  REQUIRE(budget.take_outside(greedy, {}).ok());
  std::size_t streams = 0;
  while (budget.take_stream(greedy.address).ok()) ++streams;
  EXPECT_EQ(streams, 131u);
  EXPECT(budget.take_outside({"192.0.2.8", greedy.listener}, {}).ok());
  std::size_t mesh = 0;
  while (budget.take({"web", "db"}, 1000).ok()) ++mesh;
  EXPECT_EQ(mesh, 122u);  // less the reserves for other services and callers
  EXPECT_FALSE(budget.take_outside(greedy, {}).ok());
  budget.leave_outside(greedy, streams);
  EXPECT(budget.take_outside(greedy, {}).ok());
}

}  // namespace mesh::proxy::ingress_client_test
