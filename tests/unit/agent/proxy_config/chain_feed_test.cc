// After seeded random changes, the chains and rules of a feed that saw every version must equal those that
// are compiled from the last one.
#include "agent/proxy_config/proxy_feed.h"
#include "model/peering/exports.h"
#include "tests/test.h"
#include "tests/unit/model/random_config.h"

namespace mesh::agent::chain_feed_test {

using model::Catalog;
using model::RandomConfig;
using model::RowChange;

std::string chain_text(const model::RouteChain* chain) {
  if (chain == nullptr) return "none";
  std::string text;
  const auto add = [&text](const std::vector<model::RouteTarget>& targets) {
    for (const model::RouteTarget& target : targets) text += target.text() + ' ';
    text += "; ";
  };
  add(chain->targets());
  for (const model::RouteChain::Rule& rule : chain->rules()) {
    for (const model::RouteChain::Share& share : rule.shares) {
      text += fmt::format("{} {}: ", share.draws_end, share.way->told);
      add(share.way->targets);
      if (share.way->mirror != nullptr) add(share.way->mirror->targets);
    }
  }
  for (const model::RouteChain::Site& site : chain->sites()) text += site.host + chain_text(site.chain.get());
  return text;
}

RowChange random_name(RandomConfig& config) {
  model::Name name;
  name.service = model::fold_name(config.service());
  name.address = fmt::format("127.128.0.1{}", name.service.back());
  if (config.one_in(2)) name.released_at = WallTime(hours(1));
  return {model::kTableNames, name.service, encode(name)};
}

// Returns the number of chains that the catalog has.
std::size_t require_chains(const proxy::ProxySnapshot& snapshot, const Catalog& catalog, bool is_gateway) {
  std::size_t count = 0;
  for (std::uint64_t n = 0; n < RandomConfig::kServices; ++n) {
    const std::string service = fmt::format("s{}", n);
    const model::ConfigEntry* defaults = catalog.config_entry(model::ConfigKind::ServiceDefaults, service);
    const auto has = [&](model::ConfigKind kind) { return catalog.config_entry(kind, service) != nullptr; };
    const bool known =
        catalog.mesh_name(service) != nullptr || defaults != nullptr || std::ranges::any_of(kChainKinds, has);
    const auto compiled = model::RouteChain::compile(catalog, service);
    const model::RouteChain* expected = known && compiled.ok() ? compiled->get() : nullptr;
    REQUIRE_EQ(chain_text(find_chain(snapshot, service).get()), chain_text(expected));
    if (expected != nullptr) ++count;
    const auto* limit = find_limit(*snapshot.request_limits, service, "/");
    REQUIRE_EQ(limit == nullptr ? 0U : limit->rate.per_second,
               defaults == nullptr ? 0U : defaults->rate_limits.instance_level.requests_per_second);
    REQUIRE_EQ(snapshot.authorizers->contains(service),
               defaults != nullptr && ext_authz_of(*defaults) != nullptr);
  }
  for (const model::GatewayPort& port : model::gateway_ports(catalog, is_gateway ? "edge" : "none")) {
    if (port.chain == nullptr) continue;
    REQUIRE_EQ(chain_text(find_chain(snapshot, port.leads_to).get()), chain_text(port.chain.get()));
    ++count;
  }
  return count;
}

TEST_CASE("incrementally compiled chains and service settings equal a full compilation") {
  std::size_t chains = 0;
  for (std::uint64_t seed = 1; seed <= 4; ++seed) {
    RandomConfig config(seed);
    Catalog catalog;
    ChainFeed feed;
    proxy::ProxySnapshot snapshot;
    std::set<std::string> gateways{"edge"};
    for (int step = 0; step < 300; ++step) {
      INFO("seed ", seed, ", step ", step);
      for (int n = 0; n <= step % 2; ++n)
        REQUIRE(catalog.change(config.one_in(6) ? random_name(config) : config.row(), 1).ok());
      if (config.one_in(30) && gateways.erase("edge") == 0) gateways.insert("edge");
      (void)feed.update(catalog, gateways, snapshot);
      feed.update_bound(catalog, snapshot);
      const std::size_t expected = require_chains(snapshot, catalog, !gateways.empty());
      REQUIRE_EQ(snapshot.chains->size(), expected);
      chains += expected;
    }
  }
  EXPECT(chains > 500);
}

TEST_CASE("a change does not replace the chains behind another router") {
  Catalog catalog;
  ChainFeed feed;
  proxy::ProxySnapshot snapshot;
  const auto route = [&](const std::string& from, const std::string& to) {
    model::ConfigEntry router;
    router.kind = model::ConfigKind::ServiceRouter;
    router.name = from;
    router.routes.emplace_back().destination.service = to;
    REQUIRE(
        catalog.change({model::kTableConfig, model::config_key(router.kind, from), encode(router)}, 1).ok());
    EXPECT_FALSE(feed.update(catalog, {}, snapshot));
    feed.update_bound(catalog, snapshot);
  };
  route("web", "api");
  route("api", "db");
  const proxy::ProxySnapshot before = snapshot;
  route("api", "cache");
  EXPECT((find_chain(snapshot, "web") == find_chain(before, "web")));
  EXPECT((find_chain(snapshot, "api") != find_chain(before, "api")));

  const proxy::ProxySnapshot routed = snapshot;
  model::ConfigEntry resolver;
  resolver.kind = model::ConfigKind::ServiceResolver;
  resolver.name = "cache";
  REQUIRE(
      catalog.change({model::kTableConfig, model::config_key(resolver.kind, "cache"), encode(resolver)}, 1)
          .ok());
  EXPECT_FALSE(feed.update(catalog, {}, snapshot));
  feed.update_bound(catalog, snapshot);
  EXPECT((find_chain(snapshot, "web") == find_chain(before, "web")));
  EXPECT((find_chain(snapshot, "api") != find_chain(routed, "api")));
}

RowChange random_rule(RandomConfig& config) {
  const auto name = [&config] { return config.one_in(4) ? std::string("*") : config.service(); };
  model::Intention rule;
  rule.id = fmt::format("rule-{}", config.rng.below(24));
  const std::array<std::string, 4> sites{"", "", "peer/east/",
                                         fmt::format("sameness-group/{}/", config.group())};
  rule.source = sites.at(config.rng.below(sites.size())) + name();
  rule.destination = name();
  rule.action = config.one_in(2) ? model::IntentionAction::Allow : model::IntentionAction::Deny;
  return {model::kTableIntentions, rule.id, encode(rule)};
}

RowChange random_peering(RandomConfig& config) {
  model::Peering peering;
  peering.name = "east";
  peering.remote.emplace();
  if (config.one_in(2)) peering.settings.mode = model::PeerMode::Sibling;
  return {model::kTablePeerings, peering.name, encode(peering)};
}

RowChange random_exports(RandomConfig& config) {
  model::ConfigEntry entry;
  entry.kind = model::ConfigKind::ExportedServices;
  entry.name = model::kExportedServicesName;
  model::GatewayBackend& service = entry.services.emplace_back();
  service.name = config.one_in(2) ? std::string("*") : config.service();
  service.consumers.emplace_back().sameness_group = config.group();
  return {model::kTableExtendedConfig, model::config_key(entry.kind, entry.name), encode(entry)};
}

RowChange random_policy(RandomConfig& config) {
  if (config.one_in(2)) return config.row();
  RowChange row = config.one_in(8)   ? random_peering(config)
                  : config.one_in(8) ? random_exports(config)
                                     : random_rule(config);
  if (config.one_in(5)) row.value.reset();
  return row;
}

TEST_CASE("incrementally compiled intentions decide like a full compilation") {
  std::size_t remote_allowed = 0;
  for (std::uint64_t seed = 1; seed <= 4; ++seed) {
    RandomConfig config(seed);
    Catalog catalog;
    model::IntentionRules rules;
    for (int step = 0; step < 200; ++step) {
      INFO("seed ", seed, ", step ", step);
      const Catalog older = catalog;
      for (int n = 0; n <= step % 4; ++n) REQUIRE(catalog.change(random_policy(config), 1).ok());
      rules = rules.updated(catalog, older, {});
      const model::IntentionRules full = model::rules_at(catalog, {});
      REQUIRE_EQ(rules.size(), full.size());
      const std::string destination = config.service();
      const model::IntentionRules narrow = model::rules_for(catalog, destination, {});
      for (std::uint64_t n = 0; n < 2 * RandomConfig::kServices; ++n) {
        const std::string source = fmt::format("{}s{}", n % 2 == 0 ? "" : "peer/east/", n / 2);
        const model::Decision expected = full.decide(source, destination);
        for (const auto& actual : {rules.decide(source, destination), narrow.decide(source, destination)})
          REQUIRE((actual.allowed == expected.allowed && actual.rule == expected.rule));
        if (n % 2 == 1 && expected.allowed) ++remote_allowed;
      }
    }
  }
  EXPECT(remote_allowed > 50);
}

}  // namespace mesh::agent::chain_feed_test
