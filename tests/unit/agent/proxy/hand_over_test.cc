// Connections that go on in the proxy of another process. Here both are in one, which makes no difference to them.
#include <netinet/tcp.h>

#include "agent/proxy/listeners/handed_connection.h"
#include "base/silence.h"
#include "net/socket/tcp_limits.h"
#include "tests/unit/agent/proxy/proxy_fixture.h"

namespace mesh::proxy::hand_over_test {

std::vector<HandedConnection> handed_over_by(Host& host) {
  std::optional<std::vector<HandedConnection>> all;
  host.proxy->hand_over(host.loop.now() + seconds(1), host.loop.ref(), [&](std::vector<HandedConnection> handed) { all = std::move(handed); });
  REQUIRE(net::wait_for(host.loop, [&] { return all.has_value(); }));
  return std::move(*all);
}

// The host with another proxy, which has its own metrics, and goes on with these connections.
struct Successor {
  Successor(TwoHosts& two, Host& before, int number) : host(two.loop, two.pool, two.authority, number) {
    auto handed = handed_over_by(before);
    taken = handed.size();
    host.proxy->take_over(std::move(handed));
    host.next = before.next;
    host.ids = before.ids;
  }
  std::size_t taken = 0;
  Host host;
};

TEST_CASE("bytes on their way, an end that came and the keys go from process to process on both hosts") {
  TwoHosts two;
  CallingProgram caller(two.loop, two.a.mesh_address());
  caller.write("question");
  REQUIRE(two.until([&] { return two.program.received() == "question"; }));
  caller.stream->pause_reading();
  caller.stream->shutdown_write();
  REQUIRE(two.until([&] { return two.program.calls[0]->seen.ended; }));
  Bytes answer(20 << 20, '\0');
  for (std::size_t n = 0; n < answer.size(); ++n) answer[n] = static_cast<char>(n * 31 >> 3);
  auto& program = two.program.calls[0]->stream;
  program->write(answer);
  net::settle(two.loop, 50);
  REQUIRE(program->queued_bytes() != 0);  // so every socket and queue between the programs is full

  Successor a(two, two.a, 31);
  Successor b(two, two.b, 32);
  EXPECT_EQ(a.taken, 1u);
  EXPECT_EQ(b.taken, 1u);
  a.host.publish();
  b.host.publish();
  program->shutdown_write();
  caller.stream->resume_reading();
  REQUIRE(two.until([&] { return caller.seen.ended; }));
  EXPECT(caller.seen.received == answer);
  REQUIRE(two.until([&] { return a.host.closed("outbound", "CONNECTED") == 1 && b.host.closed("inbound", "CONNECTED") == 1; }));
  EXPECT(a.host.conserved());
  EXPECT(b.host.conserved());
}

TEST_CASE("a stream on a reused connection survives a restart of either agent at any stage") {
  for (int stage = 0; stage < 6; ++stage) {
    CAPTURE(stage);
    TwoHosts two({.pool_status_timeout = hours(1)});
    CallingProgram first(two.loop, two.a.mesh_address());
    first.stream->shutdown_write();
    REQUIRE(two.until([&] { return two.program.calls.size() == 1; }));
    two.program.calls[0]->stream->shutdown_write();
    REQUIRE(two.until([&] { return two.a.closed("outbound", "CONNECTED") + two.b.closed("inbound", "CONNECTED") == 2; }));
    net::settle(two.loop, 5);

    CallingProgram caller(two.loop, two.a.mesh_address());
    caller.write("request");
    REQUIRE(two.until([&] { return two.program.received() == "request"; }));
    EXPECT_EQ(two.a.metric("meshd_proxy_reused_connections_total"), 1);
    Program::Call& server = *two.program.calls[1];
    server.stream->write("response");
    if (stage % 3 != 0) {
      (stage % 3 == 1 ? caller.stream : server.stream)->shutdown_write();
      REQUIRE(two.until([&] { return caller.seen.ended || server.seen.ended; }));
    }
    Host& restarted = stage < 3 ? two.a : two.b;
    Host& other = stage < 3 ? two.b : two.a;
    Successor successor(two, restarted, stage < 3 ? 31 : 32);
    successor.host.publish();
    caller.stream->shutdown_write();
    server.stream->shutdown_write();
    REQUIRE(two.until([&] { return caller.seen.ended && server.seen.ended; }));
    EXPECT_EQ(caller.seen.received, "response");
    REQUIRE(two.until([&] { return successor.host.metric("meshd_proxy_closed_total", {"CONNECTED"}) == 1; }));
    REQUIRE(two.until([&] { return other.metric("meshd_proxy_closed_total", {"CONNECTED"}) == 2 && other.metric("meshd_proxy_pooled_connections") == 0; }));
  }
}

TEST_CASE("a connection that is handed over takes the new silence_timeout, unless its service has timeouts") {
  const net::Endpoint other_host = *net::Endpoint::parse("10.0.0.2:8303");
  for (const bool released : {false, true}) {
    for (const Duration keepalive : {Duration(), Duration(seconds(7))}) {
      TwoHosts two;
      LocalInstances instances = *two.b.next.instances;
      instances.begin()->second.timeouts.tcp_keepalive = keepalive;
      two.b.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
      two.b.publish();
      CallingProgram caller(two.loop, two.a.mesh_address());
      caller.write("question");
      REQUIRE(two.until([&] { return two.program.received() == "question"; }));
      auto handed = handed_over_by(two.b);
      REQUIRE_EQ(handed.size(), 1U);
      // The options that the socket would have if its peer were not on loopback.
      const int socket = handed[0].source.get();
      handed[0].state.relay.source.remote = other_host.to_string();
      net::set_stream_options(socket, other_host, 0);
      net::limit_tcp(socket, other_host, {.keepalive = keepalive});
      EXPECT(handed[0].state.has_tcp_limits == (keepalive != Duration()));
      if (released) handed[0].state.has_tcp_limits.reset();

      net::set_silence_timeout(minutes(5));
      Host successor(two.loop, two.pool, two.authority, 32);
      successor.proxy->take_over(std::move(handed));
      successor.next = two.b.next;
      successor.ids = two.b.ids;
      successor.publish();
      caller.write("!");
      EXPECT(two.until([&] { return two.program.received() == "question!"; }));
      EXPECT_EQ(net::tcp_option(socket, TCP_KEEPINTVL), keepalive == Duration() ? 30 : 7);
      net::set_silence_timeout(kSilenceTimeout);
    }
  }
}

TEST_CASE("what was handed over is held to the policy and the roots of now") {
  for (const bool other_root : {false, true}) {
    TwoHosts two;
    CallingProgram caller(two.loop, two.a.mesh_address());
    caller.write("question");
    REQUIRE(two.until([&] { return two.program.received() == "question"; }));
    Successor b(two, two.b, 32);
    if (other_root) b.host.ids.trust = trust_in({TestAuthority("another root").root_pem});
    else b.host.rules({}, model::IntentionAction::Deny);
    b.host.publish();
    EXPECT(two.is_reset(caller));
    EXPECT_EQ(b.host.closed("inbound", other_root ? "PEER_NO_LONGER_TRUSTED" : "NO_LONGER_ALLOWED"), 1);
  }
}

TEST_CASE("a connection that is being set up is waited for, and what never gets there is reset") {
  TwoHosts two;
  CallingProgram caller(two.loop, two.a.mesh_address());
  Successor a(two, two.a, 31);  // at once: the handshake has not begun
  EXPECT_EQ(a.taken, 1u);
  caller.write("question");
  REQUIRE(two.until([&] { return two.program.received() == "question"; }));

  const CallingProgram silent(two.loop, two.b.proxy->inbound_address());
  REQUIRE(two.until([&] { return two.b.metric("meshd_proxy_accepted_total") == 2; }));
  EXPECT_EQ(handed_over_by(two.b).size(), 1u);
  EXPECT_EQ(two.b.closed("inbound", "DRAINING"), 1);
}

}  // namespace mesh::proxy::hand_over_test
