// The exporter and importer, connected directly. tests/sim/peering covers faults and timing.
#include "server/peering/exporter.h"
#include "server/peering/importer.h"
#include "server/peering/public_rows.h"
#include "server/peering/site.h"
#include "tests/sim/peering/test_site.h"
#include "tests/test.h"
#include "tests/unit/model/random_config.h"

namespace mesh::server {
namespace {

// `east` imports s0 from `west`, which also has s1 on the same node and s2 on another.
struct ImportRig {
  explicit ImportRig(std::uint32_t rows_max = 0) {
    west.join(east, east.invite(west, {.rows_max = rows_max}));
    west.must_apply(make_command(sim::site_services(0, 0, 2)));
    west.must_apply(make_command(sim::site_services(1, 2, 1)));
    west.must_apply(sim::export_services(east, {"s0"}));
    elect();
    sync();
  }

  void elect() {
    importer = std::make_unique<Importer>(east.peering(west), now);
    exporter = Exporter(importer->open(east.peering(west), now));
  }
  void sync() {
    now += kPeerProbeInterval;
    if (const auto probe = importer->next_probe(now)) exporter.confirm(probe->id);
    transfer();
    store();
  }
  void transfer() {
    projection.update(west.catalog(), west.peering(east));
    while (const auto update = exporter.next(projection)) {
      sent += encode(*update);
      REQUIRE(importer->receive(encode(*update), now).ok());
    }
  }
  void store() {
    while (const auto command =
               importer->next_command(east.catalog(), east.peering(west), now, sim::kSiteEpoch))
      importer->finished(east.apply(*command), now);
  }
  Status inject(const model::PeerUpdate& update) {
    now += kPeerProbeInterval;
    Status received = importer->receive(encode(update), now);
    store();
    return received;
  }
  [[nodiscard]] const model::Catalog& imported() const { return *east.catalog().imported(west.name()); }
  [[nodiscard]] const model::PeeringStatus& status() const { return east.peering(west).status; }

  sim::TestSite east{0};
  sim::TestSite west{1};
  MonoTime now{hours(1)};
  Projection projection;
  Exporter exporter{model::PeerWatchRequest{}};
  std::unique_ptr<Importer> importer;
  Bytes sent;
};

TEST_CASE("peering: a partner receives only the public fields of exported services") {
  ImportRig rig;
  model::RegisterCommand body = sim::site_services(0, 0, 2);
  body.services[0].process.edit().unit = "top-secret.service";
  body.services[1].tags = {"top-secret"};
  body.checks[0].output = body.checks[0].notes = "top-secret";
  rig.west.must_apply(make_command(body));
  rig.sync();
  EXPECT(rig.status().state == model::PeeringState::Active);
  EXPECT(rig.sent.find("top-secret") == Bytes::npos);
  EXPECT(rig.imported().import_rows() == 3);
  EXPECT(rig.imported().instances_of("s0").at(0).node->datacenter == "site1");

  rig.west.configure(rig.east, {.mode = model::PeerMode::Sibling});
  rig.sync();
  EXPECT(rig.imported().import_rows() == 8);
  rig.west.configure(rig.east, {});
  rig.west.must_apply(sim::export_services(rig.east, {"absent"}));
  rig.sync();
  EXPECT(rig.imported().import_rows() == 0);
}

TEST_CASE("peering: a projection that saw every change equals a new one") {
  ImportRig rig;
  model::RandomConfig config(1);
  std::set<std::uint64_t> hashes;
  Projection incremental;
  model::Catalog catalog = rig.west.catalog();
  for (int step = 0; step < 300; ++step) {
    INFO("step ", step);
    model::RowChange row = config.row();
    if (config.one_in(4)) {
      const std::string first = config.one_in(5) ? std::string("*") : config.service();
      const model::ConfigEntry entry =
          sim::export_services(rig.east, {first, config.service()}).config_put()->entry;
      row = {model::kTableExtendedConfig, config_key(entry.kind, entry.name), encode(entry)};
    }
    REQUIRE(catalog.change(row, catalog.index()).ok());
    Projection fresh;
    incremental.update(catalog, rig.west.peering(rig.east));
    fresh.update(catalog, rig.west.peering(rig.east));
    REQUIRE(incremental.rows().hash() == fresh.rows().hash());
    hashes.insert(fresh.rows().hash());
  }
  EXPECT(hashes.size() > 10);
}

TEST_CASE("peering: heartbeats, check output and a resync without changes cause no write") {
  ImportRig rig;
  const std::uint64_t index = rig.east.catalog().index();
  rig.west.must_apply(
      make_command(model::CheckUpdateCommand{"node0", "s0", model::CheckStatus::Passing, "new"}));
  for (int i = 0; i < 20; ++i) rig.sync();
  rig.elect();
  EXPECT(!rig.exporter.next(rig.projection));  // no read has confirmed it yet
  rig.sync();
  EXPECT(rig.east.catalog().index() == index);
}

TEST_CASE("peering: a barrier needs a later probe and a stored result") {
  ImportRig rig;
  rig.now += kPeerProbeInterval;
  rig.exporter.confirm(rig.importer->next_probe(rig.now).value().id);
  const std::uint64_t barrier = rig.importer->request_barrier();
  rig.transfer();
  rig.store();
  EXPECT(rig.importer->stored_probe() < barrier);
  rig.west.must_apply(make_command(sim::site_services(1, 0, 1)));
  rig.exporter.confirm(rig.importer->next_probe(rig.now).value().id);
  rig.transfer();
  EXPECT(rig.importer->stored_probe() < barrier);
  rig.store();
  EXPECT(rig.importer->stored_probe() == barrier);
  EXPECT(rig.imported().instance_count("s0") == 2);
}

TEST_CASE("peering: an export over the quota keeps the old rows and still delivers roots") {
  ImportRig rig(4);
  rig.west.must_apply(sim::export_services(rig.east, {"*"}));
  rig.west.rotate_root();
  rig.sync();
  EXPECT(rig.status().over_quota);
  EXPECT(rig.status().state == model::PeeringState::Failing);
  EXPECT(rig.imported().import_rows() == 3);
  EXPECT(rig.east.peering(rig.west).root_keys.size() == 2);
  rig.west.must_apply(sim::export_services(rig.east, {"s2"}));
  rig.sync();
  EXPECT(rig.status().state == model::PeeringState::Active);
  EXPECT(rig.imported().has_service("s2"));
}

TEST_CASE("peering: a large change is applied in bounded steps, also close to the quota") {
  for (const std::uint32_t quota : {0U, 1300U}) {
    ImportRig rig(quota);
    const auto export_nodes = [](model::PeerUpdate& update, std::size_t first) {
      for (std::size_t node = first; node < first + 12; ++node) {
        const model::RegisterCommand body = sim::site_services(node, 10, 50);
        update.rows.push_back(public_row(body.node));
        for (const auto& service : body.services) update.rows.push_back(public_row(service));
        for (const auto& check : body.checks) update.rows.push_back(public_row(check));
      }
    };
    model::PeerUpdate update;
    export_nodes(update, 10);
    REQUIRE(rig.inject(update).ok());
    for (model::RowChange& row : update.rows) row.value.reset();
    export_nodes(update, 30);
    REQUIRE(rig.importer->receive(encode(update), rig.now).ok());
    while (const auto command = rig.importer->next_command(rig.east.catalog(), rig.east.peering(rig.west),
                                                           rig.now, sim::kSiteEpoch)) {
      const model::Catalog before = rig.imported();
      rig.importer->finished(rig.east.apply(*command), rig.now);
      EXPECT(rig.imported().changes_since(before).size() <= kImportStepCostMax);
      const auto views = rig.imported().instances_of("s10");
      if (quota == 0) EXPECT(views.size() >= 12);
      for (const model::InstanceView& view : views) EXPECT(view.checks.size() == 1);
    }
    EXPECT(rig.imported().import_rows() == 3 + 12 * 101);
    EXPECT(rig.imported().instances_of("s10").at(0).node->name == "node30");
    EXPECT(!rig.status().over_quota);
  }
}

model::PeerUpdate update_with(const model::RegisterCommand& body) {
  model::PeerUpdate update;
  update.rows.push_back(public_row(body.node));
  for (const auto& service : body.services) update.rows.push_back(public_row(service));
  for (const auto& check : body.checks) update.rows.push_back(public_row(check));
  return update;
}

model::RowChange resolver_with_most_subsets(const std::string& service) {
  model::ConfigEntry resolver{.kind = model::ConfigKind::ServiceResolver, .name = service};
  for (std::size_t i = 0; i < model::kSubsetsMax; ++i)
    resolver.subsets[fmt::format("v{}", i)].only_passing = true;
  return public_row(resolver);
}

TEST_CASE("peering: rows that fit the quota are rejected if they expand too much") {
  ImportRig rig(1000);
  model::RegisterCommand body = sim::site_services(9, 10, 450);
  SUBCASE("a node for each instance") {
    for (int i = 0; i < 60; ++i) body.node.meta[fmt::format("k{}", i)] = std::string(400, 'v');
  }
  SUBCASE("tags for each check") {
    for (int i = 0; i < 200; ++i) body.services[0].tags.push_back(fmt::format("{:0120}", i));
    for (auto& check : body.checks) check.service_id = check.service_name = "s10";
  }
  SUBCASE("endpoints for each subset") {
    for (auto& service : body.services) service.name = "s0";
    body.checks.clear();
  }
  REQUIRE(rig.inject({.rows = {resolver_with_most_subsets("s0")}}).ok());
  model::PeerUpdate update = update_with(body);
  REQUIRE(rig.inject(update).ok());
  REQUIRE(rig.importer->statistics().rejected_rows == 0);
  EXPECT(rig.status().over_quota);
  EXPECT(rig.status().error.starts_with("the peer's export expands"));
  EXPECT(rig.imported().import_rows() == 4);

  for (model::RowChange& row : update.rows) row.value.reset();
  REQUIRE(rig.inject(update).ok());
  rig.now += kPeerRejectedRetry;
  rig.sync();
  EXPECT(rig.status().state == model::PeeringState::Active);
}

TEST_CASE("peering: subset filters are charged for the data that they scan") {
  const auto is_over_quota = [](const std::string& term, int terms) {
    ImportRig rig(1000);
    model::RegisterCommand body = sim::site_services(9, 10, 100);
    for (int i = 0; i < 60; ++i) body.node.meta[fmt::format("k{}", i)] = std::string(400, 'v');
    for (auto& service : body.services) {
      service.name = "s0";
      service.tags.assign(4, std::string(100, 't'));
    }
    body.checks.clear();
    std::string filter = term;
    for (int i = 1; i < terms; ++i) filter += " or " + term;
    model::ConfigEntry resolver{.kind = model::ConfigKind::ServiceResolver, .name = "s0"};
    for (int i = 0; i < 16; ++i) resolver.subsets[fmt::format("v{}", i)].filter = filter;
    model::PeerUpdate update = update_with(body);
    update.rows.push_back(public_row(resolver));
    REQUIRE(rig.inject(update).ok());
    REQUIRE(rig.importer->statistics().rejected_rows == 0);
    return rig.status().over_quota;
  };
  EXPECT_FALSE(is_over_quota("a in Service.Tags", 1));
  EXPECT(is_over_quota("a in Service.Tags", 20));
  EXPECT(is_over_quota("a in Node.Meta", 1));
}

TEST_CASE("peering: no step of a change exceeds the expanded size, also after an election") {
  ImportRig rig(4000);
  model::RegisterCommand body = sim::site_services(9, 10, 3500);
  for (auto& service : body.services) service.name = "wide";
  body.checks.clear();
  REQUIRE(rig.inject(update_with(body)).ok());
  REQUIRE(rig.imported().instance_count("wide") == 3500);

  rig.elect();
  rig.exporter.confirm(rig.importer->next_probe(rig.now).value().id);
  rig.transfer();  // without the injected instances
  const model::PeerUpdate subsets{.rows = {resolver_with_most_subsets("wide")}};
  REQUIRE(rig.importer->receive(encode(subsets), rig.now).ok());
  while (const auto command = rig.importer->next_command(rig.east.catalog(), rig.east.peering(rig.west),
                                                         rig.now, sim::kSiteEpoch)) {
    rig.importer->finished(rig.east.apply(*command), rig.now);
    if (rig.imported().has_service("wide")) EXPECT(rig.imported().config_entries().empty());
  }
  EXPECT(rig.imported().config_entries().size() == 1);
}

TEST_CASE("peering: a node check costs more on a node with many instances") {
  const model::RegisterCommand body = sim::site_services(0, 0, 400);
  std::vector<model::RowChange> rows;
  for (const auto& service : body.services) rows.push_back(public_row(service));
  EXPECT(import_steps({}, rows, ImportOrder::AdditionsFirst).size() == 1);
  for (model::Check check : std::span(body.checks).first(model::kImportNodeChecksMax)) {
    check.service_id.clear();
    rows.push_back(public_row(check));
  }
  EXPECT(import_steps({}, rows, ImportOrder::AdditionsFirst).size() > 1);
}

TEST_CASE("peering: the site of a closed stream does not overwrite that of a repeated join") {
  ImportRig rig;
  rig.importer->closed(error(Code::Unavailable, "no link"), rig.now);
  const model::PeerSite moved = local_site(rig.west.catalog(), {.external_addresses = {"192.0.2.9:8304"}});
  rig.east.must_apply(
      make_command(model::PeeringPutCommand{.name = "site1",
                                            .id = rig.east.peering(rig.west).id,
                                            .remote = keyed_site(rig.east.catalog(), moved).value()}));
  rig.sync();
  EXPECT(rig.east.peering(rig.west).remote == moved);
}

TEST_CASE("peering: an external instance is exported on its terminating gateway") {
  ImportRig rig;
  model::RegisterCommand external = sim::site_services(5, 5, 1);
  set_owner(external, model::Owner::Catalog);
  model::RegisterCommand gateway = sim::site_services(6, 6, 1);
  gateway.services[0].kind = model::ServiceKind::TerminatingGateway;
  model::ConfigPutCommand link{.entry = {.kind = model::ConfigKind::TerminatingGateway, .name = "s6"}};
  link.entry.services.emplace_back().name = "s5";
  for (const auto& command :
       {sim::export_services(rig.east, {"s5"}), make_command(external), make_command(link),
        make_command(gateway),
        make_command(model::CheckUpdateCommand{"node5", "s5", model::CheckStatus::Warning, ""})}) {
    rig.west.must_apply(command);
    rig.sync();
  }
  const auto views = rig.imported().instances_of("s5");
  REQUIRE(views.size() == 1);
  EXPECT(views[0].node->name == "node6");
  EXPECT(views[0].instance->address == "10.0.0.6");
  EXPECT(views[0].status == model::CheckStatus::Warning);
}

TEST_CASE("peering: invalid rows are skipped, and a resolver keeps only its subsets") {
  ImportRig rig;
  auto services = sim::site_services(0, 10, 4).services;
  services[0].name = "peer/north/db";
  services[1].http.edit().retries = 1000;
  services[2].tags = {std::string(kImportRowBytesMax, 't')};
  model::PeerUpdate update;
  for (const model::ServiceInstance& service : services) update.rows.push_back(public_row(service));
  update.rows.push_back({model::kTableInstances, "another key", update.rows.back().value});
  update.rows.push_back({model::kTableIntentions, "", encode(model::Intention{})});
  model::ConfigEntry resolver{.kind = model::ConfigKind::ServiceResolver, .name = "s0"};
  resolver.subsets["v1"].filter = "Service.Meta.version == 1";
  resolver.subsets["slow"].filter = "Service.ID matches \"(a{30}){30}\"";
  resolver.redirect.service = "db";
  update.rows.push_back({model::kTableConfig, config_key(resolver.kind, "s0"), encode(resolver)});
  REQUIRE(rig.inject(update).ok());
  EXPECT(rig.importer->statistics().rejected_rows == 5);
  EXPECT(rig.imported().instance_count() == 2);
  const model::ConfigEntry* stored = rig.imported().config_entry(resolver.kind, "s0");
  REQUIRE(stored != nullptr);
  EXPECT(stored->subsets.size() == 1);
  EXPECT(stored->redirect.service.empty());
}

TEST_CASE("peering: rewrites of a large site row are limited by bytes, and the last one is stored") {
  ImportRig rig;
  model::PeerSite site = local_site(rig.west.catalog(), {});
  const auto remove_node = [&site] {
    site.removed_nodes.push_back(fmt::format("00000000-0000-4000-8000-{:012}", site.removed_nodes.size()));
  };
  while (site.removed_nodes.size() < 4000) remove_node();
  for (int update = 0; update < 10; ++update) {
    remove_node();
    REQUIRE(rig.inject({.site = site}).ok());
    if (update < 3) EXPECT(rig.east.peering(rig.west).remote == site);
  }
  EXPECT(rig.east.peering(rig.west).remote != site);
  rig.now += TokenBucket::cost(encode(site).size(), kPeerSiteBytesPerSecondMax);
  rig.store();
  EXPECT(rig.east.peering(rig.west).remote == site);
}

TEST_CASE("peering: a peer cannot claim our root or answer a probe in advance") {
  ImportRig rig;
  model::PeerSite site = local_site(rig.west.catalog(), {});
  site.roots.push_back(rig.east.catalog().roots().front()->certificate);
  EXPECT(rig.inject({.site = site}).ok());
  EXPECT(rig.east.peering(rig.west).root_keys.size() == 1);
  EXPECT(rig.status().error.starts_with("rejected the peer's identity"));
  EXPECT(!rig.inject({.probe = 99}).ok());
  EXPECT(!rig.importer->wants_stream(rig.now + kPeerRetryMax));
}

}  // namespace
}  // namespace mesh::server
