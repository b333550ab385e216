#include "net/http2/flood_limit.h"

#include "tests/test.h"

namespace mesh::net::flood_limit_test {

constexpr MonoTime kStart = MonoTime{} + hours(1);

int take_all(FloodLimit& limit) {
  int frames = 0;
  while (frames < 10'000 && limit.try_take()) ++frames;
  return frames;
}

TEST_CASE("flood limit: empty frames have a burst and a rate") {
  FloodLimit limit(kStart);
  EXPECT_EQ(take_all(limit), 4096);
  limit.advance(kStart + seconds(1));
  EXPECT_EQ(take_all(limit), 2000);
  limit.advance(kStart + hours(1));
  limit.on_headers_sent();
  EXPECT_EQ(take_all(limit), 4096);
}

TEST_CASE("flood limit: bytes and messages pay for empty frames, but tiny fragments do not") {
  FloodLimit limit(kStart);
  (void)take_all(limit);
  limit.on_data_received(4096);
  EXPECT_EQ(take_all(limit), 2);
  limit.on_headers_sent();
  EXPECT_EQ(take_all(limit), 3);
  limit.on_data_sent(2048, true);
  EXPECT_EQ(take_all(limit), 4);
  for (int i = 0; i < 1000; ++i) limit.on_data_sent(1, false);
  EXPECT_EQ(take_all(limit), 0);
}

TEST_CASE("flood limit: each open stream allows a few more unsent frames") {
  EXPECT_FALSE(FloodLimit::piles_up(4096, 0));
  EXPECT(FloodLimit::piles_up(4097, 0));
  EXPECT_FALSE(FloodLimit::piles_up(4136, 10));
  EXPECT(FloodLimit::piles_up(4137, 10));
}

}  // namespace mesh::net::flood_limit_test
