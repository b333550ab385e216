#include <deque>

#include "net/http/keep_alive.h"
#include "net/http/pool.h"
#include "tests/unit/net/http/http_fixture.h"
#include "tests/unit/net/memory_stream.h"

namespace mesh::net::pool_keep_alive_test {

// Pools for one server, whose part the test plays. Their idle time is over immediately.
struct Site {
  struct Connection {
    Bytes output{};
    MemoryStream* stream = nullptr;
    bool gone = false;
  };

  explicit Site(std::size_t kept_max = 100)
      : server(std::make_shared<KeepAliveTable>(kept_max)->server_at(Endpoint())) {}

  HttpClientPool& add_pool(Duration idle_time = Duration(1)) {
    const HttpPoolOptions options{.idle_time_max = idle_time, .server = server, .keeps_idle = true};
    return pools.emplace_back(loop, options, [this](HttpClientPool::OnConnected done) {
      Connection& added = connections.emplace_back();
      auto stream = std::make_unique<MemoryStream>(loop, added.output);
      stream->gone = &added.gone;
      added.stream = stream.get();
      loop.defer([then = std::move(done), made = std::unique_ptr<ByteStream>(std::move(stream))]() mutable {
        then(std::move(made));
      });
      return std::shared_ptr<void>();
    });
  }
  HttpRecord& send(HttpClientPool& pool, const char* method) {
    HttpRecord& record = requests.emplace_back();
    record.stream = pool.request(http_request(method, "/"), true, record);
    settle(loop);
    return record;
  }
  void respond(std::size_t connection, std::string_view headers = {}) {
    REQUIRE_FALSE(connections.at(connection).gone);
    connections[connection].stream->feed(fmt::format("HTTP/1.1 204 No Content\r\n{}\r\n", headers));
  }
  // Leaves connection 3 as the kept one.
  HttpClientPool& pool_after_burst(std::string_view headers = {}) {
    HttpClientPool& pool = add_pool();
    for (int n = 0; n < 4; ++n) send(pool, "GET");
    for (std::size_t n = 0; n < 4; ++n) respond(n, headers);
    REQUIRE(wait_for(loop, [&] { return pool.connections() <= 1; }));
    return pool;
  }

  Loop loop{"test"};
  std::shared_ptr<KeepAliveServer> server;
  std::deque<Connection> connections;
  std::deque<HttpClientPool> pools;
  std::deque<HttpRecord> requests;
};

TEST_CASE("a pool keeps its newest connection for a GET, but not for a POST") {
  Site site;
  HttpClientPool& pool = site.pool_after_burst();
  site.send(pool, "GET");
  EXPECT_EQ(site.connections.size(), 4U);
  site.respond(3);
  settle(site.loop);
  site.send(pool, "POST");
  EXPECT_EQ(site.connections.size(), 5U);
  EXPECT_EQ(site.connections[3].output.find("POST"), Bytes::npos);
}

TEST_CASE("a POST uses a kept connection within the announced timeout") {
  Site site;
  site.send(site.pool_after_burst("Keep-Alive: timeout=600\r\n"), "POST");
  EXPECT_EQ(site.connections.size(), 4U);
  EXPECT_NE(site.connections[3].output.find("POST"), Bytes::npos);
}

TEST_CASE("a GET that meets the close of a kept connection may be repeated") {
  Site site;
  const HttpRecord& request = site.send(site.pool_after_burst(), "GET");
  site.connections[3].stream->feed_end();
  REQUIRE(request.reset.has_value());
  EXPECT(request.reset->again == HttpReset::Again::Here);
}

TEST_CASE("a kept connection closes when it may be in the way or is not needed") {
  Site site;
  HttpClientPool& pool = site.pool_after_burst();
  REQUIRE_FALSE(site.connections[3].gone);
  SUBCASE("another pool's request gets no response") { site.send(site.add_pool(), "GET"); }
  SUBCASE("another pool's connection becomes a WebSocket") {
    HttpRequest head = http_request("GET", "/");
    head.upgrade = "websocket";
    HttpRecord& record = site.requests.emplace_back();
    record.stream = site.add_pool().request(std::move(head), true, record);
    settle(site.loop);
    site.connections.at(4).stream->feed(
        "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n");
    REQUIRE(record.connection.has_value());
    settle(site.loop);
    EXPECT_FALSE(site.server->has_room());
  }
  SUBCASE("a full server closes another pool's new connection") {
    site.send(site.add_pool(), "GET");
    site.connections.at(4).stream->feed_end();
    settle(site.loop);
    EXPECT(site.connections[3].gone);
  }
  SUBCASE("a health check is slow") { site.server->forget_capacity(); }
  SUBCASE("the pool retires") { pool.retire(); }
  SUBCASE("the instance is removed") { pool.stop_keeping(); }
  EXPECT(wait_for(site.loop, [&] { return site.connections[3].gone; }));
}

TEST_CASE("no connection is kept beyond the limit for all servers") {
  Site site(0);
  EXPECT(site.pool_after_burst().empty());
}

TEST_CASE("a kept connection gives up the server's last slot when another one is served") {
  Site site;
  site.pool_after_burst();
  HttpClientPool& busy = site.add_pool();
  for (std::size_t n = 4; n < 7; ++n) {
    site.requests.emplace_back().stream = busy.request(http_request("GET", "/"), true, site.requests.back());
    settle(site.loop);
    site.connections.at(n).stream->feed("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n");
  }
  settle(site.loop);
  EXPECT(site.connections[3].gone);
}

TEST_CASE("an idle connection yields to one that may be waiting for its worker") {
  Site site;
  HttpClientPool& pool = site.add_pool(hours(1));
  site.send(pool, "POST");
  site.send(pool, "POST");
  site.respond(0);
  REQUIRE(wait_for(site.loop, [&] { return site.connections[0].gone; }));
  site.respond(1);
  EXPECT(site.server->idle_time_max() > seconds(1));
  EXPECT_EQ(pool.connections(), 1U);
}

}  // namespace mesh::net::pool_keep_alive_test
