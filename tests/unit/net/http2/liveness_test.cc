#include <linux/filter.h>
#include <sys/socket.h>

#include "net/http2/idle_state.h"
#include "net/loop/timer.h"
#include "net/socket/tcp_limits.h"
#include "tests/unit/net/http2/http2_fixture.h"

namespace mesh::net::http2_session_test {

constexpr Duration kQuietBeforeProbe = milliseconds(520);
inline const Bytes kClientPing = frame(http2_frames::kPing, 0, 0, "12345678");

TEST_CASE("http2: a silent peer is reported early, and loses its streams only at the silence timeout") {
  Http2Options options{.keepalive_interval = hours(1),
                       .keepalive_time_max = hours(1),
                       .request_silence_max = milliseconds(5),
                       .silence_timeout = hours(1)};
  bool returns = true;
  SUBCASE("it returns") {}
  SUBCASE("it is dead") {
    options.silence_timeout = milliseconds(100);
    returns = false;
  }
  RawPeer peer(options, Http2Session::Role::Client);
  Http2Session& session = *peer.server.session;
  StreamRecord record;
  record.stream = session.request(kGet, record, true);
  if (!returns) {
    REQUIRE(wait_for(peer.loop, [&] { return peer.server.closed.has_value(); }));
    EXPECT_EQ(record.reason->code, Code::Timeout);
    EXPECT_GE(peer.loop.now() - session.last_received(), options.silence_timeout);
    return;
  }
  REQUIRE(wait_for(peer.loop, [&] { return peer.server.silent; }));
  EXPECT((session.load(false) == Http2Load::Silent));
  peer.feed(frame(1, 5, 1, http2_frames::literal(":status", "200")));
  EXPECT(record.ended);
  EXPECT_EQ(record.silences, 1);
  EXPECT_FALSE(peer.server.silent);
  EXPECT((session.load(false) == Http2Load::Clear));
}

TEST_CASE("http2: between agents, only a transfer causes a heartbeat") {
  RawPeer peer({.paced = true, .keepalive_interval = hours(1)});
  const Bytes piece(2000, 'x');
  peer.feed(frame(1, 4, 1, get()) + frame(0, 1, 1, piece));
  StreamRecord& first = *peer.server.requests.back();
  first.stream->respond(kOk, false);
  first.stream->send_copy(Bytes(8000, 'x'));
  first.stream->end();
  settle(peer.loop);
  peer.feed(frame(1, 4, 3, get()));
  EXPECT_EQ(peer.sent(http2_frames::kPing), 0);
  // The sender's own ping waits behind this, even if the receiver wants no more of it.
  SUBCASE("an upload") {}
  SUBCASE("a cancelled upload") {
    peer.server.requests.back()->stream->reset(Http2Error::Cancel);
    settle(peer.loop);
  }
  for (int n = 0; n < 9; ++n) peer.feed(frame(0, 0, 3, piece));
  EXPECT_EQ(peer.sent(http2_frames::kPing), 1);
}

// A client's connection to its agent, that agent's to another, and the other's to an application.
struct ProbeChain {
  explicit ProbeChain(Duration silence_timeout, Duration client_timeout = hours(1))
      : client({.forwards_pings = true, .keepalive_interval = hours(1), .silence_timeout = client_timeout}),
        application({.keepalive_interval = hours(1), .silence_timeout = silence_timeout},
                    Http2Session::Role::Client) {
    client.feed(frame(1, 5, 1, get()));
    StreamRecord& at_destination = agents.ask(to_agent);
    to_application.stream = application.server.session->request(kGet, to_application, true);
    client.server.requests.back()->on_probed = [this](Http2Probe probe) {
      to_agent.stream->probe(std::move(probe));
    };
    at_destination.on_probed = [this](Http2Probe probe) { to_application.stream->probe(std::move(probe)); };
    to_application.on_probed = [&at_destination](const Http2Probe&) { at_destination.stream->probe({}); };
    to_agent.on_probed = [this](const Http2Probe&) { client.server.requests.back()->stream->probe({}); };
    settle(application.loop);
    application.output.clear();
    (void)agents.loop.run_until([] { return false; }, kQuietBeforeProbe);
  }
  [[nodiscard]] bool until(const std::function<bool()>& condition) {
    const MonoTime deadline = client.loop.now() + kTestPatience;
    while (!condition() && client.loop.now() < deadline)
      for (Loop* loop : {&client.loop, &agents.loop, &application.loop}) settle(*loop);
    return condition();
  }

  RawPeer client;
  Pair agents{{.agent_extensions = true}, {.agent_extensions = true}};
  RawPeer application;
  StreamRecord to_agent, to_application;
};

TEST_CASE("http2: a client's ping is acknowledged when its application responds") {
  ProbeChain chain(hours(1));
  chain.client.feed(kClientPing);
  REQUIRE(chain.until([&] { return chain.application.sent(http2_frames::kSettings) == 1; }));
  EXPECT_EQ(chain.application.sent(http2_frames::kPing), 0);
  settle(chain.agents.loop, 10);
  settle(chain.client.loop);
  EXPECT_EQ(chain.client.sent(http2_frames::kPing), 0);
  chain.application.feed(frame(http2_frames::kSettings, http2_frames::kAck, 0, ""));
  EXPECT(chain.until([&] { return chain.client.sent(http2_frames::kPing) == 1; }));
}

TEST_CASE("http2: an application that ignores a probe loses that stream, but not the connection") {
  ProbeChain chain(milliseconds(10));
  StreamRecord other_caller;
  other_caller.stream = chain.application.server.session->request(kGet, other_caller, true);
  chain.client.feed(kClientPing);
  REQUIRE(chain.until([&] { return chain.to_application.reset.has_value(); }));
  EXPECT_EQ(chain.to_application.reason->code, Code::Timeout);
  EXPECT_FALSE(other_caller.reset.has_value());
  EXPECT_FALSE(chain.application.server.closed.has_value());
}

TEST_CASE("http2: an application's ping ends the stream of a client that ignores the probe") {
  ProbeChain chain(hours(1), milliseconds(10));
  chain.application.feed(kClientPing);
  EXPECT_EQ(chain.application.sent(http2_frames::kPing), 1);
  const StreamRecord& request = *chain.client.server.requests.back();
  REQUIRE(chain.until([&] { return request.reset.has_value(); }));
  EXPECT_EQ(request.reason->code, Code::Timeout);
  EXPECT_FALSE(chain.application.server.closed.has_value());
}

TEST_CASE("http2: a ping that no stream can check is acknowledged immediately") {
  RawPeer peer({.forwards_pings = true, .keepalive_interval = hours(1)});
  peer.feed(kClientPing);
  EXPECT_EQ(peer.sent(http2_frames::kPing), 1);
  peer.feed(frame(1, 5, 1, get()) + kClientPing);
  EXPECT_EQ(peer.sent(http2_frames::kPing), 2);
}

// An agent's connection with one request, from a client whose path can be cut.
struct CutClient {
  CutClient(Loop& on_loop, Duration silence_timeout)
      : loop(on_loop), streams(loop), socket(streams.b->descriptor()) {
    const Http2Options options{
        .paced = true, .keepalive_time_max = milliseconds(10), .silence_timeout = silence_timeout};
    server.session =
        std::make_unique<Http2Session>(std::move(streams.b), Http2Session::Role::Server, options, server);
    streams.a->write(http2_frames::kPreface + frame(4, 0, 0, "") + frame(1, 5, 1, get()));
    REQUIRE(wait_for(loop, [this] { return !server.requests.empty(); }));
  }
  void respond() {
    server.requests.back()->stream->respond(kOk, true);
    settle(loop);
  }
  void cut() {
    Timer poll(loop, [&poll] { poll.start_after(milliseconds(5)); });  // an ACK does not wake the loop
    poll.start_after({});
    REQUIRE(wait_for(loop, [this] { return is_delivered(socket); }));
    sock_filter drop{.code = BPF_RET | BPF_K, .jt = 0, .jf = 0, .k = 0};
    const sock_fprog program{.len = 1, .filter = &drop};
    REQUIRE(setsockopt(streams.a->descriptor(), SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program) == 0);
  }

  Loop& loop;
  StreamPair streams;
  int socket;
  End server;
};

TEST_CASE("http2: a drain waits for an unreachable agent although the next hop acknowledged the response") {
  Loop loop("test");
  CutClient relayed(loop, hours(1)), impatient(loop, milliseconds(1500));
  relayed.respond();
  relayed.cut();
  relayed.server.session->shut_down(loop.now() + hours(1));
  settle(loop);
  impatient.respond();
  impatient.cut();
  impatient.server.session->shut_down(loop.now() + hours(1));
  REQUIRE(wait_for(loop, [&] { return impatient.server.closed.has_value(); }));
  settle(loop);
  EXPECT_FALSE(relayed.server.closed.has_value());
}

TEST_CASE("http2: responses count as delivered once a parked connection was quiet for the silence timeout") {
  const Http2Options options{.silence_timeout = seconds(30)};
  const auto at = [](int second) { return MonoTime{} + seconds(second); };
  Http2Parking parking;
  IdleState idle(at(0));
  idle.on_idle(at(10));
  idle.park(parking, nullptr, at(15));
  idle.on_drain(options, at(0), at(39));
  EXPECT_FALSE(idle.is_delivered());
  idle.on_drain(options, at(20), at(49));  // the peer was still reading from a relay
  EXPECT_FALSE(idle.is_delivered());
  idle.on_drain(options, at(20), at(50));
  EXPECT(idle.is_delivered());
  idle.unpark(parking, at(50));
  idle.on_idle(at(51));
  EXPECT_FALSE(idle.is_delivered());
}

TEST_CASE("http2: an older agent gets no probe") {
  RawPeer older({.agent_extensions = true}, Http2Session::Role::Client);
  StreamRecord record;
  record.stream = older.server.session->request(kGet, record, true);
  const Http2Probe probe = std::make_shared<int>();
  record.stream->probe(probe);
  EXPECT_EQ(probe.use_count(), 1);
}

}  // namespace mesh::net::http2_session_test
