// Writing a destination's intentions in one command.
#include "model/rpc/intention_batch.h"

#include "model/plan/intention_requests.h"
#include "model/policy/intention_check.h"
#include "model/policy/service_intentions.h"
#include "server/rpc/rule_log.h"
#include "server/rpc/validate.h"
#include "server/rpc/write_budgets.h"
#include "tests/test.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::intention_batch_test {

using Batch = model::IntentionBatchCommand;
using Names = std::vector<std::string>;

model::IntentionUpsertCommand allow(const std::string& source, const std::string& destination = "db") {
  return {
      .intention = {.source = source, .destination = destination, .action = model::IntentionAction::Allow}};
}

model::IntentionDeleteCommand drop(const std::string& source, const std::string& destination = "db") {
  return {.source = source, .destination = destination};
}

Batch entry(const Names& sources, std::optional<std::uint64_t> cas = {}) {
  Batch batch{.destination = "db", .replace = true, .cas = cas, .by = "ann"};
  for (const std::string& source : sources) batch.writes.push_back(allow(source));
  return batch;
}

struct Cluster : Applier {
  explicit Cluster(std::uint32_t level = model::kCommandLevel) {
    model::InitCommand init = first_init();
    init.level = level;
    REQUIRE_EQ(run(init).code, 0);
  }

  void add_older_host() {
    const model::NodeId id("00000001-0000-4000-8000-000000000000");
    model::JoinTokenPutCommand put;
    put.token.id = "token";
    put.token.secret_hash = "hash";
    put.token.uses_left = 1;
    put.token.expires_at = WallTime(hours(24));
    REQUIRE_EQ(run(put).code, 0);
    model::AdmitCommand admit{
        .token_id = "token", .secret_hash = "hash", .command_level = model::kReleasedLevel};
    admit.member.node_id = id;
    admit.member.name = "old";
    admit.leaf = {.serial = "f1", .node_id = id, .not_after = WallTime(hours(24))};
    REQUIRE_EQ(run(admit).code, 0);
  }

  [[nodiscard]] Names sources() const {
    auto rules = catalog().intentions_to("db");
    std::ranges::sort(rules, [](const auto* a, const auto* b) { return is_listed_before(*a, *b); });
    Names names;
    for (const model::Intention* one : rules) names.push_back(one->source);
    return names;
  }
  [[nodiscard]] std::uint64_t version() const { return model::entry_index(catalog().intentions_to("db")); }
  [[nodiscard]] const model::Intention& rule(const std::string& source) const {
    return *catalog().intention_between(source, "db");
  }
  [[nodiscard]] std::set<std::string> recorded() const {
    std::set<std::string> lines;
    for (const RuleChange& change : rule_changes(state().history(), {}, index))
      lines.insert(change.what + " " + change.source);
    return lines;
  }
};

TEST_CASE("the last replacement wins as a whole, and the history has only what it changed") {
  Cluster cluster;
  cluster.run(allow("intern", "other"));
  EXPECT(cluster.run(entry({"web", "billing", "intern"})).applied);
  EXPECT_EQ(cluster.sources(), Names{"web", "billing", "intern"});
  const model::Intention billing = cluster.rule("billing");
  EXPECT_EQ(billing.updated_by, "ann");

  EXPECT(cluster.run(entry({"jobs", "billing"})).applied);
  EXPECT_EQ(cluster.sources(), Names{"jobs", "billing"});
  EXPECT(cluster.rule("billing") == billing);
  EXPECT_EQ(cluster.recorded(), std::set<std::string>{"allow jobs", "delete intern", "delete web"});

  EXPECT(cluster.run(entry({})).applied);
  EXPECT_EQ(cluster.catalog().intentions().size(), 1U);
}

TEST_CASE("cas compares the entry's index, and a write that changes nothing succeeds as in Consul") {
  Cluster cluster;
  EXPECT_FALSE(cluster.run(entry({"a"}, 1)).applied);
  EXPECT(cluster.run(entry({"a"}, 0)).applied);
  const std::uint64_t first = cluster.version();
  EXPECT_FALSE(cluster.run(entry({"b"}, 0)).applied);
  EXPECT_FALSE(cluster.run(entry({}, 0)).applied);
  EXPECT(cluster.run(entry({"a"}, 0)).applied);
  EXPECT_EQ(cluster.version(), first);
  EXPECT(cluster.run(entry({"b"}, first)).applied);
  EXPECT_FALSE(cluster.run(entry({"c"}, first)).applied);
  EXPECT_EQ(cluster.sources(), Names{"b"});
}

TEST_CASE("every way of removing a source raises the entry's index, so a cas cannot bring the source back") {
  for (const bool older_host : {false, true}) {
    for (const int way : {0, 1, 2, 3}) {
      CAPTURE(older_host);
      CAPTURE(way);
      Cluster cluster;
      if (older_host) cluster.add_older_host();
      cluster.run(entry({"billing", "intern"}));
      const std::uint64_t read = cluster.version();
      model::IntentionUpsertCommand moved = allow("intern", "other");
      moved.intention.id = cluster.rule("intern").id;
      const std::vector<model::Command> removals{
          model::make_command(entry({"billing"})), model::make_command(drop("intern")),
          model::make_command(Batch{.destination = "db", .deletions = {drop("intern")}}),
          model::make_command(moved)};
      EXPECT(cluster.run(removals[way]).applied);
      EXPECT_EQ(cluster.version(), cluster.index);
      EXPECT_EQ(cluster.recorded().size(), 1U);
      // An older agent must not meet an unknown field; otherwise the remaining rule keeps its own index.
      EXPECT_EQ(cluster.rule("billing").entry_index, older_host ? 0 : cluster.index);
      EXPECT_EQ(cluster.rule("billing").modify_index, older_host ? cluster.index : read);
      EXPECT_FALSE(cluster.run(entry({"billing", "intern", "web"}, read)).applied);

      const std::uint64_t raised = cluster.version();
      cluster.run(allow("billing"));
      EXPECT_EQ(cluster.version(), raised);
    }
  }
}

TEST_CASE("a series of conditional deletions succeeds, as older clients send it") {
  for (const bool older_host : {false, true}) {
    Cluster cluster;
    if (older_host) cluster.add_older_host();
    const std::uint64_t read = cluster.run(entry({"a", "b", "c"})).index;
    for (const char* source : {"c", "a", "b"})
      EXPECT(cluster.run(model::IntentionDeleteCommand{.source = source, .destination = "db", .cas = read})
                 .applied);
  }
}

TEST_CASE("below its level, a deletion leaves the other rules as they are") {
  Cluster cluster(model::kReleasedLevel);
  cluster.run(allow("a"));
  cluster.run(allow("b"));
  const model::Intention before = cluster.rule("a");
  EXPECT(cluster.run(drop("b")).applied);
  EXPECT(cluster.rule("a") == before);
  EXPECT_EQ(model::check_atomic(cluster.catalog(), entry({"a"})).error().cause, ErrorCause::NoAtomicWrite);
}

TEST_CASE("one rule's failed condition stops the whole batch") {
  Cluster cluster;
  const std::uint64_t read = cluster.run(entry({"a", "b"})).index;
  Batch batch{.destination = "db", .writes = {allow("c")}, .deletions = {drop("a"), drop("missing")}};
  batch.writes[0].cas = 0;
  batch.deletions[0].cas = read - 1;
  EXPECT_FALSE(cluster.run(batch).applied);
  EXPECT_EQ(cluster.sources(), Names{"a", "b"});
  batch.deletions[0].cas = read;
  EXPECT(cluster.run(batch).applied);
  EXPECT_EQ(cluster.sources(), Names{"b", "c"});
}

TEST_CASE("a replacement retains a protection, and changes nothing if it would delete it") {
  Cluster cluster;
  model::IntentionUpsertCommand wildcard{.intention = {.source = "*", .destination = "db"}};
  wildcard.intention.protection = model::Protection{.stage = model::ProtectionStage::Protected};
  cluster.run(wildcard);
  for (const Names& sources : {Names{"web"}, Names{}})
    EXPECT_EQ(outcome_of(status_of(cluster.run(entry(sources)))), Code::Conflict);
  EXPECT_EQ(cluster.sources(), Names{"*"});
  EXPECT(cluster.run(entry({"web", "*"})).applied);
  EXPECT(cluster.rule("*").protection.has_value());
}

TEST_CASE("a batch cannot reach another destination's rules") {
  model::IntentionUpsertCommand by_id = allow("a");
  by_id.intention.id = "1c0d0000-0000-4000-8000-000000000001";
  const std::vector<Batch> batches{
      {.destination = "db", .writes = {allow("a", "vault")}},
      {.destination = "db", .deletions = {drop("a", "vault")}},
      {.destination = "db", .writes = {by_id}},
      {.destination = "db", .deletions = {{.id = by_id.intention.id, .source = "a", .destination = "db"}}},
      {.destination = "db", .writes = {allow("a"), allow("A")}},
      {.replace = true}};
  for (const Batch& batch : batches)
    EXPECT_EQ(outcome_of(validate(model::make_command(batch))), Code::Invalid);
  EXPECT(validate(model::make_command(Batch{.destination = "db", .writes = {allow("a", "DB")}})).ok());
}

TEST_CASE("a batch is limited by what it writes and by what it displaces") {
  Cluster cluster;
  Names sources;
  while (sources.size() < model::kIntentionBatchRulesMax)
    sources.push_back(fmt::format("s{}", sources.size()));
  EXPECT(cluster.run(entry(sources)).applied);
  EXPECT(cluster.run(Batch{.destination = "db", .writes = {allow("more")}}).applied);
  EXPECT_EQ(outcome_of(status_of(cluster.run(entry({"a"})))), Code::Unsupported);
  Batch large{.destination = "db", .writes = {allow("large")}};
  large.writes[0].intention.description.assign(model::kIntentionBatchBytesMax, 'x');
  EXPECT_EQ(outcome_of(status_of(cluster.run(large))), Code::Unsupported);
}

TEST_CASE("each rule of a batch counts toward the cluster's regular expressions") {
  Cluster cluster;
  Batch batch = entry({"a", "b"});
  for (model::IntentionUpsertCommand& write : batch.writes)
    write.intention.permissions.push_back({.http = {.path_regex = "/v[0-9]+/.*"}});
  const RegexPrograms programs = regexes_of(&batch.writes[0].intention, model::check_rule);
  const auto growth = [&] {
    return regex_change(cluster.catalog(), model::make_command(batch), programs).value().growth;
  };
  EXPECT_EQ(growth(), 2 * total_cost(programs));
  cluster.run(batch);
  EXPECT_EQ(growth(), 0U);
}

TEST_CASE("destinations are written so that an exception outlasts the rule for every destination") {
  const auto order = [](const std::vector<model::IntentionUpsertCommand>& writes) {
    Names steps;
    for (const Batch& batch : model::batch_by_destination(writes, {drop("old")}))
      steps.push_back(
          fmt::format("{} +{} -{}", batch.destination, batch.writes.size(), batch.deletions.size()));
    return steps;
  };
  EXPECT_EQ(order({allow("a"), allow("a", "web"), allow("b", "DB")}), Names{"db +2 -1", "web +1 -0"});
  EXPECT_EQ(order({allow("a", "*"), allow("a")}), Names{"db +1 -0", "* +1 -0", "db +0 -1"});
}

TEST_CASE("a query that keeps its token does not overwrite a later change") {
  Cluster cluster;
  model::QueryPutCommand put{.query = {.name = "q", .selection = {.service = "db"}}};
  const model::CommandResult created = cluster.run(put);
  put.query.id = created.id;
  put.query.token_hash = "new";
  cluster.run(put);
  put.query.token_hash = "old";
  put.cas = created.index;
  EXPECT_FALSE(cluster.run(put).applied);
  EXPECT_EQ(cluster.catalog().queries().find(created.id)->token_hash, "new");
}

}  // namespace mesh::server::intention_batch_test
