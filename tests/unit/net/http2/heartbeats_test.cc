#include "net/http2/heartbeats.h"

#include "tests/test.h"

namespace mesh::net::heartbeats_test {

constexpr MonoTime kStart = MonoTime{} + hours(1);

void exchange_one(Heartbeats& heartbeats, MonoTime now, Duration delay, bool unloaded) {
  heartbeats.on_acknowledged(heartbeats.start(now, seconds(1), unloaded), now + delay);
}

TEST_CASE("heartbeats: only a busy connection sends them, once per interval") {
  Heartbeats heartbeats(kStart);
  EXPECT_FALSE(heartbeats.is_due(1023, kStart));
  EXPECT(heartbeats.is_due(1024, kStart));
  heartbeats.on_bulk_output();
  EXPECT(heartbeats.is_due(1, kStart));
  const PingPayload ping = heartbeats.start(kStart, seconds(1), true);
  EXPECT(Heartbeats::is_heartbeat(ping));
  EXPECT_FALSE(Heartbeats::is_heartbeat({}));
  EXPECT_FALSE(heartbeats.is_due(1024, kStart + milliseconds(999)));
  EXPECT(heartbeats.is_due(1, kStart + seconds(1)));
  heartbeats.on_acknowledged(ping, kStart + seconds(1));
  EXPECT_FALSE(heartbeats.is_due(1, kStart + seconds(1)));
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
