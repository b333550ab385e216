#include <cerrno>

#include "base/text/message_decoder.h"
#include "model/acl/rights.h"
#include "model/rpc/protocol.h"
#include "model/telemetry/checks.h"
#include "model/telemetry/finding.h"
#include "tests/test.h"

namespace mesh::model::error_causes_test {

TEST_CASE("a released version reads the same cause from the message") {
  const auto has = [](const Error& failure, ErrorCause cause) {
    return failure.cause == cause && received_cause(std::nullopt, failure.code, failure.message) == cause;
  };
  EXPECT(has(acl_not_found(), ErrorCause::UnknownToken));
  EXPECT(has(node_removed("node a"), ErrorCause::NodeRemoved));
  EXPECT(has(server_left_behind(node_removed("node a")), ErrorCause::ServerLeftBehind));
  EXPECT(has(server_left_behind(error(Code::Denied, "node a is not a server")), ErrorCause::None));
}

TEST_CASE("a finding's text counts only if it names no cause") {
  EXPECT(has_cause({.what = "has no instances (NO_HEALTHY_INSTANCE)"}, ErrorCause::NoInstances));
  EXPECT_FALSE(has_cause({.what = "has no instances", .cause = "other"}, ErrorCause::NoInstances));
  EXPECT(has_cause(not_checked("dns", "a", io_error("open", EMFILE).reworded("x")),
                   ErrorCause::DescriptorLimit));
}

}  // namespace mesh::model::error_causes_test
