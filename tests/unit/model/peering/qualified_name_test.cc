#include "model/peering/qualified_name.h"

#include <type_traits>

#include "tests/test.h"

namespace mesh::model::qualified_name_test {

static_assert(!std::is_constructible_v<CallerName, std::string>);
static_assert(!std::is_convertible_v<std::string, ServiceName>);
static_assert(!std::is_convertible_v<ServiceName, CallerName>);
static_assert(!std::is_convertible_v<CallerName, ServiceName>);
static_assert(!std::is_convertible_v<CallerName, std::string>);
static_assert(!std::is_convertible_v<CallerName, std::string_view>);
static_assert(!std::is_convertible_v<ServiceName, std::string_view>);

TEST_CASE("a qualified name keeps its text and splits like a service key") {
  for (const char* text : {"", "web", "peer", "node/a", "peer/west/web", "peer/west/node/1", "peer/west/",
                           "peer/west", "peer//web"}) {
    const ServiceName name = ServiceName::parse(text);
    EXPECT_EQ(fmt::format("{}", name), text);
    EXPECT_EQ(name.is_remote(), is_peer_key(text));
    EXPECT_EQ(std::string(name.peer()), ServiceKey::parse(text).peer);
    EXPECT_EQ(std::string(name.name()), ServiceKey::parse(text).name);
  }
}

TEST_CASE("a peer's node is not a local node") {
  EXPECT_EQ(CallerName::of_node("a").text(), "node/a");
  EXPECT_EQ(CallerName::of_node("a", "west").text(), "peer/west/node/a");
  EXPECT(CallerName::of_node("a").is_local_node());
  EXPECT_FALSE(CallerName::of_node("a", "west").is_local_node());
  EXPECT_FALSE(CallerName::of_service("node").is_local_node());
}

TEST_CASE("all callers of a peer share one budget") {
  EXPECT_EQ(CallerName::of_service("web").budget_name(), "web");
  EXPECT_EQ(CallerName::of_service("web", "west").budget_name(), "peer/west/*");
  EXPECT_EQ(CallerName::of_node("a", "west").budget_name(), "peer/west/*");
}

}  // namespace mesh::model::qualified_name_test
