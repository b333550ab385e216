#include "daemon/process/descriptors.h"

#include "agent/proxy/proxy.h"
#include "tests/test.h"

namespace mesh::daemon::descriptors_test {

TEST_CASE("connections never take the descriptors that the rest of the agent needs") {
  EXPECT_EQ(connections_within(262'144), proxy::kConnectionsMax);  // as our unit files have it
  for (const std::size_t limit : {std::size_t{256}, std::size_t{1'024}, std::size_t{20'000}, std::size_t{100'000}}) {
    CAPTURE(limit);
    const std::size_t left = limit - 2 * connections_within(limit);
    EXPECT_GE(left, std::min(kDescriptorsKept, limit / 4));
    EXPECT_LE(left, std::min(kDescriptorsKept, limit / 4) + 1);
  }
}

}  // namespace mesh::daemon::descriptors_test
