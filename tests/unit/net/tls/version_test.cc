// Version negotiation, the minimum version, and the retirement of TLS 1.2 connections.
#include "net/tls/version.h"

#include <mbedtls/version.h>

#include "net/http/pool.h"
#include "net/http/stream.h"
#include "net/tls/session.h"
#include "tests/unit/net/tls/tls_fixture.h"

namespace mesh::net::version_test {

struct RequireTls13 {
  RequireTls13() { set_minimum_tls_version(TlsVersion::Tls13); }
  ~RequireTls13() { set_minimum_tls_version(TlsVersion::Tls12); }
  RequireTls13(const RequireTls13&) = delete;
  RequireTls13& operator=(const RequireTls13&) = delete;
};

TEST_CASE("a cached session does not pin the version when the server is rolled back and upgraded") {
  Loop loop("test");
  HandshakePool pool;
  const Authority authority;
  const TlsClientOptions client = client_options(authority.identity(kClientUri), authority.trust);
  TlsServerOptions server;
  std::vector<std::unique_ptr<TlsHandshake>> handshakes;
  const auto listener =
      StreamListener::listen(loop, any_loopback_port(), {}, [&](std::unique_ptr<Stream> stream) {
        handshakes.push_back(std::make_unique<TlsHandshake>(pool, std::move(stream), server, [](auto) {}));
      }).value();
  const auto negotiate = [&] {
    std::optional<Result<std::unique_ptr<TlsStream>>> result;
    const StreamConnect connect(
        loop, listener->local(), {.deadline = loop.now() + kTestPatience}, [&](auto stream) {
          handshakes.push_back(
              std::make_unique<TlsHandshake>(pool, std::move(stream).value(), client,
                                             [&](auto secured) { result.emplace(std::move(secured)); }));
        });
    REQUIRE(wait_for(loop, [&] { return result.has_value(); }));
    REQUIRE(result->ok());
    return (**result)->version();
  };
  for (const TlsVersion version : {TlsVersion::Tls13, TlsVersion::Tls12, TlsVersion::Tls13}) {
    server = server_options(authority.identity(kServerUri, {kServerName}), authority.trust);
    server.max_version = version;
    (void)negotiate();
    EXPECT(negotiate() == version);
  }
}

TEST_CASE("either side can require TLS 1.3") {
  Loop loop("test");
  HandshakePool pool;
  const Authority authority;
  for (const bool by_client : {false, true}) {
    TlsClientOptions client = client_options(authority.identity(kClientUri), authority.trust);
    TlsServerOptions server = server_options(authority.identity(kServerUri, {kServerName}), authority.trust);
    (by_client ? client.min_version : server.min_version) = TlsVersion::Tls13;
    (by_client ? server.max_version : client.max_version) = TlsVersion::Tls12;
    TlsAttempt attempt(loop, pool, client, server);
    REQUIRE(attempt.finish(loop));
    REQUIRE((attempt.a_failure && attempt.b_failure));
    EXPECT_EQ(attempt.a_failure->code, Code::Unsupported);
    EXPECT_EQ(attempt.b_failure->code, Code::Unsupported);
  }
}

TEST_CASE("a new process takes over connections of both versions, unless they are below its minimum") {
  for (const TlsVersion version : {TlsVersion::Tls12, TlsVersion::Tls13}) {
    Loop loop("test");
    TlsPair pair(loop, {.max_version = version});
    const auto taken = take_over(loop, pair.a->hand_over()).value();
    taken->write("after the restart");
    pair.b->resume_reading();
    EXPECT(wait_for(loop, [&] { return pair.at_b.received == "after the restart"; }));
    const RequireTls13 raised;
    EXPECT_EQ(take_over(loop, taken->hand_over()).ok(), version == TlsVersion::Tls13);
    HandedStream unknown = pair.b->hand_over();
    unknown.state.tls->read.format = 99;
    EXPECT_EQ(take_over(loop, std::move(unknown)).error().code, Code::Invalid);
  }
}

// An HTTP server and a pool, connected by TLS streams whose keys are 50 records short of the limit.
struct AgedConnections final : HttpServerObserver, HttpStreamObserver {
  AgedConnections(TrafficKey aged, HttpPoolOptions::Version version)
      : key(std::move(aged)),
        pool(loop, {.version = version, .idle_time_max = minutes(1)},
             [this](HttpClientPool::OnConnected done) {
               servers.push_back(serve_http(secure(std::move(spare.at(servers.size())->b)), {}, *this));
               loop.defer([done = std::move(done),
                           stream = secure(std::move(spare[servers.size() - 1]->a))]() mutable {
                 done(std::move(stream));
               });
               return std::shared_ptr<void>();
             }) {
    key.sequence = kRecordsPerKeyMax - 50;
    for (int n = 0; n < 8; ++n) spare.push_back(std::make_unique<StreamPair>(loop));
  }
  [[nodiscard]] std::unique_ptr<ByteStream> secure(std::unique_ptr<Stream> socket) const {
    TlsSession session;
    session.write = session.read = key;
    return std::make_unique<TlsStream>(std::move(socket), std::move(session), Bytes());
  }
  void on_request(std::unique_ptr<HttpStream> stream, HttpRequest, bool) override {
    stream->set_observer(this);
    stream->answer({.status = 204, .headers = {}, .body = {}}, true);
    served.push_back(std::move(stream));
  }
  void on_closed(const Status&) override {}
  void on_answer(HttpResponse, bool) override { ++responses; }
  void on_data(ByteView) override {}
  void on_end(HttpHeaders) override {}
  void on_reset(HttpReset) override {}

  Loop loop{"test"};
  TrafficKey key;
  std::vector<std::unique_ptr<StreamPair>> spare;
  std::vector<std::unique_ptr<HttpServerSession>> servers;
  std::vector<std::unique_ptr<HttpStream>> served;
  HttpClientPool pool;
  int responses = 0;
};

TEST_CASE(
    "at the record limit a pool replaces TLS 1.2 connections and keeps TLS 1.3 ones, and no request fails") {
  const TrafficKey tls12{Bytes(kTrafficKeyBytes, 'k'), Bytes(kTrafficSaltBytes, 's')};
  const TrafficKey tls13 = derive_traffic_key(RecordFormat::Tls13Aes128, Bytes(32, 's'));
  for (const auto version : {HttpPoolOptions::Version::Http1, HttpPoolOptions::Version::Http2}) {
    for (const bool old : {true, false}) {
      AgedConnections rig(old ? tls12 : tls13, version);
      for (int n = 1; n <= 70; ++n) {
        HttpRequest head;
        head.headers.add("Host", "web");
        const auto stream = rig.pool.request(std::move(head), true, rig);
        REQUIRE(wait_for(rig.loop, [&] { return rig.responses == n; }));
      }
      EXPECT_EQ(rig.servers.size() > 1, old);
      EXPECT(wait_for(rig.loop, [&] { return rig.pool.connections() == 1; }));
    }
  }
}

TEST_CASE("the library reports its version") {
  EXPECT_EQ(tls_library_version(), "mbedTLS " MBEDTLS_VERSION_STRING);
}

}  // namespace mesh::net::version_test
