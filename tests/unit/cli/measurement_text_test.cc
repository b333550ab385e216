#include "cli/problems/measurement_text.h"

#include "tests/test.h"

namespace mesh::cli::measurement_text_test {

TEST_CASE("a cell tells a small or zero measurement from a missing one") {
  EXPECT_EQ(measured_time_cell(std::nullopt), "n/a");
  EXPECT_EQ(measured_time_cell(0.000004), "<0.01ms");
  EXPECT_EQ(measured_time_cell(0.00004), "0.04ms");
  EXPECT_EQ(measured_time_cell(1.3), "1300.0ms");
  EXPECT_EQ(measured_share_cell(std::nullopt), "n/a");
  EXPECT_EQ(measured_share_cell(0), "0.0%");
  EXPECT_EQ(measured_share_cell(0.0001), "<0.1%");
}

TEST_CASE("a path has each hop's figures before and now, and says what was not measured") {
  model::Problem problem{.service = "db", .node = "host-c", .resource = "cpu-quota"};
  problem.path = {{"client\x1b", "web", {}, {}},
                  {"web", "orders", {.errors = 0, .rate = 3}, {.time = 1.34, .errors = 0.125, .rate = 2}},
                  {"orders",
                   "db",
                   {.time = 0.004, .errors = 0, .error_replies = 0, .round_trip = 0.0002, .rate = 40},
                   {.time = 0.9999, .errors = 0, .error_replies = 1, .rate = 4}}};
  const std::vector<std::string> lines = problem_path_lines(problem);
  REQUIRE_EQ(lines.size(), 3u);
  EXPECT_EQ(lines[0], "client? -> web: time not measured");
  EXPECT_EQ(lines[1], "web -> orders:  time 1.3 s (not measured before), errors 12.5% (was 0%)");
  EXPECT_EQ(lines[2],
            "orders -> db:   time 1.0 s (was 4 ms), error replies 100% (was 0%), round trip not measured "
            "(was 0.2 ms), rate 4.0/s (was 40/s)");
  EXPECT_EQ(problem_place_text(problem), "db on node host-c (resource: cpu-quota)");
  problem.rule = model::ProblemRule(std::string_view("host"));
  EXPECT_EQ(problem_place_text(problem), "node host-c (resource: cpu-quota)");
  EXPECT_EQ(problem_place_text({.service = "db"}), "");
}

}  // namespace mesh::cli::measurement_text_test
