#include "net/http2/keepalive.h"

#include "tests/test.h"

namespace mesh::net::keepalive_test {

using enum Keepalive::Action;
constexpr MonoTime kStart = MonoTime{} + hours(1);

Http2Options with_request_limit() {
  return {.request_silence_max = milliseconds(100), .silence_timeout = seconds(30)};
}

TEST_CASE("keepalive: a quiet peer is pinged, reported once, and closed at the silence timeout") {
  const Http2Options options{.silence_timeout = seconds(30)};
  Keepalive keepalive(kStart);
  EXPECT(keepalive.on_timer(options, {}, kStart + milliseconds(1999)) == None);
  EXPECT(keepalive.on_timer(options, {}, kStart + seconds(2)) == SendPing);
  EXPECT(keepalive.deadline(options, {}) == kStart + seconds(5));
  EXPECT(keepalive.on_timer(options, {}, kStart + seconds(5)) == ReportSilence);
  EXPECT(keepalive.is_silent());
  EXPECT(keepalive.on_timer(options, {}, kStart + seconds(29)) == None);
  EXPECT(keepalive.on_timer(options, {}, kStart + seconds(30)) == Close);
}

TEST_CASE("keepalive: without a silence timeout, a missed ping closes the connection") {
  Keepalive keepalive(kStart);
  EXPECT(keepalive.on_timer({}, {}, kStart + seconds(2)) == SendPing);
  EXPECT(keepalive.on_timer({}, {}, kStart + seconds(5)) == Close);
}

TEST_CASE("keepalive: input counts as the response to a ping, but a restarted interval does not") {
  Keepalive keepalive(kStart);
  EXPECT(keepalive.on_timer({}, {}, kStart + seconds(2)) == SendPing);
  keepalive.restart_interval(kStart + seconds(3));
  EXPECT(keepalive.awaits_ping());
  EXPECT(keepalive.last_received() == kStart + seconds(3));
  EXPECT(keepalive.on_input(kStart + seconds(4)));
  EXPECT_FALSE(keepalive.on_input(kStart + seconds(4)));
  EXPECT(keepalive.deadline({}, {}) == kStart + seconds(6));
}

TEST_CASE("keepalive: an unanswered request shortens both waits, even before the first ping is due") {
  const Http2Options options = with_request_limit();
  const MonoTime first_ping = kStart + seconds(5);
  Keepalive keepalive(kStart);
  EXPECT(keepalive.deadline(options, first_ping) == first_ping);
  EXPECT_FALSE(keepalive.times_next_request({}));
  REQUIRE(keepalive.times_next_request(options));
  keepalive.on_request(kStart);
  EXPECT_FALSE(keepalive.times_next_request(options));
  EXPECT(keepalive.on_timer(options, first_ping, kStart + milliseconds(100)) == SendPing);
  EXPECT(keepalive.on_timer(options, first_ping, kStart + milliseconds(199)) == None);
  EXPECT(keepalive.on_timer(options, first_ping, kStart + milliseconds(200)) == ReportSilence);
  EXPECT_FALSE(keepalive.times_next_request(options));
  EXPECT(keepalive.end_silence());
  EXPECT_FALSE(keepalive.end_silence());
  EXPECT(keepalive.times_next_request(options));
}

TEST_CASE("keepalive: a pause of this process is not blamed on the peer") {
  const Http2Options options = with_request_limit();
  Keepalive keepalive(kStart);
  keepalive.on_request(kStart);
  EXPECT(keepalive.on_timer(options, {}, kStart + seconds(1)) == SendPing);
  EXPECT(keepalive.deadline(options, {}) == kStart + seconds(4));
  EXPECT(keepalive.on_timer(options, {}, kStart + minutes(1)) == None);
  EXPECT(keepalive.on_timer(options, {}, kStart + minutes(1) + kLateTimer) == Close);
}

}  // namespace mesh::net::keepalive_test
