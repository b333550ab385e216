#include "net/http/keep_alive_policy.h"

#include "tests/unit/net/net_fixture.h"

namespace mesh::net::keep_alive_policy_test {

constexpr MonoTime at(int millis) { return MonoTime(hours(1) + milliseconds(millis)); }

void open_served(KeepAlivePolicy& policy, int connections) {
  for (int n = 0; n < connections; ++n) {
    (void)policy.on_dial();
    policy.on_first_response(at(0));
  }
}

// `open` connections remain.
KeepAlivePolicy with_capacity(int capacity, int open) {
  KeepAlivePolicy policy;
  open_served(policy, capacity);
  for (int n = open; n < capacity; ++n) policy.on_gone(true);
  return policy;
}

TEST_CASE("a Keep-Alive header gives a timeout only if it has a valid one") {
  EXPECT_EQ(parse_keep_alive_timeout("timeout=5"), seconds(5));
  EXPECT_EQ(parse_keep_alive_timeout("max=100 , Timeout = \"20\""), seconds(20));
  for (const char* value :
       {"", ",", "max=5", "timeout", "timeout=", "timeout=-1", "timeout=5s", "timeout=99999999999999"})
    EXPECT_EQ(parse_keep_alive_timeout(value), Duration{});
}

TEST_CASE("no connection is kept to a server that has served fewer than three together") {
  EXPECT_FALSE(with_capacity(1, 1).try_keep());
  EXPECT_FALSE(with_capacity(2, 1).try_keep());
  EXPECT(with_capacity(3, 1).try_keep());
}

TEST_CASE("connections that a server has not answered prove no capacity") {
  KeepAlivePolicy policy = with_capacity(1, 1);
  for (int n = 0; n < 5; ++n) EXPECT_EQ(policy.on_dial(), Duration{});
  EXPECT_EQ(policy.capacity(), 1U);
}

TEST_CASE("a close that is noticed late withdraws the capacity that it seemed to prove") {
  KeepAlivePolicy policy = with_capacity(3, 3);
  policy.on_gone(true);
  policy.on_lost(at(1000));
  EXPECT_EQ(policy.capacity(), 3U);
  policy.on_lost(at(5));
  EXPECT_EQ(policy.capacity(), 2U);
}

TEST_CASE("kept connections take at most half of the capacity, and never its last slot") {
  KeepAlivePolicy policy = with_capacity(6, 4);
  for (int n = 0; n < 3; ++n) EXPECT(policy.try_keep());
  EXPECT(policy.try_keep());
  EXPECT_EQ(policy.surplus(), 1U);
  policy.on_unkept();
  open_served(policy, 1);
  EXPECT_EQ(policy.surplus(), 0U);
  EXPECT_EQ(policy.on_dial(), kStallTimeWithinCapacity);
  EXPECT_EQ(policy.surplus(), 1U);
  EXPECT_EQ(policy.on_dial(), kStallTimeBeyondCapacity);
  EXPECT_EQ(policy.surplus(), 2U);
  EXPECT_FALSE(with_capacity(6, 6).try_keep());
}

TEST_CASE("a failed dial and an unexpected close end all kept connections") {
  KeepAlivePolicy policy = with_capacity(8, 2);
  EXPECT((policy.try_keep() && policy.try_keep()));
  SUBCASE("dial") { policy.forget_capacity(); }
  SUBCASE("close") {
    policy.on_survived(at(0), at(20'000));
    policy.on_idle_close(seconds(3), at(25'000));
  }
  EXPECT_EQ(policy.surplus(), 2U);
}

TEST_CASE("a close at the server's usual time leaves the capacity alone") {
  KeepAlivePolicy policy = with_capacity(8, 2);
  policy.on_announced(seconds(5));
  policy.on_idle_close(milliseconds(4999), at(5000));
  policy.on_idle_close(milliseconds(6000), at(20'000));
  EXPECT_EQ(policy.capacity(), 8U);
  EXPECT_FALSE(policy.needs_witness());
}

TEST_CASE("the close that first reveals a timeout leaves the capacity alone") {
  KeepAlivePolicy policy = with_capacity(8, 2);
  policy.on_survived(at(0), at(4000));
  policy.on_idle_close(seconds(5), at(5000));
  EXPECT_EQ(policy.capacity(), 8U);
  policy.on_idle_close(seconds(1), at(9000));
  EXPECT_EQ(policy.capacity(), 0U);
}

TEST_CASE("a short timeout shortens the idle time of every connection") {
  KeepAlivePolicy policy = with_capacity(1, 1);
  SUBCASE("announced") { policy.on_announced(seconds(1)); }
  SUBCASE("seen twice") {
    policy.on_idle_close(seconds(1), at(1000));
    EXPECT_EQ(policy.idle_time_max(), kKeptIdleTimeMax);
    policy.on_idle_close(seconds(1), at(3000));
  }
  EXPECT_EQ(policy.idle_time_max(), milliseconds(500));
}

TEST_CASE("a server inherits no capacity or timeout after a time without connections") {
  KeepAlivePolicy policy = with_capacity(8, 1);
  policy.on_survived(at(0), at(50'000));
  policy.on_gone(true);
  open_served(policy, 2);
  EXPECT_EQ(policy.safe_idle_time(), Duration{});
  EXPECT_FALSE(policy.try_keep());
}

TEST_CASE("the safe idle time is half of what is announced or was survived, within a limit") {
  KeepAlivePolicy policy;
  EXPECT_EQ(policy.safe_idle_time(), Duration{});
  EXPECT(policy.needs_witness());
  policy.on_survived(at(0), at(8000));
  EXPECT_EQ(policy.safe_idle_time(), seconds(4));
  policy.on_announced(seconds(6));
  EXPECT_EQ(policy.safe_idle_time(), seconds(3));
  policy.on_announced(hours(1));
  EXPECT_EQ(policy.safe_idle_time(), kKeptIdleTimeMax / 2);
  policy.on_announced({});
  EXPECT_EQ(policy.safe_idle_time(), Duration{});
}

TEST_CASE("an early close lowers the safe idle time, and only later survival raises it") {
  KeepAlivePolicy policy;
  policy.on_announced(seconds(60));
  policy.on_idle_close(seconds(2), at(30'000));
  EXPECT_EQ(policy.safe_idle_time(), Duration{});
  policy.on_announced(seconds(59));
  policy.on_survived(at(0), at(32'000));
  EXPECT_EQ(policy.safe_idle_time(), seconds(1));
  policy.on_survived(at(0), at(40'000));
  EXPECT_EQ(policy.safe_idle_time(), seconds(5));
}

TEST_CASE("a connection is checked on few whole seconds, and closed after a minute") {
  KeepAlivePolicy policy;
  const auto count_checks = [&policy](MonoTime idle_since) {
    int checks = 0;
    for (MonoTime now = idle_since + seconds(1); (now = policy.next_check(idle_since, now)) != kNever;) {
      EXPECT_EQ(now.time_since_epoch() % seconds(1), Duration{});
      REQUIRE(now <= idle_since + kKeptIdleTimeMax);
      policy.on_survived(idle_since, now);
      ++checks;
    }
    return checks;
  };
  EXPECT(count_checks(at(300)) < 20);
  EXPECT_FALSE(policy.needs_witness());
  EXPECT_EQ(count_checks(at(100'300)), 6);
}

}  // namespace mesh::net::keep_alive_policy_test
