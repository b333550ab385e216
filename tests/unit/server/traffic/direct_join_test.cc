#include "server/traffic/direct_join.h"

#include "tests/test.h"

namespace mesh::server::direct_join_test {

// Times are in seconds since the service's host began to count.
WallTime at(int second) { return WallTime(seconds(1'800'000'000 + second)); }

struct Seen {
  int first = 0;
  int last = 0;
  std::uint64_t count = 1;
  std::uint32_t open = 0;
  bool captured = false;
};

model::DirectFlow address_row(const Seen& seen) {
  return {.destination = "db",
          .address = "10.0.0.2",
          .node = "app1",
          .first_seen = at(seen.first),
          .last_seen = at(seen.last),
          .count = seen.count,
          .open = seen.open};
}

model::DirectFlow unit_row(const Seen& seen) {
  model::DirectFlow row = address_row(seen);
  row.source = "jobs";
  row.unit = "jobs.service";
  row.captured = seen.captured;
  return row;
}

std::string unexplained(const DirectJoin& join) {
  std::string text;
  for (const model::DirectFlow& row : join.rows)
    if (row.source.empty())
      text += fmt::format("{}..{} x{} open {}", (row.first_seen - at(0)) / seconds(1),
                          (row.last_seen - at(0)) / seconds(1), row.count, row.open);
  return text;
}

DirectJoinInput input_of(const Seen& address, const std::vector<Seen>& units, CallerHost host) {
  DirectJoinInput input{.rows = {address_row(address)}, .now = at(1000)};
  for (const Seen& unit : units) input.rows.push_back(unit_row(unit));
  input.hosts["app1"] = host;
  input.counted_since["db"] = at(0);
  return input;
}

TEST_CASE("an address row remains as far as its host's units do not account for it") {
  struct Case {
    const char* name;
    Seen address;
    std::vector<Seen> units;
    CallerHost host;
    const char* expected;
  };
  const CallerHost current{at(995)};
  const std::vector<Case> cases = {
      {"no unit", {5, 900, 7, 1}, {}, current, "5..900 x7 open 1"},
      {"the same connections", {5, 900, 7, 1}, {{8, 895, 7, 1}}, current, ""},
      {"two units together", {5, 900, 7}, {{5, 100, 3}, {800, 900, 4}}, current, ""},
      {"busy before its host watched", {0, 990, 900}, {{60, 990, 840}}, current, ""},
      {"its host watched much later", {0, 990, 900}, {{500, 990, 400}}, current, "0..500 x500 open 0"},
      {"one earlier connection", {10, 990, 41}, {{500, 990, 40}}, current, "10..10 x1 open 0"},
      {"shortly before, while all watched", {400, 990, 41}, {{460, 990, 40}}, current, "400..400 x1 open 0"},
      {"a later connection", {5, 700, 8}, {{5, 100, 7}}, current, "100..700 x1 open 0"},
      {"earlier and later", {5, 900, 9}, {{300, 400, 7}}, current, "5..900 x2 open 0"},
      {"another connection stays open", {5, 995, 8, 1}, {{5, 100, 7}}, current, "100..995 x1 open 1"},
      {"its host reports later", {5, 999, 99}, {{5, 940, 90}}, {at(945)}, ""},
      {"the unit was long idle", {5, 999, 99}, {{5, 300, 90}}, {at(945)}, "300..999 x9 open 0"},
      {"the unit is captured", {5, 999, 99}, {{5, 940, 90, 0, true}}, {at(945)}, "940..999 x9 open 0"},
      {"its host is silent", {5, 999, 99}, {{5, 940, 90}}, {}, "940..999 x9 open 0"},
      {"its host is silent, with no call since", {5, 940, 90}, {{5, 940, 90}}, {}, ""},
      {"more connections in between", {200, 800, 50}, {{200, 800, 20}}, current, "200..800 x30 open 0"},
      {"a few retransmissions", {200, 800, 22}, {{200, 800, 20}}, current, ""},
      {"its host misses short ones", {5, 990, 9, 1}, {{5, 990, 1, 1}}, {at(995), true}, "5..990 x8 open 0"},
      {"it misses none of these", {5, 990, 1, 1}, {{5, 990, 1, 1}}, {at(995), true}, ""},
  };
  for (const Case& one : cases) {
    CAPTURE(one.name);
    const DirectJoin join = join_direct_flows(input_of(one.address, one.units, one.host));
    EXPECT_EQ(unexplained(join), one.expected);
    EXPECT_EQ(join.rows.size(), one.units.size() + (*one.expected == '\0' ? 0U : 1U));
  }
}

TEST_CASE("the observation begins when a busy caller's host watched") {
  const DirectJoin join = join_direct_flows(input_of({0, 990, 900}, {{60, 990, 840}}, {at(995)}));
  EXPECT(join.watched_since.at("db") == at(60));
  EXPECT_EQ(join.rows.front().address, "");
}

TEST_CASE("units explain only their own host and destination") {
  DirectJoinInput input = input_of({5, 900, 7}, {{5, 900, 7}}, {at(995)});
  input.rows[0].node.clear();  // the host was removed
  EXPECT_EQ(unexplained(join_direct_flows(input)), "");
  input.rows[0].address = "10.0.9.2";
  EXPECT_EQ(unexplained(join_direct_flows(input)), "5..900 x7 open 0");
  input.rows[0].node = "APP1";  // a secondary address
  EXPECT_EQ(unexplained(join_direct_flows(input)), "");
  input.rows[1].destination = "cache";
  EXPECT_EQ(unexplained(join_direct_flows(input)), "5..900 x7 open 0");
}

}  // namespace mesh::server::direct_join_test
