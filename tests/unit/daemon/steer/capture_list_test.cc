#include "daemon/steer/capture_list.h"

#include "tests/test.h"

namespace mesh::steer::capture_list_test {

TEST_CASE("a list of captures comes back as it was written, comments and spaces aside") {
  const auto list = CaptureList::parse("# ours\n\n legacy.service \r\n/system.slice/old/\nuser:shop\nexcept 10.9.0.0/16\nexcept fd00::1");
  REQUIRE(list.ok());
  REQUIRE(list->targets.size() == 3u);
  EXPECT_EQ(list->targets[1].to_string(), "/system.slice/old");
  EXPECT_EQ(list->exceptions[1].to_string(), "fd00::1/128");
  const auto again = CaptureList::parse(list->to_text());
  REQUIRE(again.ok());
  EXPECT(again->targets == list->targets);
  EXPECT(again->exceptions == list->exceptions);
}

TEST_CASE("egress policies stand in the same list, with the networks that are free") {
  const auto list = CaptureList::parse("egress mesh legacy 10.9.0.0/16  fd00::1\negress count user:shop\n");
  REQUIRE(list.ok());
  EXPECT(list->targets.empty());
  EXPECT_FALSE(list->empty());
  REQUIRE(list->egress.size() == 2u);
  EXPECT(list->egress[0] == EgressPolicy{*CaptureTarget::parse("legacy.service"), Egress::Mesh, {*net::IpNetwork::parse("10.9.0.0/16"), *net::IpNetwork::parse("fd00::1")}});
  EXPECT(list->egress[1].egress == Egress::Count);
  const auto again = CaptureList::parse(list->to_text());
  REQUIRE(again.ok());
  EXPECT(again->egress == list->egress);
  for (const char* text : {"egress open legacy", "egress msh legacy", "egress mesh ", "egress mesh system.slice", "egress mesh a 10.0.0.0/33", "egress mesh a\negress count a.service"})
    EXPECT_FALSE(CaptureList::parse(text).ok());
}

TEST_CASE("a unit without its ending is a service; what can be no target is refused with what can") {
  EXPECT_EQ(CaptureTarget::parse("legacy")->to_string(), "legacy.service");
  EXPECT_EQ(CaptureTarget::parse("run-1.scope")->to_string(), "run-1.scope");
  for (const char* text : {"", "two words", "system.slice", "a/b", "user:", "/", "//", "/a/../b", "/.."}) EXPECT_FALSE(CaptureTarget::parse(text).ok());
  const auto list = CaptureList::parse("legacy\n\nsystem.slice\n");
  REQUIRE(!list.ok());
  EXPECT(list.error().message.find("line 3") != std::string::npos);
}

TEST_CASE("both spellings of a template are one target, and the stricter of their policies applies") {
  for (const char* text : {"worker@.service", "worker@*.service", "worker@", "worker@*"}) {
    EXPECT_EQ(CaptureTarget::parse(text)->to_string(), "worker@.service");
    EXPECT(CaptureTarget::parse(text)->is_template());
  }
  for (const char* text : {"worker@1", "@.service", "worker@.scope", "/worker@.service"}) EXPECT_FALSE(CaptureTarget::parse(text)->is_template());
  const auto list = CaptureList::parse("egress count worker@.service\negress mesh worker@*.service\n");
  REQUIRE(list.ok());
  REQUIRE(list->egress.size() == 1u);
  EXPECT(list->egress[0].egress == Egress::Mesh);
}

TEST_CASE("a list longer than its limits is refused") {
  std::string text;
  for (std::size_t n = 0; n <= kCapturesMax; ++n) text += fmt::format("unit{}\n", n);
  EXPECT_FALSE(CaptureList::parse(text).ok());
}

}  // namespace mesh::steer::capture_list_test
