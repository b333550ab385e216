#include "model/problems/problem_names.h"
#include "tests/unit/agent/http_api/api_fixture.h"

namespace mesh::agent::silences_test {

TEST_CASE("a token cannot silence a problem whose details are hidden from it") {
  ApiFixture api;
  api.open_like_dev();
  api.set_command_level(model::kSilenceLevel);
  api.problems.problems = {{.id = "secret", .rule = "hidden"}, {.id = "visible", .rule = "unknown"}};
  const auto silence = [&api](const std::string& id) {
    return api.put("/v1/mesh/silences?problem=" + id, R"({"For":"1h","Why":"known"})").status;
  };
  EXPECT_EQ(silence("secret"), 403);
  EXPECT_EQ(silence("unknown"), 404);
  EXPECT(api.commands.empty());
  EXPECT_EQ(silence("visible"), 200);
  EXPECT_EQ(api.commands.size(), 1U);
}

}  // namespace mesh::agent::silences_test
