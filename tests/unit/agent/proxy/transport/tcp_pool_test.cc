// Reuse of TCP connections between agents (mesh-tcp/2).
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <array>
#include <list>

#include "base/rng.h"
#include "tests/unit/agent/proxy/by_hand.h"

namespace mesh::proxy::tcp_pool_test {

using model::IntentionAction;

double pooled(const Host& host) { return host.metric("meshd_proxy_pooled_connections"); }

// Reads tcpi_data_segs_in, which glibc's tcp_info lacks.
std::uint32_t data_packets_received(const net::ByteStream& stream) {
  std::array<std::uint32_t, 39> info{};
  socklen_t size = sizeof info;
  REQUIRE(getsockopt(stream.descriptor(), IPPROTO_TCP, TCP_INFO, info.data(), &size) == 0);
  return info.back();
}

struct Site : TwoHosts {
  explicit Site(const ProxyLimits& limits = {.pool_status_timeout = hours(1)}) : TwoHosts(limits) {}

  // One complete stream, which must deliver exactly these bytes.
  void exchange(ByteView request = "request", ByteView response = "response", bool client_first = true) {
    const std::size_t number = program.calls.size();
    CallingProgram client(loop, a.mesh_address());
    client.write(request);
    if (client_first) client.stream->shutdown_write();
    REQUIRE(until([&] { return program.calls.size() > number; }));
    Program::Call& server = *program.calls[number];
    server.stream->write(response);
    server.stream->shutdown_write();
    REQUIRE(until([&] { return client.seen.ended; }));
    client.stream->shutdown_write();
    REQUIRE(until([&] { return server.seen.ended; }));
    EXPECT(server.seen.received == request);
    EXPECT(client.seen.received == response);
    wait_until_idle();
  }
  void wait_until_idle() {
    const std::string open = "meshd_proxy_open_connections";
    REQUIRE(until([&] { return a.metric(open) + b.metric(open) == 0; }));
    net::settle(loop, 5);  // for the ready byte
  }
  void expect_rejected() {
    const std::size_t before = program.calls.size();
    CallingProgram client(loop, a.mesh_address());
    client.write("secret");
    EXPECT(is_reset(client));
    EXPECT_EQ(program.calls.size(), before);
  }
  [[nodiscard]] double reused() const { return a.metric("meshd_proxy_reused_connections_total"); }
};

// Forwards to host b, and can lose the state of its connections as a NAT does.
struct Middlebox {
  struct Leg final : net::StreamObserver {
    void on_data(ByteView data) override {
      if (other != nullptr)
        other->stream->write(data);
      else if (resets)
        stream->reset();
    }
    void on_end() override {}
    void on_failed(const Error&) override {}
    std::unique_ptr<net::Stream> stream;
    std::unique_ptr<net::StreamConnect> connect;
    Leg* other = nullptr;
    bool resets = false;
  };

  explicit Middlebox(Site& site) {
    const auto accept = [this, &site](std::unique_ptr<net::Stream> stream) {
      Leg& in = legs.emplace_back();
      Leg& out = legs.emplace_back();
      in.stream = std::move(stream);
      in.other = &out;
      out.other = &in;
      const auto connected = [&in, &out](Result<std::unique_ptr<net::Stream>> result) {
        out.stream = std::move(result).value();
        for (Leg* leg : {&in, &out}) {
          leg->stream->set_observer(leg);
          leg->stream->resume_reading();
        }
      };
      const net::ConnectOptions options{.deadline = site.loop.now() + net::kTestPatience};
      out.connect = std::make_unique<net::StreamConnect>(site.loop, site.b.proxy->inbound_address(), options,
                                                         connected);
    };
    listener = net::StreamListener::listen(site.loop, net::any_loopback_port(), {}, accept).value();
    MeshEndpoint endpoint = site.b.endpoint("db-1");
    endpoint.mesh = listener->local().address();
    site.a.endpoints_of("db", {endpoint});
    site.a.publish();
  }
  void forget(bool resets) {
    for (Leg& leg : legs) {
      leg.other = nullptr;
      leg.resets = resets;
    }
  }

  std::list<Leg> legs;
  std::unique_ptr<net::StreamListener> listener;
};

TEST_CASE("streams of any size and closing order share one connection and no bytes") {
  Site site;
  Rng rng(1);
  constexpr int kStreams = 40;
  constexpr std::size_t kSizes[] = {0, 0, 1, 100, 16'384, 16'385, 70'000, 3'000'000};
  std::size_t sent = 0;
  for (int n = 0; n < kStreams; ++n) {
    const Bytes request(kSizes[rng.below(std::size(kSizes))], static_cast<char>('A' + n));
    const Bytes response(kSizes[rng.below(std::size(kSizes))], static_cast<char>('z' - n));
    site.exchange(request, response, rng.chance(1, 2));
    sent += request.size();
  }
  EXPECT_EQ(site.reused(), kStreams - 1);
  for (const Host* host : {&site.a, &site.b}) {
    EXPECT_EQ(pooled(*host), 1);
    EXPECT_EQ(host->metric("meshd_proxy_closed_total", {"CONNECTED"}), kStreams);
    EXPECT_EQ(host->metric("meshd_proxy_sent_bytes_total"), double(sent));
    EXPECT(host->conserved());
  }
}

TEST_CASE("each stream on a pooled connection is authorized") {
  Site site;
  SUBCASE("by the current intentions") {
    site.exchange();
    site.b.rules({}, IntentionAction::Deny);
  }
  SUBCASE("by the calling node's current name") {
    site.a.proof.facts = CallerFacts{};
    site.b.next.node_names = std::make_shared<const NodeNames>();
    site.b.rules({intention("rule", "node/host-31", "db", IntentionAction::Deny)}, IntentionAction::Allow);
    site.b.publish();
    site.exchange();
    site.b.know(site.a);
  }
  site.b.publish();
  site.expect_rejected();
  EXPECT_EQ(site.reused(), 1);
}

TEST_CASE("another caller does not get a pooled connection") {
  Site site;
  site.exchange();
  site.a.proof.facts = CallerFacts{};
  site.expect_rejected();
  EXPECT_EQ(site.reused(), 0);
}

TEST_CASE("a change of trust at either agent closes pooled connections") {
  for (int variant = 0; variant < 6; ++variant) {
    Site site;
    site.exchange();
    Host& host = variant < 3 ? site.a : site.b;
    const std::string& peer = (variant < 3 ? site.b : site.a).node_id;
    if (variant % 3 == 0) host.ids.trust = trust_in({TestAuthority("another root").root_pem});
    if (variant % 3 == 1) host.next.removed = std::make_shared<const RemovedNodes>(RemovedNodes{peer});
    if (variant % 3 == 2)
      host.next.revoked =
          std::make_shared<const RevokedCertificates>(RevokedCertificates{{"3", "4"}, {peer}});
    host.publish();
    REQUIRE(site.until([&] { return pooled(site.a) + pooled(site.b) == 0; }));
    site.expect_rejected();
  }
}

TEST_CASE("a connection with an expired certificate is not reused") {
  for (const bool client : {true, false}) {
    Site site;
    site.authority.leaf_validity.not_after = wall_now() - minutes(1);
    Host& host = client ? site.a : site.b;
    const std::string service = client ? "web" : "db";
    host.ids.services[service] = site.authority.service(service, host.node_id);
    site.a.ids.grace = site.b.ids.grace = {wall_now() - hours(1), hours(1)};
    site.a.publish();
    site.b.publish();
    site.exchange();
    site.exchange();
    EXPECT_EQ(site.reused(), 0);
  }
}

TEST_CASE("a dead pooled connection is replaced without loss, replay or blame") {
  for (const bool resets : {true, false}) {
    Site site({.pool_status_timeout = resets ? Duration(hours(1)) : milliseconds(50)});
    Middlebox middlebox(site);
    site.exchange("first");
    middlebox.forget(resets);
    site.exchange("second");
    EXPECT_EQ(site.reused(), 1);
    EXPECT_EQ(site.program.received(), "firstsecond");
    EXPECT_EQ(site.a.metric("meshd_proxy_reuse_failures_total"), 1);
    EXPECT_EQ(site.a.metric("meshd_proxy_attempt_failures_total"), 0);
  }
}

TEST_CASE("a slow reader gets all its data and delays no other stream") {
  Site site;
  CallingProgram client(site.loop, site.a.mesh_address());
  REQUIRE(site.until([&] { return site.program.calls.size() == 1; }));
  Program::Call& server = *site.program.calls[0];
  server.stream->pause_reading();
  server.stream->shutdown_write();
  const Bytes upload(20 << 20, 'u');
  client.write(upload);
  client.stream->shutdown_write();
  net::settle(site.loop, 50);

  site.program.greeting = "hello";
  CallingProgram other(site.loop, site.a.mesh_address());
  REQUIRE(site.until([&] { return other.seen.received == "hello"; }));
  server.stream->resume_reading();
  REQUIRE(site.loop.run_until([&] { return server.seen.ended; }, minutes(2)));  // emulated AES is slow
  REQUIRE(site.until([&] { return pooled(site.a) == 1; }));
  EXPECT(server.seen.received == upload);
}

TEST_CASE("a reset stream takes its connection with it") {
  Site site;
  site.exchange();
  CallingProgram client(site.loop, site.a.mesh_address());
  REQUIRE(site.until([&] { return site.program.calls.size() == 2; }));
  site.program.calls[1]->stream->reset();
  EXPECT(site.is_reset(client));
  EXPECT_EQ(pooled(site.a) + pooled(site.b), 0);
}

TEST_CASE("idle connections time out") {
  Site site({.pool_idle_timeout = milliseconds(20)});
  site.exchange();
  REQUIRE(site.until([&] { return pooled(site.a) + pooled(site.b) == 0; }));
}

TEST_CASE("the pool's size is limited") {
  Site site({.pooled_max = 2});
  std::list<CallingProgram> clients;
  for (int n = 0; n < 5; ++n) clients.emplace_back(site.loop, site.a.mesh_address()).stream->shutdown_write();
  REQUIRE(site.until([&] { return site.program.calls.size() == 5; }));
  for (const auto& call : site.program.calls) {
    call->stream->shutdown_write();
    net::settle(site.loop, 5);
  }
  site.wait_until_idle();
  EXPECT_EQ(site.a.closed("outbound", "CONNECTED"), 5);
  EXPECT_EQ(pooled(site.a), 2);
  EXPECT_EQ(pooled(site.b), 2);
}

TEST_CASE("the ready byte is sent once, in the same packet as a final end marker") {
  Site site;
  ByHand peer(site, site.a.ids.services["web"], db_name(), {}, kMeshTcpPooledAlpn);
  peer.stream->begin_stream();
  peer.stream->write(encode_preface({"db-1", "", "", ""}));
  REQUIRE(site.until([&] { return peer.status().ok() && site.program.calls.size() == 1; }));
  peer.seen.received.clear();
  peer.stream->shutdown_write();
  REQUIRE(site.until([&] { return site.program.calls[0]->seen.ended; }));
  const std::uint32_t before = data_packets_received(*peer.stream);
  site.program.calls[0]->stream->shutdown_write();
  REQUIRE(site.until([&] { return peer.seen.ended && pooled(site.b) == 1; }));
  EXPECT(peer.seen.received.empty());
  REQUIRE(peer.stream->end_stream());
  peer.stream->resume_reading();
  site.wait_until_idle();
  EXPECT(peer.seen.received == kReadyForStream);
  EXPECT_EQ(data_packets_received(*peer.stream) - before, 1u);
}

TEST_CASE("bytes after the end of a stream never reach an application") {
  Site site;
  ByHand peer(site, site.a.ids.services["web"], db_name(), {}, kMeshTcpPooledAlpn);
  peer.stream->begin_stream();
  peer.stream->write(encode_preface({"db-1", "", "", ""}));
  REQUIRE(site.until([&] { return site.program.calls.size() == 1; }));
  site.program.calls[0]->stream->shutdown_write();
  REQUIRE(site.until([&] { return peer.seen.ended; }));
  peer.stream->write("last");
  peer.stream->shutdown_write();
  REQUIRE(peer.stream->end_stream());
  peer.stream->write("stray bytes");
  peer.stream->shutdown_write();
  REQUIRE(site.until([&] { return site.b.closed("inbound", "PROTOCOL_ERROR") == 1; }));
  REQUIRE(site.until([&] { return site.program.calls[0]->seen.ended; }));
  EXPECT_EQ(site.program.received(), "last");
  EXPECT_EQ(site.program.calls.size(), 1u);
}

}  // namespace mesh::proxy::tcp_pool_test
