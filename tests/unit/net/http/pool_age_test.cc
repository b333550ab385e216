#include "net/http/pool.h"
#include "tests/unit/net/http/http_fixture.h"
#include "tests/unit/net/memory_stream.h"

namespace mesh::net::pool_age_test {

TEST_CASE("an old HTTP/1.1 connection finishes its request and leaves its slot to a waiting one") {
  Loop loop("test");
  HttpServer server;
  std::vector<std::unique_ptr<HttpServerSession>> serving;
  StreamPair pairs[] = {StreamPair(loop), StreamPair(loop)};
  const HttpPoolOptions options{.idle_time_max = hours(1), .connections_max = 1, .age_max = Duration(1)};
  HttpClientPool pool(loop, options, [&](HttpClientPool::OnConnected done) {
    REQUIRE(serving.size() < std::size(pairs));
    StreamPair& pair = pairs[serving.size()];
    serving.push_back(serve_http1(std::move(pair.b), {}, server));
    loop.defer([then = std::move(done), stream = std::unique_ptr<ByteStream>(std::move(pair.a))]() mutable {
      then(std::move(stream));
    });
    return std::shared_ptr<void>();
  });
  HttpRecord first;
  HttpRecord second;
  first.stream = pool.request(http_request("GET", "/"), true, first);
  second.stream = pool.request(http_request("GET", "/"), true, second);
  REQUIRE(wait_for(loop, [&] { return first.over() && second.over() && pool.empty(); }));
  EXPECT((first.ended && second.ended));
  EXPECT_EQ(serving.size(), 2U);
}

TEST_CASE("an old connection is replaced without delaying or failing a request") {
  Loop loop("test");
  HttpServer old_server;
  HttpServer new_server;
  old_server.handle = [](HttpRecord&) {};
  std::vector<std::unique_ptr<HttpServerSession>> serving;
  HttpClientPool::OnConnected dial;
  const HttpPoolOptions options{.version = HttpPoolOptions::Version::Http2, .age_max = Duration(1)};
  HttpClientPool pool(loop, options, [&dial](HttpClientPool::OnConnected done) {
    dial = std::move(done);
    return std::shared_ptr<void>();
  });
  const auto connect_to = [&](HttpServer& server) {
    REQUIRE(static_cast<bool>(dial));
    StreamPair pair(loop);
    serving.push_back(serve_http2(std::move(pair.b), http2_options_for_passing_on(), server));
    std::exchange(dial, nullptr)(std::unique_ptr<ByteStream>(std::move(pair.a)));
  };
  std::vector<std::unique_ptr<HttpRecord>> all;
  const auto request = [&] {
    HttpRecord& one = *all.emplace_back(std::make_unique<HttpRecord>());
    one.stream = pool.request(http_request("GET", "/"), true, one);
    EXPECT_EQ(one.stream->waits(), all.size() == 1);
  };
  request();
  connect_to(old_server);
  settle(loop);
  request();
  REQUIRE(static_cast<bool>(dial));
  std::exchange(dial, nullptr)(error(Code::Unavailable, "the first replacement fails"));
  request();
  connect_to(new_server);
  REQUIRE(wait_for(loop, [&] { return old_server.requests.size() == 3; }));
  for (std::size_t n = 0; n < 3; ++n) {
    old_server.requests[n]->stream->answer({}, true);
    REQUIRE(wait_for(loop, [&] { return all[n]->over(); }));
    request();
    REQUIRE(wait_for(loop, [&] { return all.back()->over(); }));
  }
  EXPECT_EQ(new_server.requests.size(), 3U);
  for (const auto& one : all) EXPECT(!one->reset);
}

}  // namespace mesh::net::pool_age_test
