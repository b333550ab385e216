#include "net/http2/heartbeats.h"

#include "tests/test.h"

namespace mesh::net::heartbeats_test {

constexpr MonoTime kStart = MonoTime{} + hours(1);

void exchange_one(Heartbeats& heartbeats, MonoTime now, Duration delay, bool unloaded) {
  heartbeats.on_acknowledged(heartbeats.start(now, seconds(1), unloaded), now + delay);
}

bool is_due(Heartbeats& heartbeats, std::size_t bytes, std::size_t streams, Duration after = {}) {
  return heartbeats.on_input({.bytes = bytes, .streams = streams}, kStart + after, seconds(1));
}

TEST_CASE("heartbeats: only a busy connection sends them, once per interval") {
  Heartbeats heartbeats(kStart);
  EXPECT_FALSE(is_due(heartbeats, 1023, 1));
  EXPECT(is_due(heartbeats, 1024, 1));
  heartbeats.on_bulk_output();
  EXPECT(is_due(heartbeats, 1, 1));
  const PingPayload ping = heartbeats.start(kStart, seconds(1), true);
  EXPECT(Heartbeats::is_heartbeat(ping));
  EXPECT_FALSE(Heartbeats::is_heartbeat({}));
  EXPECT_FALSE(is_due(heartbeats, 1024, 1, milliseconds(999)));
  EXPECT(is_due(heartbeats, 1, 1, seconds(1)));
  heartbeats.on_acknowledged(ping, kStart + seconds(1));
  EXPECT_FALSE(is_due(heartbeats, 1, 1, seconds(1)));
}

TEST_CASE("heartbeats: the end of a message causes none, unless others may wait behind it") {
  Heartbeats heartbeats(kStart);
  heartbeats.on_bulk_output();
  heartbeats.on_message_end();
  EXPECT_FALSE(is_due(heartbeats, 60'000, 1));
  heartbeats.on_idle();
  EXPECT_FALSE(is_due(heartbeats, 1, 1));
  heartbeats.on_output(kStart);
  heartbeats.on_message_end();
  EXPECT(is_due(heartbeats, 1500, 2));
}

TEST_CASE("heartbeats: a response in pieces is a transfer once it is large or slow") {
  Heartbeats heartbeats(kStart);
  heartbeats.on_output(kStart);
  EXPECT_FALSE(is_due(heartbeats, 8192, 1, milliseconds(249)));
  SUBCASE("large") { EXPECT(is_due(heartbeats, 8192, 1, milliseconds(249))); }
  SUBCASE("slow") { EXPECT(is_due(heartbeats, 1024, 1, milliseconds(250))); }
  SUBCASE("cancelled") {
    heartbeats.on_idle();
    EXPECT(is_due(heartbeats, 1024, 0, milliseconds(249)));
  }
  SUBCASE("the next response is counted separately") {
    heartbeats.on_idle();
    EXPECT_FALSE(is_due(heartbeats, 8192, 1, milliseconds(249)));
  }
}

TEST_CASE("heartbeats: without any, a prompt response corrects a long round trip") {
  Heartbeats heartbeats(kStart);
  heartbeats.on_settings_acknowledged(kStart + milliseconds(300));
  for (const Duration took : {milliseconds(2), milliseconds(90)}) {
    heartbeats.on_first_request(kStart + seconds(1));
    heartbeats.on_last_response(kStart + seconds(1) + took);
    EXPECT(heartbeats.round_trip() == milliseconds(2));
  }
}

TEST_CASE("heartbeats: the queue behind an earlier transfer is forgotten") {
  Heartbeats heartbeats(kStart);
  exchange_one(heartbeats, kStart, milliseconds(5), true);
  exchange_one(heartbeats, kStart + seconds(1), seconds(1), false);
  EXPECT(heartbeats.is_path_queued(kStart + seconds(6)));
  EXPECT_FALSE(heartbeats.is_path_queued(kStart + seconds(7)));
}

TEST_CASE("heartbeats: a sample under load can only shorten the round trip") {
  Heartbeats heartbeats(kStart);
  heartbeats.on_settings_acknowledged(kStart + milliseconds(20));
  heartbeats.on_settings_acknowledged(kStart + seconds(1));
  EXPECT(heartbeats.round_trip() == milliseconds(20));
  exchange_one(heartbeats, kStart + seconds(1), milliseconds(80), false);
  EXPECT(heartbeats.round_trip() == milliseconds(20));
  exchange_one(heartbeats, kStart + seconds(2), milliseconds(5), false);
  EXPECT(heartbeats.round_trip() == milliseconds(5));
  exchange_one(heartbeats, kStart + seconds(3), seconds(9), true);
  EXPECT(heartbeats.round_trip() == seconds(1));
}

TEST_CASE("heartbeats: the timestamp may wrap around during a round trip") {
  Heartbeats heartbeats(kStart);
  exchange_one(heartbeats, MonoTime{} + microseconds(UINT32_MAX), milliseconds(3), true);
  EXPECT(heartbeats.round_trip() == milliseconds(3));
}

TEST_CASE("heartbeats: unanswered ones show a slow path, then a queue, then a backlog") {
  Heartbeats heartbeats(kStart);
  exchange_one(heartbeats, kStart, milliseconds(5), true);
  const MonoTime sent = kStart + seconds(1);
  const PingPayload first = heartbeats.start(sent, seconds(1), true);
  EXPECT_FALSE(heartbeats.is_path_slow(sent + milliseconds(10)));
  EXPECT(heartbeats.is_path_slow(sent + milliseconds(11)));
  (void)heartbeats.start(sent + milliseconds(50), seconds(1), true);
  EXPECT_FALSE(heartbeats.is_path_queued(sent + milliseconds(110)));
  EXPECT(heartbeats.is_path_queued(sent + milliseconds(111)));
  EXPECT_FALSE(heartbeats.is_backlogged());
  (void)heartbeats.start(sent + seconds(2), seconds(1), true);
  EXPECT(heartbeats.is_backlogged());
  heartbeats.on_acknowledged(first, sent + seconds(2));
  EXPECT_FALSE(heartbeats.is_backlogged());
}

TEST_CASE("heartbeats: an unsolicited acknowledgment is ignored") {
  Heartbeats heartbeats(kStart);
  heartbeats.on_acknowledged({1, 1}, kStart);
  EXPECT(heartbeats.round_trip() == Duration{});
  EXPECT_FALSE(heartbeats.is_backlogged());
}

}  // namespace mesh::net::heartbeats_test
