#include "tests/unit/net/http/played_pool.h"

namespace mesh::net::pool_spread_test {

using http2_frames::frame;

TEST_CASE("a request avoids a connection whose window other uploads have used up") {
  PlayedPool played(played_options());
  played.request();
  for (auto& dial : std::exchange(played.dials, {})) dial(error(Code::Unavailable, "not listening yet"));
  played.request(70'000);
  played.connect();
  const HttpRecord& small = played.request(100);
  REQUIRE(small.stream->waits());
  played.connect();
  EXPECT_FALSE(small.stream->waits());
  EXPECT_EQ(played.requests_on(1), 1);
}

TEST_CASE("uploads of unknown size do not share a connection to an application") {
  PlayedPool played(played_options());
  HttpRecord& first = played.request(10, "text/plain");
  played.connect();
  const HttpRecord& second = played.request(10, "text/plain");
  REQUIRE(second.stream->waits());
  played.connect();
  first.stream.reset();
  EXPECT_FALSE(played.request(10, "text/plain").stream->waits());
  EXPECT_EQ(played.requests_on(0), 2);
  EXPECT_EQ(played.requests_on(1), 1);
}

TEST_CASE("during a gap, running requests continue and new ones take the first connection that works") {
  HttpPoolOptions options = played_options();
  options.http2.request_silence_max = milliseconds(5);
  options.connect_silence = milliseconds(400);
  PlayedPool played(options);
  const HttpRecord& running = played.request();
  MemoryStream& server = played.connect();
  const HttpRecord& unanswered = played.request();
  REQUIRE(wait_for(played.loop, [&] { return running.silences == 1 && unanswered.silences == 1; }));
  const HttpRecord& later = played.request();
  REQUIRE(wait_for(played.loop, [&] { return later.silences == 1; }));
  EXPECT(later.stream->waits());
  for (auto& dial : std::exchange(played.dials, {})) dial(error(Code::Unavailable, "no route to host"));
  SUBCASE("the old one") { server.feed(frame(http2_frames::kPing, http2_frames::kAck, 0, Bytes(8, '\0'))); }
  SUBCASE("a new one") {
    REQUIRE(wait_for(played.loop, [&] { return !played.dials.empty(); }));
    played.connect();
  }
  EXPECT_FALSE(later.stream->waits());
  EXPECT(std::ranges::none_of(played.requests, &HttpRecord::over));
}

TEST_CASE("a request outlasts a slow dial, and learns of it once") {
  HttpPoolOptions options = played_options();
  options.wait_time_max = milliseconds(1);
  options.connect_silence = milliseconds(5);
  PlayedPool played(options);
  const HttpRecord& record = played.request();
  REQUIRE(wait_for(played.loop, [&] { return played.dials.size() >= 3; }));
  played.connect();
  EXPECT_EQ(record.silences, 1);
  EXPECT_FALSE(record.over());
  EXPECT_FALSE(record.stream->waits());
  EXPECT_EQ(played.pool.connections_opening(), 0U);
}

TEST_CASE("requests spread over more connections once one of them is congested") {
  HttpPoolOptions options = played_options();
  options.http2.paced = true;
  options.http2.relayed_window_bytes_max = options.http2.connection_window_bytes;
  options.spread_max = 3;
  PlayedPool played(options);
  played.request(5000);
  MemoryStream& server = played.connect();
  server.feed(frame(http2_frames::kSettings, http2_frames::kAck, 0, ""));  // a heartbeat follows
  REQUIRE(wait_for(played.loop, [&] { return played.requests_on(0) == 1; }));
  while (played.dials.empty() && played.requests.size() < 90) {  // the heartbeat stays unanswered
    (void)played.loop.run_until([] { return false; }, milliseconds(50));
    EXPECT_FALSE(played.request().stream->waits());
  }
  const std::ptrdiff_t on_first = played.requests_on(0);
  for (int count = 0; count < 3; ++count) {
    while (!played.dials.empty()) played.connect();
    played.request();
  }
  while (!played.dials.empty()) played.connect();
  EXPECT_EQ(played.pool.connections(), 3U);
  EXPECT_EQ(played.requests_on(0), on_first);
}

}  // namespace mesh::net::pool_spread_test
