#include "agent/http_api/mesh/ui_sessions.h"

#include "tests/test.h"

namespace mesh::agent::ui_sessions_test {

constexpr MonoTime kNow(hours(1));

TEST_CASE("sign-in codes and sessions expire") {
  UiSessions sessions;
  const auto code = [&sessions] { return sessions.create_code({false, "secret"}, "", kNow).value(); };
  EXPECT(!sessions.redeem(code(), kNow + kUiCodeLifetime).ok());
  ApiCaller caller{false, sessions.redeem(code(), kNow).value()};
  net::HttpHeaders headers;
  EXPECT(!sessions.resolve(caller, headers, {}, kNow + kUiSessionLifetime));
  EXPECT(sessions.resolve(caller, headers, {}, kNow + hours(1)));
  EXPECT_EQ(caller.token, "secret");
  EXPECT(!caller.trusted);
}

TEST_CASE("one token cannot use up the sign-in codes") {
  UiSessions sessions;
  for (std::size_t i = 0; i < kUiSessionsMax / 2; ++i)
    REQUIRE(sessions.create_code({false, "a"}, "", kNow).ok());
  EXPECT(!sessions.create_code({false, "a"}, "", kNow).ok());
  EXPECT(sessions.create_code({false, "b"}, "", kNow).ok());
  EXPECT(sessions.create_code({false, "a"}, "", kNow + kUiCodeLifetime).ok());
}

TEST_CASE("ui settings reject wildcards and script URLs") {
  EXPECT(model::ui_config_errors({true, {"mesh.example.com:8443"}, "https://grafana.test/"}).empty());
  EXPECT_EQ(model::ui_config_errors({true, {"*", "https://a.test"}, "javascript:void(0)"}).size(), 3);
}

}  // namespace mesh::agent::ui_sessions_test
