#include "agent/proxy/telemetry/response_history.h"

#include "tests/test.h"

namespace mesh::proxy::response_history_test {

constexpr std::uint64_t kKey = 77;
constexpr MonoTime kStart{hours(1)};

void respond(ResponseHistory& history, int times, MonoTime now = kStart) {
  for (int i = 0; i < times; ++i) history.responded(kKey, now);
}

TEST_CASE("response history: an instance that stops responding stays silent until it responds again") {
  ResponseHistory history;
  respond(history, kResponsesInARow);
  for (int i = 0; i < 1000; ++i) history.left_unanswered(kKey);
  EXPECT(history.is_silent_since(kKey, kStart + seconds(1)));
  EXPECT_FALSE(history.is_silent_since(kKey + 1, kStart + seconds(1)));
  EXPECT_FALSE(history.is_silent_since(kKey + kResponseHistorySlots, kStart + seconds(1)));
  respond(history, kResponsesInARow, kStart + seconds(2));
  EXPECT_FALSE(history.is_silent_since(kKey, kStart + seconds(1)));
}

TEST_CASE("response history: no response is expected of a one-way or mixed protocol") {
  ResponseHistory history;
  for (int i = 0; i < 100; ++i) history.left_unanswered(kKey);
  EXPECT_FALSE(history.expects_response(kKey));
  for (int i = 0; i < 100; ++i) {
    respond(history, kResponsesInARow - 1);
    REQUIRE(!history.expects_response(kKey));
    history.left_unanswered(kKey);
  }
}

}  // namespace mesh::proxy::response_history_test
