// Direct ports and exposed paths.
#include <fcntl.h>

#include "agent/proxy/listeners/handed_connection.h"
#include "model/telemetry/traffic_history.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::direct_test {

using model::IntentionAction;

ServiceBind direct_bind(const net::Endpoint& at, const std::string& instance,
                        std::uint16_t exposed_port = 0) {
  return {.at = at, .owner = "db", .to = {}, .instance = instance, .exposed_port = exposed_port};
}

void set_binds(Host& host, std::vector<ServiceBind> binds) {
  host.next.binds = std::make_shared<const std::vector<ServiceBind>>(std::move(binds));
  host.publish();
}

net::Endpoint open_port(TwoHosts& two, std::uint16_t exposed_port = 0) {
  net::Endpoint at = Program(two.loop).where();
  set_binds(two.b, {direct_bind(at, "db-1", exposed_port)});
  return at;
}

// The client dials an IP address, so it sends no server name. Null if the handshake fails.
std::unique_ptr<net::TlsStream> secure(TwoHosts& two, const net::Endpoint& at,
                                       std::shared_ptr<const net::TlsIdentity> identity,
                                       std::vector<std::string> alpn = {}) {
  CallingProgram client(two.loop, at);
  net::TlsClientOptions options{.identity = std::move(identity), .trust = two.a.ids.trust};
  options.server_name = "127.0.0.1";
  options.alpn = std::move(alpn);
  options.verify = [](const auto& peer) { return check_called(peer.uris, {kTestDomain, kTestDc}, "db"); };
  options.verify_checks_name = true;
  options.max_version = net::TlsVersion::Tls12;  // with TLS 1.3, an agent's client would wait for a ticket
  std::unique_ptr<net::TlsStream> stream;
  bool done = false;
  const net::TlsHandshake handshake(two.pool, std::move(client.stream), std::move(options), [&](auto result) {
    if (result.ok()) stream = std::move(*result);
    done = true;
  });
  REQUIRE(two.until([&] { return done; }));
  return stream;
}

TEST_CASE("a direct port relays TCP for mesh identities until policy or trust changes") {
  TwoHosts two;
  const net::Endpoint at = open_port(two);
  const auto web = two.a.ids.services.at("web");
  net::RecordingObserver seen;
  const auto call = [&](const std::shared_ptr<const net::TlsIdentity>& identity) {
    auto stream = secure(two, at, identity);
    REQUIRE(stream != nullptr);
    stream->set_observer(&seen);
    stream->write("ping");
    return stream;
  };
  auto stream = call(web);
  REQUIRE(two.until([&] { return two.program.received() == "ping"; }));
  two.b.rules({}, IntentionAction::Deny);
  two.b.publish();
  EXPECT_EQ(two.b.closed("inbound", "NO_LONGER_ALLOWED"), 1);
  stream = secure(two, at, web);  // null if the reset overtakes the end of the handshake
  REQUIRE(two.until([&] { return two.b.closed("inbound", "DENIED_BY_DEFAULT") == 1; }));
  two.b.allow_all();
  two.b.publish();
  stream = call(web);
  REQUIRE(two.until([&] { return two.program.received() == "pingping"; }));
  two.b.next.revoked =
      std::make_shared<const RevokedCertificates>(RevokedCertificates{{web->leaf().serial}, {}});
  two.b.publish();
  EXPECT_EQ(two.b.closed("inbound", "PEER_NO_LONGER_TRUSTED"), 1);
  EXPECT(secure(two, at, nullptr) == nullptr);
  EXPECT(secure(two, at, TestAuthority("another cluster").service("web")) == nullptr);
  EXPECT(two.b.conserved());
}

TEST_CASE("the direct port of a TCP service prefers HTTP/1.1 in ALPN") {
  TwoHosts two;
  const net::Endpoint at = open_port(two);
  const auto negotiated = [&](std::vector<std::string> offered) {
    const auto stream = secure(two, at, two.a.ids.services.at("web"), std::move(offered));
    REQUIRE(stream != nullptr);
    return std::string(stream->alpn());
  };
  EXPECT_EQ(negotiated({"h2", "http/1.1"}), "http/1.1");
  EXPECT_EQ(negotiated({"h2"}), "h2");
}

TEST_CASE("a TCP health check of a direct port is not a failure") {
  TwoHosts two;
  (void)CallingProgram(two.loop, open_port(two));
  REQUIRE(two.until([&] { return two.b.closed("inbound", "CONNECTED") == 1; }));
  EXPECT_EQ(two.b.metric("meshd_proxy_handshake_failures_total"), 0);
}

TEST_CASE("a direct port applies request policy, ignores agents' headers and counts its calls") {
  HttpSite site;
  Host& host = site.two.b;
  model::Intention rule = intention("rule-1", "web", "db", IntentionAction::Deny);
  model::HttpMatch match;
  match.path_prefix = "/public/";
  rule.permissions = {{IntentionAction::Allow, match}};
  host.rules({rule}, IntentionAction::Deny);
  host.proxy->enable_call_tally();
  const net::Endpoint at = open_port(site.two);
  for (const bool http2 : {false, true}) {
    auto stream = secure(site.two, at, site.two.a.ids.services.at("web"), {http2 ? "h2" : "http/1.1"});
    REQUIRE(stream != nullptr);
    site.caller = http2 ? net::ask_by_http2(std::move(stream), {}, site.client)
                        : net::ask_by_http1(std::move(stream), {}, site.client);
    const auto forged = net::http_request(
        "GET", "/public/a",
        {{"x-meshd-instance", "db-2"}, {"x-meshd-port", "admin"}, {"x-forwarded-client-cert", "URI=admin"}});
    EXPECT_EQ(site.answer(forged), "200 GET /public/a ");
    EXPECT_EQ(site.server.requests.back()->request.headers.fields().size(), 1U);
    EXPECT(site.get("/secret").starts_with("403 "));
  }
  std::vector<model::PairCounts> pairs;
  host.proxy->take_calls(site.two.loop.ref(), [&](auto taken) { pairs = std::move(taken); });
  REQUIRE(site.two.until([&] { return !pairs.empty(); }));
  EXPECT_EQ(pairs.front().source, "web");
  EXPECT_EQ(pairs.front().counts.at(model::TrafficColumn::Requests), 4U);
  host.next.instances = std::make_shared<const LocalInstances>();
  host.publish();
  EXPECT(site.two.until([&] { return site.client.closed; }));
}

struct DirectGrpc : HttpSite {
  DirectGrpc() {
    run_http(two.b, "db-1", program.where(), "db", model::Protocol::Grpc);
    at = open_port(two);
  }
  // Whether the HTTP/2 handshake completes.
  bool reconnect() {
    caller.reset();
    client.closed = false;
    auto stream = secure(two, at, two.a.ids.services.at("web"), {"h2"});
    if (stream == nullptr) return false;
    caller = net::ask_by_http2(std::move(stream), {}, client);
    REQUIRE(two.until([&] { return caller->knows_upgrades() || client.closed; }));
    return caller->knows_upgrades();
  }
  std::unique_ptr<net::HttpRecord> call(const char* timeout = "1H") {
    return ask(
        net::http_request("POST", "/s/m", {{"content-type", "application/grpc"}, {"grpc-timeout", timeout}}),
        "");
  }
  net::Endpoint at;
};

TEST_CASE("a direct port sends gRPC clients elsewhere while its application is down") {
  DirectGrpc site;
  REQUIRE(site.reconnect());
  site.program.listener.reset();
  const auto call = site.call();
  REQUIRE(site.two.until([&] { return call->over(); }));
  EXPECT(call->reset.value().code == net::Http2Error::RefusedStream);
  EXPECT_FALSE(site.caller->free());  // GOAWAY came first
  EXPECT_FALSE(site.reconnect());
  EXPECT_EQ(site.two.b.closed("inbound", "CONNECT_REFUSED"), 1);
  const net::HttpProgram restarted(site.two.loop, site.server);
  run_http(site.two.b, "db-1", restarted.where(), "db", model::Protocol::Grpc);
  site.two.b.publish();
  REQUIRE(site.reconnect());
  EXPECT_EQ(site.get("/"), "200 GET / ");
}

TEST_CASE("a direct port reports a denial and a deadline as gRPC clients expect") {
  DirectGrpc site;
  REQUIRE(site.reconnect());
  Bytes sent(4, '\0');  // most of a message's prefix
  site.server.handle = [&](net::HttpRecord& one) {
    net::HttpResponse head;
    head.headers.add("content-type", "application/grpc");
    one.stream->answer(std::move(head), false);
    one.stream->send(sent);
  };
  const auto late = site.call("1m");
  REQUIRE(site.two.until([&] { return late->body == sent; }));
  site.server.requests.back()->stream.reset();
  REQUIRE(site.two.until([&] { return late->over(); }));
  EXPECT(late->reset.value().code == net::Http2Error::Cancel);  // no trailers within a message
  sent += '\0';
  const auto running = site.call();
  REQUIRE(site.two.until([&] { return running->body == sent; }));
  site.two.b.rules({}, IntentionAction::Deny);
  site.two.b.publish();
  const auto denied = site.call();
  REQUIRE(site.two.until([&] { return running->ended && denied->ended; }));
  EXPECT_EQ(running->trailers.get("grpc-status").value_or(""), "7");
  EXPECT_EQ(denied->answer.headers.get("grpc-status").value_or(""), "7");
  EXPECT(denied->answer.headers.get("grpc-message").value_or("").starts_with("DENIED_BY_DEFAULT: "));
}

TEST_CASE("a listener of exposed paths forwards only those, also in the next process") {
  HttpSite site;
  Host& host = site.two.b;
  LocalInstances instances = *host.next.instances;
  instances.at("db-1").exposed = {{9000, "/health", site.program.where()},
                                  {9001, "/other", site.program.where()}};
  host.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
  site.connect(1, open_port(site.two, 9000));
  const auto check = [&] {
    EXPECT_EQ(site.get("/health?full"), "200 GET /health?full ");
    EXPECT_EQ(site.get("/admin/../health"), "200 GET /health ");
    for (const char* path : {"/", "/other", "/health/", "/health/../admin", "/health;x", "/Health"})
      EXPECT(site.get(path).starts_with("404 "));
  };
  check();
  std::optional<std::vector<HandedConnection>> handed;
  host.proxy->hand_over(site.two.loop.now() + seconds(1), site.two.loop.ref(),
                        [&](std::vector<HandedConnection> all) { handed = std::move(all); });
  REQUIRE(site.two.until([&] { return handed.has_value(); }));
  Host next(site.two.loop, site.two.pool, site.two.authority, 32);
  if (handed) next.proxy->take_over(std::move(*handed));
  next.next = host.next;
  next.publish();
  check();
}

TEST_CASE("a direct port that is taken is reported and retried, and displaces no listener") {
  TwoHosts two({.bind_retry = milliseconds(10)});
  DirectListenerStates states;
  two.b.proxy->watch_direct_listeners(two.loop.ref(),
                                      [&](DirectListenerStates now) { states = std::move(now); });
  Program other(two.loop);
  const net::Endpoint at = other.where();
  set_binds(two.b, {direct_bind(at, "db-1")});
  REQUIRE(two.until([&] { return states.contains("db-1"); }));
  EXPECT_FALSE(states.at("db-1").empty());
  other.listener.reset();
  REQUIRE(two.until([&] { return states.at("db-1").empty(); }));
  ServiceBind loser = direct_bind(at, "db-0");
  loser.conflict = "taken";
  set_binds(two.b, {loser, direct_bind(at, "db-1")});
  REQUIRE(two.until([&] { return states.size() == 2; }));
  for (const auto& [id, failure] : states) EXPECT_EQ(failure.empty(), id == "db-1");
}

TEST_CASE("each listener in a shared namespace has the identity of its own service") {
  TwoHosts two;
  two.a.ids.services["jobs"] = two.authority.service("jobs", two.a.node_id);
  Program web(two.loop);
  Program jobs(two.loop);
  const auto upstream = [](Program& holder, const std::string& owner) {
    holder.listener->pause();
    const auto shared =
        std::make_shared<const UniqueFd>(fcntl(holder.listener->descriptor(), F_DUPFD_CLOEXEC, 0));
    return ServiceBind{
        .at = {}, .owner = owner, .to = {"db", "main"}, .socket = shared, .container = "allocation"};
  };
  two.a.next.containers = std::make_shared<const std::vector<ServiceBind>>(
      std::vector{upstream(web, "web"), upstream(jobs, "jobs")});
  two.a.publish();
  EXPECT(CallingProgram(two.loop, jobs.where()).is_reset(two.loop));
  CallingProgram allowed(two.loop, web.where());
  allowed.write("ping");
  EXPECT(two.until([&] { return two.program.received() == "ping"; }));
}

TEST_CASE("a service's size limit holds on its direct port") {
  HttpSite site;
  filter_db(site.two.b, {.max_request_bytes = 4});
  auto stream = secure(site.two, open_port(site.two), site.two.a.ids.services.at("web"), {"h2"});
  REQUIRE(stream != nullptr);
  site.caller = net::ask_by_http2(std::move(stream), {}, site.client);
  site.expect_size_limit();
}

}  // namespace mesh::proxy::direct_test
