#include "model/routing/chain_checker.h"

#include "model/peering/exports.h"
#include "tests/test.h"
#include "tests/unit/model/random_config.h"

namespace mesh::model::chain_checker_test {

std::string verdict(const Status& status) { return status.ok() ? "valid" : status.error().message; }

void put_entry(Catalog& catalog, const ConfigEntry& entry) {
  REQUIRE(
      catalog.change({config_table(entry.kind), config_key(entry.kind, entry.name), encode(entry)}, 1).ok());
}

// Returns the number of services whose chain leads to a peer.
std::size_t require_peers_listed(const ChainChecker& checker, const Catalog& catalog) {
  if (default_failover_group(catalog) != nullptr) return 0;
  std::size_t count = 0;
  for (std::uint64_t n = 0; n < RandomConfig::kServices; ++n) {
    const std::string service = fmt::format("s{}", n);
    const auto chain = RouteChain::of(catalog, service);
    REQUIRE(chain.ok());
    std::set<std::string> targets;
    (*chain)->collect_services(targets);
    if (std::ranges::none_of(targets, [](const std::string& key) { return is_peer_key(key); })) continue;
    REQUIRE(checker.routed_to_peers().contains(service));
    ++count;
  }
  return count;
}

TEST_CASE("the incremental check of chains equals the full check, including its error text") {
  std::size_t accepted = 0;
  std::size_t to_peers = 0;
  std::set<std::string> errors;
  for (std::uint64_t seed = 1; seed <= 6; ++seed) {
    RandomConfig config(seed);
    ChainChecker checker;
    Catalog valid;
    Catalog catalog;
    for (int step = 0; step < 400; ++step) {
      INFO("seed ", seed, ", step ", step);
      REQUIRE(catalog.change(config.row(), 1).ok());
      if (config.one_in(40)) {
        const Cluster cluster{.datacenter = config.one_in(2) ? "dc1" : "east"};
        REQUIRE(catalog.change({kTableCluster, {}, encode(cluster)}, 1).ok());
      }
      if (config.one_in(8)) continue;  // a restore changes several entries between two checks
      const Status expected = check_chains(catalog);
      REQUIRE_EQ(verdict(checker.check(catalog)), verdict(expected));
      if (expected.ok()) {
        valid = catalog;
        ++accepted;
        to_peers += require_peers_listed(checker, catalog);
      } else {
        errors.insert(expected.error().message);
        if (!config.one_in(5)) catalog = valid;
      }
    }
  }
  EXPECT(accepted > 500);
  EXPECT(errors.size() > 20);
  EXPECT(to_peers > 30);
}

TEST_CASE("a splitter that multiplies the shares of unchanged routers reaches the limit for all entries") {
  Catalog catalog;
  ConfigEntry router;
  router.kind = ConfigKind::ServiceRouter;
  for (int i = 0; i < 64; ++i) router.routes.emplace_back().destination.service = "web";
  for (int i = 0; i < 8; ++i) {
    router.name = fmt::format("front-{}", i);
    put_entry(catalog, router);
  }
  ChainChecker checker;
  REQUIRE(checker.check(catalog).ok());
  for (const int splits : {31, 32, 31, 2}) {
    ConfigEntry splitter;
    splitter.kind = ConfigKind::ServiceSplitter;
    splitter.name = "web";
    for (int i = 0; i < splits; ++i) splitter.splits.emplace_back().weight = 100.0 / splits;
    put_entry(catalog, splitter);
    EXPECT_EQ(verdict(checker.check(catalog)),
              splits == 32 ? "all routes and splitters together make over 16384 shares" : "valid");
  }
}

}  // namespace mesh::model::chain_checker_test
