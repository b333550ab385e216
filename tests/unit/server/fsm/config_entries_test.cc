// Configuration entries in the state machine.
#include "server/fsm/apply.h"
#include "server/rpc/validate.h"
#include "tests/test.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::config_entries_test {

using model::ConfigKind;

Code code_of(const model::CommandResult& result) { return static_cast<Code>(result.code); }

model::ConfigPutCommand resolver(std::vector<std::string> subsets) {
  model::ConfigPutCommand body;
  body.entry.kind = ConfigKind::ServiceResolver;
  body.entry.name = "web";
  for (const std::string& subset : subsets) body.entry.subsets[subset];
  return body;
}

model::ConfigPutCommand splitter(std::string subset) {
  model::ConfigPutCommand body;
  body.entry.kind = ConfigKind::ServiceSplitter;
  body.entry.name = "web";
  model::ServiceSplit& split = body.entry.splits.emplace_back();
  split.weight = 100;
  split.service_subset = std::move(subset);
  return body;
}

model::ConfigDeleteCommand deletion(ConfigKind kind, std::string name = "WEB") {
  model::ConfigDeleteCommand body;
  body.kind = kind;
  body.name = std::move(name);
  return body;
}

TEST_CASE("an entry is written with its indexes and who wrote it, and the same again changes nothing") {
  Applier a;
  model::ConfigPutCommand body = resolver({"v1"});
  body.entry.updated_by = "ann";
  const model::CommandResult made = a.run(body);
  EXPECT(made.applied);
  EXPECT_EQ(made.id, "service-resolver/web");
  body.entry.updated_by = "bob";
  EXPECT(a.run(body).applied);
  const model::ConfigEntry* entry = a.catalog().config_entry(ConfigKind::ServiceResolver, "Web");
  REQUIRE(entry != nullptr);
  EXPECT_EQ(entry->updated_by, "ann");
  EXPECT_EQ(entry->modify_index, 1);
  EXPECT_EQ(a.catalog().config_index(), 1);
  body.entry.subsets["v2"];
  a.run(body);
  entry = a.catalog().config_entry(ConfigKind::ServiceResolver, "web");
  EXPECT_EQ(entry->updated_by, "bob");
  EXPECT_EQ(entry->create_index, 1);
  EXPECT_EQ(entry->modify_index, 3);
}

TEST_CASE("an entry is written and deleted by compare-and-set, which does not mind what is done already") {
  Applier a;
  model::ConfigPutCommand body = resolver({"v1"});
  body.cas = true;
  body.index = 7;
  EXPECT_FALSE(a.run(body).applied);
  body.index = 0;
  EXPECT(a.run(body).applied);  // at 2
  EXPECT(a.run(body).applied);
  body.entry.subsets["v2"];
  EXPECT_FALSE(a.run(body).applied);
  body.index = 2;
  EXPECT(a.run(body).applied);  // at 5
  model::ConfigDeleteCommand gone = deletion(ConfigKind::ServiceResolver);
  gone.cas = true;
  gone.index = 2;
  EXPECT_FALSE(a.run(gone).applied);
  EXPECT_EQ(a.catalog().config_entries().size(), 1);
  gone.index = 5;
  EXPECT(a.run(gone).applied);
  EXPECT(a.catalog().config_entries().empty());
  EXPECT(a.run(gone).applied);
}

TEST_CASE("what would lead nowhere is refused and changes nothing, and so is the end of what is needed") {
  Applier a;
  EXPECT(code_of(a.run(splitter("v1"))) == Code::Invalid);
  a.run(resolver({"v1", "v2"}));
  EXPECT_EQ(a.run(splitter("v1")).code, 0);
  const std::uint64_t hash = a.catalog().hash();
  const model::CommandResult refused = a.run(deletion(ConfigKind::ServiceResolver));
  EXPECT(code_of(refused) == Code::Conflict);
  EXPECT_EQ(refused.message, "service-resolver/WEB is still needed: the splitter of web: web has no subsets, so no v1");
  EXPECT(code_of(a.run(resolver({"v2"}))) == Code::Invalid);
  EXPECT_EQ(a.catalog().hash(), hash);
  EXPECT_EQ(a.run(resolver({"v1"})).code, 0);
  EXPECT_EQ(a.run(deletion(ConfigKind::ServiceSplitter)).code, 0);
  EXPECT_EQ(a.run(deletion(ConfigKind::ServiceResolver)).code, 0);
}

TEST_CASE("there is a limit of entries, and one of them may still be changed") {
  Applier a;
  model::ConfigPutCommand body;
  body.entry.kind = ConfigKind::ServiceDefaults;
  // Every write checks all entries, so all but the last are loaded as from a snapshot.
  a.machine.begin_load();
  for (std::size_t i = 1; i < model::kConfigEntriesMax; ++i) {
    body.entry.name = fmt::format("s{}", i);
    const Bytes key = model::config_key(body.entry.kind, body.entry.name);
    REQUIRE(a.machine.load({model::kTableConfig.value(), key, encode(body.entry)}).ok());
  }
  REQUIRE(a.machine.end_load(raft::Index(++a.index)).ok());
  body.entry.name = "last";
  EXPECT_EQ(a.run(body).code, 0);
  EXPECT_EQ(a.catalog().config_entries().size(), model::kConfigEntriesMax);
  body.entry.protocol = model::Protocol::Http;
  EXPECT_EQ(a.run(body).code, 0);
  body.entry.name = "one-more";
  EXPECT(code_of(a.run(body)) == Code::Overloaded);
}

TEST_CASE("all that is wrong with an entry is told at once") {
  model::ConfigPutCommand body = splitter("no subset");
  body.entry.name = "";
  body.entry.splits[0].weight = 50;
  const Status refused = validate(model::make_command(body));
  REQUIRE(!refused.ok());
  for (const char* part : {"Name", "Splits[0].ServiceSubset", "not 100"}) {
    CAPTURE(part);
    EXPECT(refused.error().message.find(part) != std::string::npos);
  }
  EXPECT(validate(model::make_command(splitter("v1"))).ok());
  EXPECT(validate(model::make_command(deletion(ConfigKind::ServiceSplitter))).ok());
  EXPECT_FALSE(validate(model::make_command(deletion(ConfigKind::None))).ok());
}

TEST_CASE("a service keeps its mesh address without an instance while its requests may go elsewhere") {
  Applier a;
  a.run(registration("host-a", "web"));
  a.run(resolver({}));
  model::DeregisterCommand gone;
  gone.node = "host-a";
  gone.service_id = "web";
  a.run(gone);
  REQUIRE(a.catalog().mesh_name("web") != nullptr);
  a.run(deletion(ConfigKind::ServiceResolver));
  EXPECT(a.catalog().mesh_name("web") == nullptr);
  a.run(resolver({}));
  EXPECT(a.catalog().mesh_name("web") != nullptr);
}

}  // namespace mesh::server::config_entries_test
