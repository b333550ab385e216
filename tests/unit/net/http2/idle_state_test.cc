#include "net/http2/idle_state.h"

#include "tests/test.h"

namespace mesh::net::idle_state_test {

using enum IdleState::Action;
constexpr MonoTime kStart = MonoTime{} + hours(1);

TEST_CASE("idle state: parking extends the idle timeout, and unparking restarts it") {
  const Http2Options options{.idle_time_max = minutes(1), .parking = std::make_shared<Http2Parking>()};
  Http2Parking& parking = *options.parking;
  IdleState idle(kStart - seconds(1));
  idle.on_idle(kStart);
  EXPECT(idle.expires_at({}) == kNever);
  EXPECT(idle.expires_at(options) == kStart + minutes(1));
  EXPECT_FALSE(idle.can_park(parking, kStart + seconds(4)));
  REQUIRE(idle.can_park(parking, kStart + seconds(5)));
  idle.park(parking, nullptr, kStart + seconds(5));
  EXPECT_FALSE(idle.can_park(parking, kStart + seconds(6)));
  EXPECT_EQ(parking.parked.size(), 1U);
  EXPECT(idle.expires_at(options) == kStart + minutes(50));
  idle.unpark(parking, kStart + minutes(2));
  EXPECT(parking.parked.empty());
  EXPECT(idle.deadline() == kNever);
  EXPECT(idle.expires_at(options) == kStart + minutes(3));
}

TEST_CASE("idle state: a connection is surplus only after its grace period and beyond the budget") {
  Http2Parking parking{.connections_max = 1};
  IdleState older(kStart - minutes(1));
  IdleState newer(kStart - minutes(1));
  older.park(parking, nullptr, kStart);
  newer.park(parking, nullptr, kStart + seconds(1));
  const MonoTime due = kStart + parking.grace;
  EXPECT(older.deadline() == due);
  EXPECT(older.on_timer(due - seconds(1)) == None);
  EXPECT(older.on_timer(due) == Trim);
  EXPECT(older.deadline() == kNever);
  EXPECT(older.is_surplus(parking, due));
  EXPECT_FALSE(newer.is_surplus(parking, due));
  older.unpark(parking, due);
  EXPECT_FALSE(newer.is_surplus(parking, due + hours(1)));
}

TEST_CASE("idle state: connections that became idle in one second are parked and trimmed together") {
  Http2Parking parking;
  IdleState idle(kStart + milliseconds(900));
  EXPECT(idle.parks_at(parking) == kStart + seconds(5));
  idle.park(parking, nullptr, kStart + seconds(5) + milliseconds(1));
  EXPECT(idle.deadline() == kStart + minutes(1));
  EXPECT(idle.is_surplus(parking, idle.deadline()));
}

TEST_CASE("idle state: a prompt response spares the ping, and waiting for it does not extend the timeout") {
  const Http2Parking parking;
  IdleState idle(kStart - minutes(1));
  idle.on_wake(parking, milliseconds(50), kStart);
  EXPECT_FALSE(idle.can_park(parking, kStart));
  EXPECT(idle.deadline() == kStart + milliseconds(100));
  SUBCASE("the response is prompt") {
    EXPECT(idle.on_input());
    EXPECT_FALSE(idle.take_wake_ping(kStart));
    EXPECT(idle.deadline() == kNever);
  }
  SUBCASE("it is slow") {
    EXPECT(idle.on_timer(kStart + milliseconds(100)) == SendPing);
    EXPECT(idle.take_wake_ping(kStart + milliseconds(100)));
    EXPECT_FALSE(idle.take_wake_ping(kStart + milliseconds(100)));
    EXPECT(idle.deadline() == kStart + milliseconds(600));
  }
  SUBCASE("this process was paused") {
    EXPECT(idle.on_timer(kStart + seconds(9)) == SendPing);
    EXPECT(idle.take_wake_ping(kStart + seconds(9)));
    EXPECT(idle.deadline() == kStart + seconds(9) + milliseconds(500));
  }
}

TEST_CASE("idle state: each wake-up gets one more read before it fails") {
  const Http2Parking parking;
  IdleState idle(kStart - minutes(1));
  idle.on_wake(parking, milliseconds(50), kStart);
  REQUIRE(idle.take_wake_ping(kStart));
  EXPECT(idle.deadline() == kStart + milliseconds(600));
  EXPECT(idle.on_timer(idle.deadline()) == None);
  EXPECT(idle.on_input());
  EXPECT_FALSE(idle.is_waking());
  EXPECT_FALSE(idle.on_input());

  idle.on_wake(parking, {}, kStart + minutes(1));
  REQUIRE(idle.take_wake_ping(kStart + minutes(1)));
  EXPECT(idle.on_timer(kStart + minutes(2)) == None);
  EXPECT(idle.deadline() == kStart + minutes(2) + milliseconds(10));
  EXPECT(idle.on_timer(idle.deadline()) == Close);
}

}  // namespace mesh::net::idle_state_test
