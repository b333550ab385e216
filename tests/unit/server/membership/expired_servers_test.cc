#include "server/membership/expired_servers.h"

#include "tests/test.h"

namespace mesh::server {
namespace {

TEST_CASE("an expired certificate needs a majority of witnesses other than its holder") {
  using raft::ServerId;
  const ServerId a(1), b(2), c(3), d(4), e(5);
  EXPECT(has_enough_witnesses({{a, b}, {}}, b, {a}));
  EXPECT(has_enough_witnesses({{a, b, c}, {}}, b, {a, c}));
  EXPECT_FALSE(has_enough_witnesses({{a, b, c}, {}}, b, {a, b}));
  EXPECT(has_enough_witnesses({{a, b, c, d, e}, {}}, b, {a, c, d}));
  EXPECT_FALSE(has_enough_witnesses({{a, b, c, d, e}, {}}, b, {a, b, c}));

  // A non-voter can be accepted, but is not a witness.
  EXPECT(has_enough_witnesses({{a, b, c}, {d}}, d, {a, c}));
  EXPECT_FALSE(has_enough_witnesses({{a, b, c}, {d}}, b, {a, d}));
  EXPECT_FALSE(has_enough_witnesses({{a, b, c}, {}}, d, {a, b, c}));
}

}  // namespace
}  // namespace mesh::server
