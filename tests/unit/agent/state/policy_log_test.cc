#include "agent/state/policy_log.h"

#include <sys/stat.h>

#include "agent/state/catalog_cache.h"
#include "agent/state/reserved_file.h"
#include "base/clock.h"
#include "base/os/file.h"
#include "net/loop/work_queue.h"
#include "tests/unit/agent/state/catalog_rows.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::agent::policy_log_test {

using model::Catalog;
using model::IntentionAction;

// The next version, in which intention `id` has this action. `padding` makes the row larger.
Catalog with_rule(const Catalog& base, const std::string& id, IntentionAction action,
                  std::size_t padding = 0) {
  model::Intention rule;
  rule.id = id;
  rule.action = action;
  rule.description.assign(padding, 'x');
  return base.with_changes({base.index() + 1, {catalog_row(model::kTableIntentions, id, rule)}}).value();
}

std::optional<Catalog> replayed(const Catalog& cached, ByteView log) {
  const auto logged = parse_policy_log(memory_source(log));
  REQUIRE(logged.has_value());
  return replay_policy(cached, *logged);
}

bool has_policy_of(const std::optional<Catalog>& actual, const Catalog& expected) {
  return actual && logged_policy_hash(*actual) == logged_policy_hash(expected);
}

TEST_CASE("the policy log rebuilds the newest policy from any version that the cache may hold") {
  std::vector<Catalog> versions{catalog_of(3, 10)};
  PolicyLog log("c", 0);
  std::size_t saved = 0;
  for (std::size_t i = 1; i <= 30; ++i) {
    const auto action = i % 2 == 0 ? IntentionAction::Allow : IntentionAction::Deny;
    versions.push_back(with_rule(versions.back(), fmt::format("rule-{}", i % 3), action, 50'000));
    log.add(&versions[i - 1], versions[i], versions[i].index());
    if (i % 17 == 0) log.on_saved(saved = i - 2);
    EXPECT(log.bytes().size() <= kPolicyLogBytesMax);
    EXPECT(!log.has_gap());
    for (std::size_t cached = saved; cached <= i; ++cached)
      EXPECT(has_policy_of(replayed(versions[cached], log.bytes()), versions[i]));
  }
}

TEST_CASE("a policy change appends only its own row") {
  Catalog catalog = catalog_of(1000, 10);
  for (int i = 0; i < 500; ++i)
    catalog = with_rule(catalog, fmt::format("rule-{}", i), IntentionAction::Allow);
  PolicyLog log("c", 0);
  const Catalog first = with_rule(catalog, "first", IntentionAction::Deny);
  log.add(&catalog, first, first.index());
  const Bytes before(log.bytes());
  const Catalog second = with_rule(first, "second", IntentionAction::Deny);
  log.add(&first, second, second.index());
  EXPECT(log.bytes().starts_with(before));
  EXPECT(log.bytes().size() < 300);
}

TEST_CASE("a change that does not fit makes older catalogs unusable until the cache has it") {
  const Catalog before = catalog_of(1, 10);
  const Catalog large = with_rule(before, "large", IntentionAction::Deny, kPolicyLogBytesMax);
  const Catalog last = with_rule(large, "small", IntentionAction::Deny);
  PolicyLog log("c", 0);
  log.add(&before, large, large.index());
  log.add(&large, last, last.index());
  EXPECT(log.has_gap());
  EXPECT(!replayed(before, log.bytes()).has_value());
  EXPECT(has_policy_of(replayed(large, log.bytes()), last));
  log.on_saved(1);
  EXPECT(!log.has_gap());
}

TEST_CASE("the log has the name of a new node, without which a rule for that node would not match") {
  const Catalog before = catalog_of(10, 10);
  const Catalog after = catalog_of(11, 11);
  PolicyLog log("c", 0);
  log.add(&before, after, after.index());
  EXPECT(replayed(before, log.bytes()).value_or(Catalog()).node_by_name("host-1") != nullptr);
}

TEST_CASE("a cache that is newer than the policy log is used as it is") {
  const Catalog before = catalog_of(1, 10);
  const Catalog denied = with_rule(before, "rule", IntentionAction::Deny);
  const Catalog allowed = with_rule(denied, "rule", IntentionAction::Allow);
  PolicyLog log("c", 0);
  log.add(&before, denied, denied.index());
  EXPECT(has_policy_of(replayed(allowed, log.bytes()), allowed));
}

TEST_CASE("an interrupted write of a new generation leaves the previous one in the policy file") {
  const TempDir folder = TempDir::make().value();
  const Catalog catalog = catalog_of(1, 10);
  PolicyLog log("c", 0);
  ReservedFile file(folder.path(), "policy", ReservedFile::Kind::Durable);
  for (const std::uint64_t index : {11U, 12U, 13U}) {
    log.add(nullptr, catalog, index);
    const ByteView bytes = index == 13 ? log.bytes().substr(0, 24) : log.bytes();
    REQUIRE(file.write(log.generation(), bytes).ok());
  }
  std::vector<std::uint64_t> indexes;
  ReservedFile(folder.path(), "policy", ReservedFile::Kind::Durable).load([&indexes](RecordSource slot) {
    const auto logged = parse_policy_log(std::move(slot));
    if (logged) indexes.push_back(logged->index);
    return logged.has_value();
  });
  EXPECT(indexes == std::vector<std::uint64_t>{12});
  struct stat status{};
  REQUIRE(stat(file.path().c_str(), &status) == 0);
  EXPECT(static_cast<std::size_t>(status.st_blocks) * 512 >= 2 * kPolicyLogBytesMax);
}

// An agent whose cache holds `allowed` and is not saved again.
struct RestartRig {
  TempDir folder = TempDir::make().value();
  net::Loop loop{"test"};
  std::unique_ptr<net::WorkQueue> disk;
  std::unique_ptr<CatalogCache> cache;
  Catalog allowed = with_rule(catalog_of(1, 10), "rule", IntentionAction::Allow);
  Catalog denied = with_rule(allowed, "rule", IntentionAction::Deny);

  RestartRig() {
    EXPECT(!restart().has_value());
    cache->changed(allowed, wall_now());
    REQUIRE(net::wait_for(loop, [&] { return cache->counts().writes_total == 1; }));
  }

  void crash() {
    cache.reset();
    disk.reset();
  }

  std::optional<Catalog> restart(CatalogPredecessor predecessor = {}) {
    crash();
    disk = std::make_unique<net::WorkQueue>(loop.ref(), net::WorkerPool::blocking());
    cache = std::make_unique<CatalogCache>(loop, *disk,
                                           CatalogCache::Options{.data_dir = folder.file("data"),
                                                                 .cluster_id = "c",
                                                                 .interval = hours(1),
                                                                 .run_dir = folder.file("run"),
                                                                 .predecessor = std::move(predecessor)});
    const auto loaded = cache->load();
    return loaded ? std::optional(loaded->catalog) : std::nullopt;
  }

  void remove(std::string_view name) const { REQUIRE(remove_tree(folder.file(name)).ok()); }
};

TEST_CASE("a deny that the cache lacks survives repeated restarts through either copy of the log") {
  RestartRig rig;
  rig.cache->changed(rig.denied, wall_now());
  rig.crash();
  SUBCASE("after a reboot") { rig.remove("run"); }
  SUBCASE("before the disk was written") { rig.remove("data/cache/policy"); }
  for (int i = 0; i < 3; ++i) {
    EXPECT(has_policy_of(rig.restart(), rig.denied));
    EXPECT_EQ(rig.cache->index_floor(), rig.denied.index());
  }
}

TEST_CASE("if the log cannot be written to disk, the cache is not used after a reboot") {
  RestartRig rig;
  rig.crash();
  rig.remove("data/cache/policy");
  REQUIRE(make_dirs(rig.folder.file("data/cache/policy")).ok());
  EXPECT(has_policy_of(rig.restart(), rig.allowed));
  rig.cache->changed(rig.denied, wall_now());
  EXPECT(has_policy_of(rig.restart(), rig.denied));
  rig.crash();
  rig.remove("run");
  EXPECT(!rig.restart().has_value());
}

TEST_CASE("without the enforced policy an agent has no catalog, unless its predecessor supplies one") {
  RestartRig rig;
  const Catalog large = with_rule(rig.denied, "large", IntentionAction::Deny, kPolicyLogBytesMax);
  rig.cache->changed(large, wall_now());
  EXPECT(!rig.restart().has_value());
  EXPECT_EQ(rig.cache->index_floor(), large.index());
  const auto rows = [&]() -> Result<std::vector<model::RowChange>> { return large.changes_since(Catalog()); };
  EXPECT(has_policy_of(rig.restart({rows, true}), large));
}

TEST_CASE("the policy of a predecessor that keeps no log is taken over and logged") {
  RestartRig rig;
  const auto rows = [&]() -> Result<std::vector<model::RowChange>> {
    return rig.denied.changes_since(Catalog());
  };
  EXPECT(has_policy_of(rig.restart({rows, false}), rig.denied));
  EXPECT(has_policy_of(rig.restart(), rig.denied));
}

TEST_CASE("deleting the cache directory discards the log in the run directory too") {
  RestartRig rig;
  rig.crash();
  rig.remove("data/cache");
  EXPECT(!rig.restart().has_value());
  EXPECT_EQ(rig.cache->index_floor(), 0);
}

}  // namespace mesh::agent::policy_log_test
