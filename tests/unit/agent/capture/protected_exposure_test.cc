#include "agent/capture/protected_exposure.h"

#include "agent/capture/exposure.h"
#include "agent/reports/host_ports.h"
#include "agent/state/local_config.h"
#include "agent/state/protection_store.h"
#include "base/os/file.h"
#include "model/catalog/tables.h"
#include "tests/test.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::agent::protected_exposure_test {

using model::Exposure;
using model::ProtectionStage;

Protections of_db(ProtectionStage stage, ListOf<std::string> except = {}, bool is_public = false) {
  return {{"db", {.stage = stage, .is_public = is_public, .except = std::move(except)}}};
}

TEST_CASE("a protection only tightens a file's exposure") {
  const PortExposure open;
  const PortExposure counted{Exposure::Count, {"10.1.0.0/16"}};
  const PortExposure closed{Exposure::Mesh, {"10.1.0.0/16"}};
  const Protections observed = of_db(ProtectionStage::Observed);
  const Protections protects = of_db(ProtectionStage::Protected, {"10.2.0.7", "no network"});
  const Protections is_public = of_db(ProtectionStage::Protected, {}, true);
  for (const PortExposure& file : {open, counted}) {
    EXPECT(protected_exposure(file, observed, "DB") == PortExposure{Exposure::Count});
    EXPECT(protected_exposure(file, protects, "db") == PortExposure{Exposure::Mesh, {"10.2.0.7"}});
    EXPECT(protected_exposure(file, protects, "web") == file);
    EXPECT(protected_exposure(file, is_public, "db") == file);
  }
  for (const Protections& any : {observed, protects, is_public})
    EXPECT(protected_exposure(closed, any, "db") == closed);
}

TEST_CASE("protections never take a host beyond its limit of guarded ports") {
  DeclaredServices declared;
  for (std::uint16_t port = 1; port <= kGuardedPortsMax + 5; ++port)
    declared.services.push_back({.id = fmt::format("db{}", port), .name = "db", .port = port});
  declared.services.back().exposure = Exposure::Mesh;
  const auto guards =
      guarded_ports(with_protections(declared, of_db(ProtectionStage::Protected), {}).services);
  REQUIRE_EQ(guards.size(), kGuardedPortsMax);
  EXPECT_EQ(guards.back().port, kGuardedPortsMax + 5);
}

TEST_CASE("a protection applies to the ports that files identify, across reloads, until it is removed") {
  const std::vector<model::ServiceDefinition> files{{.name = "db", .port = 5432}};
  const std::vector<model::ServiceDefinition> settings{{.name = "orders", .port = 8080}, {.name = "loose"}};
  LocalConfig config =
      apply_local_config({LocalState(model::Node{.name = "a"}), {}}, files, {}, {}, settings).value();
  Protections all;
  for (const char* name : {"db", "orders", "loose", "api"}) all[name].stage = ProtectionStage::Protected;
  REQUIRE(config.state.add_service({.name = "loose", .port = 22}, {}).ok());
  config.state.set_protections(std::make_shared<const Protections>(all));
  REQUIRE(config.state.add_service({.name = "api", .port = 23}, {}).ok());
  REQUIRE(config.state.add_service({.name = "orders", .port = 8080, .exposure = Exposure::Mesh}, {}).ok());
  config = apply_local_config(config, files, {}, {}, settings).value();

  const auto closed = [&config] {
    std::string names;
    for (const auto& [id, service] : config.state.services()) {
      EXPECT(service.declared_exposure() == PortExposure());
      if (service.instance.exposure == Exposure::Mesh) names += id + " ";
    }
    return names;
  };
  EXPECT_EQ(closed(), "db orders ");
  EXPECT(config.state.reservations()[0].instance.exposure !=
         config.state.reservations()[1].instance.exposure);
  EXPECT(config.state.services().find("orders")->registration().exposure == Exposure::Open);
  const DeclaredServices guarded = with_protections({files, settings}, all, {});
  EXPECT_EQ(guarded_ports(guarded_services(guarded.services, guarded.settings, {})).size(), 2U);
  config.state.set_protections(std::make_shared<const Protections>());
  EXPECT_EQ(closed(), "");
}

constexpr std::uint16_t kAdminPort = 15672;

model::ServiceDefinition rabbit() {
  model::ServiceDefinition service{.name = "rabbit", .port = 5672, .exposure = Exposure::Mesh};
  service.process = model::ProcessMatch{.unit = "rabbit.service"};
  service.all_listeners = true;
  return service;
}

AddressesByInstance rabbit_listeners() { return {{"rabbit", {.range_listeners = {kAdminPort}}}}; }

// The guard of kAdminPort, its exceptions, and whether rabbit's range has it.
std::string admin_guard(const DeclaredServices& declared, const Protections& protections,
                        const AddressesByInstance& found = rabbit_listeners()) {
  const GuardedDefinitions guarded =
      guarded_definitions(declared, with_protections(declared, protections, {"10.0.0.1"}), found);
  std::string text;
  for (const GuardedPort& guard : guarded_ports(guarded.services, found, guarded.files))
    if (guard.port == kAdminPort)
      text += fmt::format("{} {} ", enum_text(guard.exposure), guard.exceptions.size());
  const bool in_range =
      model::in_ranges(guarded_processes(guarded.services, guarded.files).at(0).ranges, kAdminPort);
  return text + (in_range ? "inside" : "outside");
}

TEST_CASE("no protection loosens a port that another service's range closes") {
  DeclaredServices declared{.services = {rabbit()}};
  AddressesByInstance found = rabbit_listeners();
  SUBCASE("settings") { declared.settings.push_back({.name = "db", .port = kAdminPort}); }
  SUBCASE("address") {
    declared.services.push_back({.name = "db", .address = "10.0.0.1", .port = kAdminPort});
  }
  SUBCASE("found port") {
    declared.services.push_back({.name = "db", .port = 80});
    found["db"] = {.own_ports = {kAdminPort}, .service = "db"};
  }
  for (const Protections& any :
       {Protections(), of_db(ProtectionStage::Observed), of_db(ProtectionStage::Protected, {"10.2.0.7"})})
    EXPECT_EQ(admin_guard(declared, any, found), "mesh 0 inside");
}

TEST_CASE("a port that the files take out of a range follows its own protection") {
  const DeclaredServices declared{.services = {rabbit(), {.name = "db", .port = kAdminPort}}};
  EXPECT_EQ(admin_guard(declared, {}), "outside");
  EXPECT_EQ(admin_guard(declared, of_db(ProtectionStage::Observed)), "count 0 outside");
  EXPECT_EQ(admin_guard(declared, of_db(ProtectionStage::Protected, {"10.2.0.7"})), "mesh 1 outside");
}

TEST_CASE("a port that another service closes is reported as closed by the files") {
  const auto declared = [](const model::ServiceDefinition& db) {
    LocalState local =
        apply_local_config({LocalState(model::Node{.name = "a"}), {}}, {rabbit(), db}, {}, {}).value().state;
    local.set_found_addresses(rabbit_listeners());
    return port_states(local, {}, {.own = OwnAddresses({})}).at(0).ports.declared;
  };
  EXPECT(declared({.name = "db", .port = kAdminPort}) == Exposure::Open);
  EXPECT(declared({.name = "db", .address = "127.0.0.1", .port = kAdminPort}) == Exposure::Mesh);
  EXPECT(declared({.name = "db", .port = 5672}) == Exposure::Mesh);
}

TEST_CASE("a protection applies only at this host's addresses, which are remembered across a restart") {
  net::Loop loop{"test"};
  const TempDir dir = TempDir::make().value();
  const Protections protections = of_db(ProtectionStage::Protected);
  // Starts an agent. `resolved` is the address's IP on this host, which is empty for another machine.
  const auto closes = [&](const char* address, const char* resolved = nullptr) {
    const std::vector<model::ServiceDefinition> files{{.name = "db", .address = address, .port = 5432}};
    LocalState local =
        apply_local_config({LocalState(model::Node{.name = "a"}), {}}, files, {}, {}).value().state;
    local.set_protections(std::make_shared<const Protections>(protections));
    HostNames names;
    if (resolved != nullptr) names.set(address, resolved);
    local.set_host_names(names);
    ProtectionStore store(loop.now());
    net::WorkQueue disk(loop.ref(), net::WorkerPool::blocking());
    store.open(disk, dir.path(), "one");
    store.locate(local, loop.now());
    const Exposure guarded =
        with_protections({.services = files}, protections, *local.local_addresses()).services[0].exposure;
    EXPECT(local.services().find("db")->instance.exposure == guarded);
    return guarded == Exposure::Mesh;
  };
  EXPECT_FALSE(closes("203.0.113.9"));
  EXPECT(closes("127.0.0.1"));
  EXPECT_FALSE(closes("db.example"));
  EXPECT(closes("db.example", "127.0.0.1"));
  EXPECT(closes("db.example"));
  EXPECT_FALSE(closes("db.example", ""));
  EXPECT_FALSE(closes("db.example"));
}

model::Catalog catalog_at(std::uint64_t index, bool protects) {
  model::Intention rule;
  rule.id = "1";
  rule.source = "*";
  rule.destination = "DB";
  if (protects) rule.protection = of_db(ProtectionStage::Protected).at("db");
  const std::vector<model::RowChange> rows{{model::kTableIntentions, rule.id, encode(rule)}};
  return model::Catalog().with_snapshot(index, rows).value();
}

TEST_CASE("stored protections outrank an older cached catalog, but not a current one") {
  net::Loop loop{"test"};
  const TempDir dir = TempDir::make().value();
  const MonoTime cached = loop.now();
  const MonoTime current = cached + kLaggingServerWait;
  const auto run = [&](const char* cluster, const auto& use) {
    ProtectionStore store(cached);
    net::WorkQueue disk(loop.ref(), net::WorkerPool::blocking());
    store.open(disk, dir.path(), cluster);
    use(store);
    return store.protections()->contains("db");
  };
  const auto nothing = [](ProtectionStore&) {};
  const auto follow = [](std::uint64_t index, bool protects, MonoTime fresh_at) {
    return [=](ProtectionStore& store) { store.follow(catalog_at(index, protects), fresh_at); };
  };
  EXPECT(run("one", follow(10, true, cached)));
  EXPECT(run("one", nothing));
  EXPECT_FALSE(run("another", nothing));
  EXPECT(run("one", follow(9, false, cached)));
  EXPECT_FALSE(run("one", follow(9, false, current)));
  EXPECT_FALSE(run("one", follow(8, true, cached)));
  REQUIRE(write_file_atomic(dir.file("protection"), "corrupt").ok());
  EXPECT(run("one", follow(8, true, cached)));
}

}  // namespace mesh::agent::protected_exposure_test
