#include "base/token_bucket.h"

#include "tests/test.h"

namespace mesh::token_bucket_test {

constexpr MonoTime kStart{hours(1)};
constexpr Duration kToken = TokenBucket::cost(1, 10);

int drain(TokenBucket& bucket, MonoTime now) {
  int count = 0;
  while (count < 100 && bucket.try_take(now, kToken)) ++count;
  return count;
}

TEST_CASE("a token bucket starts full and refills at its rate, up to its capacity") {
  TokenBucket bucket(5 * kToken);
  EXPECT_EQ(drain(bucket, MonoTime{}), 5);
  EXPECT_EQ(drain(bucket, kStart), 5);
  EXPECT(bucket.ready_at(kToken) == kStart + milliseconds(100));
  EXPECT_EQ(drain(bucket, kStart + milliseconds(299)), 2);
  EXPECT_EQ(drain(bucket, kStart + milliseconds(300)), 1);
  EXPECT_FALSE(bucket.is_full(kStart + milliseconds(799)));
  EXPECT(bucket.is_full(kStart + milliseconds(800)));
}

TEST_CASE("only a charge puts a token bucket into debt") {
  TokenBucket bucket(seconds(1));
  EXPECT_FALSE(bucket.try_take(kStart, seconds(3)));
  EXPECT(bucket.try_charge(kStart, seconds(3)));
  EXPECT_FALSE(bucket.try_charge(kStart, kToken));
  bucket.charge(kStart, seconds(1));
  EXPECT(bucket.used(kStart) == seconds(4));
  EXPECT(bucket.ready_at() == kStart + seconds(3));
  EXPECT(bucket.try_charge(kStart + seconds(3), kToken));
}

TEST_CASE("refunds neither overfill a token bucket nor overflow") {
  TokenBucket bucket(5 * kToken);
  bucket.charge(kStart, 5 * kToken);
  bucket.refund(2 * kToken);
  EXPECT_EQ(drain(bucket, kStart), 2);
  bucket.refund(Duration::max());
  bucket.refund(Duration::max());
  EXPECT_EQ(drain(bucket, kStart), 5);
}

TEST_CASE("resizing a token bucket preserves the used fraction") {
  TokenBucket bucket;
  bucket.resize(kStart, 4 * kToken);
  bucket.charge(kStart, kToken);
  bucket.resize(kStart, 8 * kToken);
  EXPECT_EQ(drain(bucket, kStart), 6);
}

}  // namespace mesh::token_bucket_test
