// The queries of model/releases.h, and what the released levels consist of.
#include "model/releases.h"

#include <fmt/ranges.h>

#include <set>

#include "base/hash.h"
#include "base/version.h"
#include "model/rpc/command.h"
#include "server/state/levels.h"
#include "tests/test.h"

namespace mesh::server::releases_test {

TEST_CASE("a host lacks a feature only if it runs a release below the feature's level") {
  const auto supports = [](const char* agent_version, std::uint32_t feature) {
    model::Node node;
    node.version = agent_version;
    return host_supports(node, feature);
  };
  for (const char* older : {"0.1.0", "0.2.0", "0.3.0", "0.3.7", "0.3.0+local"})
    EXPECT_FALSE(supports(older, model::kUdpLevel));
  for (const char* other : {"0.4.0", "0.5.0", "0.30.0", "10.3.0", ""})
    EXPECT(supports(other, model::kUdpLevel));
  EXPECT(supports("0.3.0", model::kLongKeysLevel));
  EXPECT_FALSE(supports("0.4.0", 6));
}

TEST_CASE("a cluster has the features up to its level") {
  model::Cluster cluster;
  cluster.level = 4;
  EXPECT(cluster_supports(&cluster, model::kLongKeysLevel));
  EXPECT_FALSE(cluster_supports(&cluster, model::kSilenceLevel));
  EXPECT_FALSE(model::cluster_supports(nullptr, model::kHistoryLevel));
  EXPECT(cluster_supports(State(), model::kCommandLevel));
}

TEST_CASE("messages can name the releases before and after a feature") {
  EXPECT_EQ(model::last_release_without(model::kUdpLevel), "0.3.0");
  EXPECT_EQ(model::first_release_with(model::kUdpLevel), "0.4.0");
  EXPECT_EQ(model::last_release_without(model::kHistoryLevel), "");
  EXPECT_EQ(model::first_release_with(model::kReleasedLevel + 1), version());
}

using Lines = std::set<std::string>;

std::string fingerprint(const Lines& lines) {
  return fmt::format("{} rows, {:016x}", lines.size(), xxh3_64(fmt::to_string(fmt::join(lines, "\n"))));
}

// Fields and enum values of the next level whose rows cannot state it, such as "CommandKind.130". List one
// only after level_of() handles it, or if the state machine ignores it in commands.
Lines unreleased_rows() {
  return {"Command.130",     "CommandKind.130", "Intention.16",       "Command.140",
          "CommandKind.140", "Intention.17",    "QueryPutCommand.38", "ServiceInstance.30",
          "Command.150",     "CommandKind.150", "Command.151",        "CommandKind.151",
          "Command.152",     "CommandKind.152", "AclPutCommand.39",   "ProcessMatch.5"};
}

void describe_released(const MessageTable& table, Lines& lines) {
  const auto add = [&lines](const std::string& id, std::string_view details) {
    return !unreleased_rows().contains(id) && lines.insert(fmt::format("{} {}", id, details)).second;
  };
  for (const FieldRow& row : table.rows) {
    CAPTURE(row.json);
    EXPECT(row.feature->level <= model::kCommandLevel);  // otherwise, add a row to model/releases.h
    const Feature* feature = row.feature;
    while (feature != nullptr && feature->level > model::kReleasedLevel) feature = feature->fallback;
    if (feature == nullptr) continue;
    std::string_view type = row.element->proto;
    if (row.kind == FieldKind::Message) type = row.element->message().name;
    if (row.kind == FieldKind::Enum) type = row.element->enumeration().name;
    if (!add(fmt::format("{}.{}", table.name, row.number),
             fmt::format("{} {} {} {} {}", row.json, type, static_cast<int>(row.shape), feature->level,
                         static_cast<int>(feature->older_agents))))
      continue;
    if (row.kind == FieldKind::Message) describe_released(row.element->message(), lines);
    if (row.kind != FieldKind::Enum) continue;
    for (const EnumRow& value : row.element->enumeration().rows)
      add(fmt::format("{}.{}", type, value.value), value.text);
  }
}

// Both fingerprints change only when a release is added to the table.
TEST_CASE("the fields and enum values of released commands are frozen") {
  Lines lines;
  describe_released(model::Command::table(), lines);
  describe_released(model::CommandResult::table(), lines);
  EXPECT_EQ(fingerprint(lines), "1367 rows, 202579c580704441");
  EXPECT((unreleased_rows().empty() || model::kCommandLevel > model::kReleasedLevel));
}

TEST_CASE("the features of released levels are frozen") {
  Lines lines;
  const auto add = [&lines](std::string_view name, std::uint32_t level) {
    if (level <= model::kReleasedLevel) lines.insert(fmt::format("{} {}", name, level));
  };
#define MESH_ADD_FEATURE(name, level, summary) add(#name, level);
  MESH_FEATURES(MESH_ADD_FEATURE)
#undef MESH_ADD_FEATURE
  EXPECT_EQ(fingerprint(lines), "50 rows, b4aa6c6dff4e8ac8");
}

}  // namespace mesh::server::releases_test
