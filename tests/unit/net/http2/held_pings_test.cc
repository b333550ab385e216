#include "net/http2/held_pings.h"

#include "tests/test.h"

namespace mesh::net::held_pings_test {

using enum HeldPings::Action;
constexpr MonoTime kStart = MonoTime{} + hours(1);

TEST_CASE("held pings: the first ping of a round starts a probe, and later ones wait with it") {
  HeldPings held;
  EXPECT(held.hold({1}, true, kStart) == Probe);
  EXPECT(held.hold({2}, true, kStart + seconds(1)) == Wait);
  REQUIRE_EQ(held.pings().size(), 2U);
  EXPECT(held.pings()[1] == PingPayload{2});
  const std::uint64_t round = held.round();
  held.end_round();
  EXPECT(held.empty());
  EXPECT_NE(held.round(), round);
  EXPECT(held.hold({3}, true, kStart + seconds(1)) == Probe);
}

TEST_CASE("held pings: a ping does not wait without streams, after output, or behind 16 others") {
  HeldPings held;
  EXPECT(held.hold({}, false, kStart) == Acknowledge);
  held.end_round();
  held.on_output(kStart);
  EXPECT(held.hold({}, true, kStart + milliseconds(499)) == Acknowledge);
  held.end_round();
  for (int i = 1; i <= 16; ++i) EXPECT(held.hold({}, true, kStart + seconds(i)) != Acknowledge);
  EXPECT(held.hold({}, true, kStart + seconds(17)) == Acknowledge);
}

TEST_CASE("held pings: probes are limited to two per second") {
  HeldPings held;
  EXPECT(held.hold({}, true, kStart) == Probe);
  EXPECT_FALSE(held.try_probe(kStart + milliseconds(499)));
  EXPECT(held.try_probe(kStart + milliseconds(500)));
  EXPECT_FALSE(held.try_probe(kStart + milliseconds(999)));
}

}  // namespace mesh::net::held_pings_test
