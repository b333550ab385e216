#include "agent/state/sync.h"

#include "model/catalog/address_index.h"
#include "tests/test.h"
#include "tests/unit/agent/state/sync_host.h"

namespace mesh::agent::sync_test {

LocalState with_service(const std::string& name, std::uint16_t port = 80) {
  LocalState state(node());
  model::ServiceDefinition definition;
  definition.name = name;
  definition.port = port;
  REQUIRE(state.add_service(definition, {}).ok());
  return state;
}

TEST_CASE("nothing is written before the replica is known") {
  Sync sync(with_service("web"), Rng(1));
  EXPECT(sync.on_local(kStart, with_service("web")).empty());
  EXPECT_EQ(sync.synced_revision(), 0);
}

TEST_CASE("what is missing is registered in one command, then the sync rests") {
  FakeServers servers;
  const LocalState local = with_service("web");
  Sync sync(local, Rng(1));
  EXPECT_EQ(settle(sync, servers, kStart, sync.on_replica(kStart, servers.catalog())), 1);
  EXPECT(servers.catalog().has_service("web"));
  EXPECT_EQ(sync.synced_revision(), local.revision());
  EXPECT_EQ(sync.next_deadline(), kNever);
  EXPECT(diff(local, servers.catalog()).empty());
}

TEST_CASE("a stored mesh address is not a difference") {
  const LocalState local = with_service("web");
  FakeServers servers;
  Sync sync(local, Rng(1));
  settle(sync, servers, kStart, sync.on_replica(kStart, servers.catalog()));
  model::Catalog catalog = servers.catalog();
  model::ServiceInstance row = *catalog.instance(kNode, "web");
  row.mesh_address = 0x7fa40000;
  REQUIRE(catalog.change({model::kTableInstances, model::key_on_node(kNode, "web"), encode(row)}, catalog.index() + 1).ok());
  EXPECT(diff(local, catalog).empty());
}

TEST_CASE("the servers do not get the ingress settings that older ones would drop") {
  model::ServiceDefinition definition;
  definition.name = "edge";
  definition.ingress = {{.gateway = "0.0.0.0", .proxy_protocol_from = {"10.0.0.0/8"}, .client_limits = {.max_connections = 5}}};
  LocalState local(node());
  REQUIRE(local.add_service(definition, {.source = Source::File}).ok());
  FakeServers servers;
  Sync sync(local, Rng(1));
  EXPECT_EQ(settle(sync, servers, kStart, sync.on_replica(kStart, servers.catalog())), 1);
  EXPECT(servers.catalog().instance(kNode, "edge")->ingress.front() == model::Ingress{.gateway = "0.0.0.0"});
}

TEST_CASE("what is gone here is removed there, serfHealth stays") {
  FakeServers servers;
  Sync sync(with_service("web"), Rng(1));
  settle(sync, servers, kStart, sync.on_replica(kStart, servers.catalog()));
  model::RegisterCommand foreign;
  foreign.node = node();
  foreign.checks.emplace_back();
  foreign.checks.back().node_id = kNode;
  foreign.checks.back().check_id = std::string(model::kSerfHealth);
  servers.carry_out({model::make_command(foreign)});
  EXPECT_EQ(settle(sync, servers, kStart, sync.on_replica(kStart, servers.catalog())), 0);
  const LocalState empty(node());
  EXPECT_EQ(settle(sync, servers, kStart, sync.on_local(kStart, empty)), 1);
  EXPECT_FALSE(servers.catalog().has_service("web"));
  EXPECT(servers.catalog().check(kNode.text(), model::kSerfHealth) != nullptr);
}

TEST_CASE("a change by others is undone, but not the tags of an instance that lets others set them") {
  FakeServers servers;
  LocalState local(node());
  model::ServiceDefinition definition;
  definition.name = "web";
  definition.port = 80;
  SUBCASE("without enable_tag_override") {}
  SUBCASE("with enable_tag_override") { definition.enable_tag_override = true; }
  REQUIRE(local.add_service(definition, {}).ok());
  Sync sync(local, Rng(1));
  settle(sync, servers, kStart, sync.on_replica(kStart, servers.catalog()));
  model::RegisterCommand foreign;
  foreign.node = node();
  foreign.services.push_back(local.services().find("web")->instance);
  foreign.services.back().tags = {"theirs"};
  servers.carry_out({model::make_command(foreign)});
  settle(sync, servers, kStart, sync.on_replica(kStart, servers.catalog()));
  EXPECT_EQ(servers.catalog().instance(kNode.text(), "web")->tags.empty(), !definition.enable_tag_override);
}

TEST_CASE("a failed write is tried again after a growing pause") {
  FakeServers servers;
  Sync sync(with_service("web"), Rng(1));
  auto commands = sync.on_replica(kStart, servers.catalog());
  Duration longest{};
  MonoTime now = kStart;
  for (int i = 0; i < 12; ++i) {
    REQUIRE_EQ(commands.size(), 1);
    EXPECT(sync.on_done(now, error(Code::Unavailable, "no leader")).empty());
    REQUIRE(sync.last_error().has_value());
    const Duration pause = sync.next_deadline() - now;
    EXPECT_LE(pause, kSyncBackoffMax);
    longest = std::max(longest, pause);
    EXPECT(sync.on_tick(sync.next_deadline() - nanoseconds(1)).empty());
    now = sync.next_deadline();
    commands = sync.on_tick(now);
  }
  EXPECT_GT(longest, kSyncBackoffMax / 4);
  EXPECT_GT(settle(sync, servers, now, std::move(commands)), 0);
  EXPECT_FALSE(sync.last_error().has_value());
}

TEST_CASE("after an outage the pause ends when the catalog goes on, not before") {
  FakeServers servers;
  Sync sync(with_service("web"), Rng(1));
  REQUIRE_EQ(sync.on_replica(kStart, servers.catalog()).size(), 1);
  EXPECT(sync.on_done(kStart, error(Code::Unavailable, "no leader")).empty());
  EXPECT(sync.on_replica(kStart, servers.catalog()).empty());
  model::Catalog later = servers.catalog();
  later.advance(servers.catalog().index() + 1);
  EXPECT_EQ(sync.on_replica(kStart, later).size(), 1);
}

TEST_CASE("a write that the replica never shows counts as failed") {
  FakeServers servers;
  Sync sync(with_service("web"), Rng(1));
  REQUIRE_EQ(sync.on_replica(kStart, servers.catalog()).size(), 1);
  EXPECT(sync.on_done(kStart, std::uint64_t{7}).empty());
  EXPECT(sync.on_tick(kStart + kSyncSettleMax).empty());
  REQUIRE(sync.last_error().has_value());
  EXPECT_EQ(sync.on_tick(sync.next_deadline()).size(), 1);
}

TEST_CASE("a change during a round is written in the next one") {
  FakeServers servers;
  Sync sync(with_service("web"), Rng(1));
  auto commands = sync.on_replica(kStart, servers.catalog());
  EXPECT(sync.on_local(kStart, with_service("db")).empty());
  settle(sync, servers, kStart, std::move(commands));
  EXPECT(servers.catalog().has_service("db"));
  EXPECT_FALSE(servers.catalog().has_service("web"));
}

TEST_CASE("status changes go at once, outputs alone wait their interval") {
  FakeServers servers;
  LocalState local(node());
  model::CheckDefinition check;
  check.check_id = check.name = "alive";
  check.ttl = seconds(10);
  REQUIRE(local.add_check(check, Source::Api).ok());
  Sync sync(local, Rng(1));
  settle(sync, servers, kStart, sync.on_replica(kStart, servers.catalog()));
  REQUIRE(local.report_check("alive", model::CheckStatus::Passing, "1").ok());
  EXPECT_EQ(settle(sync, servers, kStart, sync.on_local(kStart, local)), 1);
  REQUIRE(local.report_check("alive", model::CheckStatus::Passing, "2").ok());
  EXPECT(sync.on_local(kStart + seconds(1), local).empty());
  EXPECT_EQ(sync.synced_revision(), local.revision());
  REQUIRE_EQ(sync.next_deadline(), kStart + kSyncOutputInterval);
  const MonoTime later = sync.next_deadline();
  EXPECT_EQ(settle(sync, servers, later, sync.on_tick(later)), 1);
  EXPECT_EQ(servers.catalog().check(kNode.text(), "alive")->output, "2");
}

TEST_CASE("the first output of a failing check is written immediately") {
  FakeServers servers;
  LocalState local(node());
  model::CheckDefinition check;
  check.check_id = check.name = "alive";
  check.ttl = seconds(10);
  REQUIRE(local.add_check(check, Source::Api).ok());
  Sync sync(local, Rng(1));
  settle(sync, servers, kStart, sync.on_replica(kStart, servers.catalog()));
  for (const char* output : {"connection refused", "", "timed out"}) {
    REQUIRE(local.report_check("alive", model::CheckStatus::Critical, output).ok());
    settle(sync, servers, kStart, sync.on_local(kStart, local));
    EXPECT_EQ(servers.catalog().check(kNode.text(), "alive")->output, "connection refused");
  }
}

TEST_CASE("each new reason of a failing alias check is written immediately") {
  FakeServers servers;
  LocalState local(node());
  model::CheckDefinition check;
  check.check_id = check.name = "alias";
  check.alias_service = "web";
  REQUIRE(local.add_check(check, Source::Api).ok());
  Sync sync(local, Rng(1));
  settle(sync, servers, kStart, sync.on_replica(kStart, servers.catalog()));
  for (const char* output : {"the port is not open yet", "the port is in use"}) {
    REQUIRE(local.report_check("alias", model::CheckStatus::Critical, output).ok());
    settle(sync, servers, kStart, sync.on_local(kStart, local));
    EXPECT_EQ(servers.catalog().check(kNode.text(), "alias")->output, output);
  }
}

TEST_CASE("more changed outputs than fit a round hide no status change, and each gets its turn") {
  Host host;
  const auto id = [](std::size_t number) { return fmt::format("s{:03}", number); };
  constexpr std::size_t kChecks = 3 * kSyncObjectsMax;
  for (std::size_t i = 0; i < kChecks; ++i) host.add(id(i));
  host.update();
  const auto run_all = [&](int run) {
    for (std::size_t i = 0; i < kChecks; ++i) host.report(id(i), kPassing, std::to_string(run));
  };
  for (int run = 0; run < 3; ++run) {
    run_all(run);
    host.wait(kSyncOutputInterval);
  }
  for (std::size_t i = 0; i < kChecks; ++i) EXPECT_FALSE(host.row(id(i)).output.empty());
  run_all(3);
  host.report(id(kChecks - 1), kCritical, "refused");
  EXPECT_EQ(host.row(id(kChecks - 1)).output, "refused");
}

// The writes of one host in ten hours, if the check's output changes every 30 s.
std::size_t output_writes(Host& host, const std::string& id) {
  host.update();
  host.writes = 0;
  for (int run = 0; run < 1200; ++run) {
    host.report(id, kPassing, std::to_string(run));
    host.wait(seconds(30));
  }
  return host.writes;
}

TEST_CASE("a cluster writes outputs at a rate that does not grow with its size") {
  constexpr int kHosts = 1200;
  Host host;
  host.add("everywhere");
  host.add("small");
  host.add_check("node", "");
  std::string id = "everywhere";
  int hosts = kHosts;
  bool partial = true;
  Duration interval = kHosts * kOutputHoldPerReceiver;
  SUBCASE("a service on every host") {}
  SUBCASE("a check of a node that runs it") { id = "node"; }
  SUBCASE("any service, if all hosts hold the complete catalog") {
    id = "small";
    partial = false;
  }
  SUBCASE("a small service") {
    id = "small";
    interval = kHosts * kOutputIntervalPerNode;
  }
  SUBCASE("a small cluster") {
    hosts = 50;
    interval = kSyncOutputInterval;
  }
  host.add_hosts(hosts, "everywhere", partial);
  const auto nominal = static_cast<std::size_t>(hours(10) / interval);
  const std::size_t writes = output_writes(host, id);
  EXPECT_GE(writes, nominal * 4 / 5);
  EXPECT_LE(writes, nominal * 6 / 5);
  host.report(id, kCritical, "refused");
  EXPECT_EQ(host.row(id).output, "refused");
}

TEST_CASE("the catalog converges after random results, registrations, foreign writes and lost rounds") {
  Rng rng(7);
  Host host;
  for (int step = 0; step < 3000; ++step) {
    const std::string id = fmt::format("c{}", rng.below(6));
    const std::uint64_t action = rng.below(20);
    if (!host.local.checks().contains(id)) {
      host.add_check(id, "");
    } else if (action == 0) {
      REQUIRE(host.local.remove_check(id).ok());
    } else if (action == 1) {
      model::Check foreign = host.local.checks().find(id)->row;
      foreign.status = model::CheckStatus::Warning;
      host.servers.carry_out({model::make_command(model::RegisterCommand{.node = node(), .checks = {foreign}})});
      host.deliver(host.sync.on_replica(host.now, host.servers.catalog()));
    } else {
      REQUIRE(host.local.report_check(id, rng.below(2) == 0 ? kPassing : kCritical, std::to_string(rng.below(3))).ok());
    }
    auto round = host.sync.on_local(host.now, host.local);
    if (rng.below(20) == 0) {
      for (std::size_t i = 0; i < round.size(); ++i) (void)host.sync.on_done(host.now, error(Code::Unavailable, "no leader"));
      round.clear();
    }
    host.deliver(std::move(round));
    host.wait(milliseconds(rng.below(100)));
    for (const auto& [check_id, check] : host.local.checks())
      if (host.sync.has_synced(check_id)) REQUIRE(host.shows_status(check_id));
    if (step % 300 != 0) continue;
    host.wait(3 * kSyncOutputInterval);
    const SyncPlan plan = diff(host.local, host.servers.catalog());
    REQUIRE(plan.empty());
    REQUIRE(plan.stale_outputs.empty());
  }
}

TEST_CASE("only a check's first success changes the definition revision") {
  LocalState local = with_service("web");
  model::CheckDefinition check;
  check.check_id = check.name = "alive";
  check.ttl = seconds(10);
  REQUIRE(local.add_check(check, Source::Api).ok());
  const auto changes = [&local](model::CheckStatus status, std::string_view output) {
    const std::uint64_t before = local.definition_revision();
    REQUIRE(local.report_check("alive", status, output).value());
    return local.definition_revision() != before;
  };
  EXPECT_FALSE(changes(kCritical, "refused"));
  EXPECT(changes(kPassing, "up 1"));
  EXPECT_FALSE(changes(kPassing, "up 2"));
  EXPECT_FALSE(changes(kCritical, "refused"));
  EXPECT_FALSE(changes(kPassing, "up 1"));
  REQUIRE(local.remove_check("alive").ok());
  EXPECT_EQ(local.definition_revision(), local.revision());
}

TEST_CASE("a node with many services is registered in bounded pieces") {
  FakeServers servers;
  LocalState local(node());
  for (int i = 0; i < 200; ++i) {
    model::ServiceDefinition definition;
    definition.name = fmt::format("s{}", i);
    definition.port = 80;
    REQUIRE(local.add_service(definition, {}).ok());
  }
  Sync sync(local, Rng(1));
  auto commands = sync.on_replica(kStart, servers.catalog());
  EXPECT_LE(commands.back().registration()->services.size(), kSyncObjectsMax);
  EXPECT_EQ(settle(sync, servers, kStart, std::move(commands)), 200 / kSyncObjectsMax + 1);
  EXPECT_EQ(servers.catalog().instance_count(), 200);
}

TEST_CASE("large services are registered in pieces that fit a proposal") {
  FakeServers servers;
  LocalState local(node());
  for (int i = 0; i < 9; ++i) {
    model::ServiceDefinition definition;
    definition.name = fmt::format("s{}", i);
    definition.tags.assign(1, std::string(kLocalRowBytesMax - 1024, 't'));
    REQUIRE(local.add_service(definition, {}).ok());
  }
  Sync sync(local, Rng(1));
  auto commands = sync.on_replica(kStart, servers.catalog());
  EXPECT_LE(encode(*commands.back().registration()).size(), kSyncBytesMax + kLocalRowBytesMax);
  EXPECT_EQ(settle(sync, servers, kStart, std::move(commands)), 3);
  EXPECT_EQ(servers.catalog().instance_count(), 9);
}

TEST_CASE("what somebody else has registered on this node stays, but for this agent's checks of it") {
  FakeServers servers;
  model::RegisterCommand body{.node = node(), .services = {{.node_id = kNode, .id = "db", .name = "db"}}, .checks = {{.node_id = kNode, .check_id = "theirs"}}};
  set_owner(body, model::Owner::Catalog);
  body.checks.push_back({.node_id = kNode, .check_id = "ours", .service_id = "db"});
  servers.carry_out({model::make_command(body)});
  const SyncPlan plan = diff(LocalState(node()), servers.catalog());
  REQUIRE_EQ(plan.removals.size(), 1U);
  EXPECT_EQ(plan.removals[0].check_id, "ours");
}

TEST_CASE("a withdrawal is answered before anything is registered, and takes what was registered before it") {
  const WallTime then{seconds(100)};
  model::Node row = node();
  row.withdrawn = {{"old", then}, {"new", then}};
  FakeServers servers;
  servers.carry_out({model::make_command(model::RegisterCommand{.node = row})});
  LocalState local(node());
  REQUIRE(local.add_service({.name = "Old"}, {.now = then - seconds(1)}).ok());
  REQUIRE(local.add_service({.name = "new"}, {.now = then}).ok());
  const SyncPlan plan = diff(local, servers.catalog());
  EXPECT_FALSE(plan.registration.has_value());
  EXPECT_EQ(plan.removals.size(), 2U);
  EXPECT(local.remove_withdrawn(row) == std::vector<std::string>{"old"});
  EXPECT(local.services().contains("new"));
}

TEST_CASE("the tags of a new registration reach the catalog, although others may override them") {
  FakeServers servers;
  LocalState local(node());
  Sync sync(local, Rng(1));
  settle(sync, servers, kStart, sync.on_replica(kStart, servers.catalog()));
  for (const char* role : {"replica", "primary"}) {
    model::ServiceDefinition definition{.name = "db"};
    definition.tags = {role};
    definition.enable_tag_override = true;
    REQUIRE(local.add_service(definition, {}).ok());
    settle(sync, servers, kStart, sync.on_local(kStart, local));
    EXPECT(servers.catalog().instance(kNode, "db")->tags == definition.tags);
  }
}

TEST_CASE("host names: a node's own names need no resolver") {
  model::Node own = node();
  own.datacenter = "dc1";
  model::ServiceInstance instance;
  for (const char* name : {"host-a", "HOST-A.", "host-a.node.mesh", "host-a.node.dc1.consul."}) {
    instance.address = name;
    EXPECT_EQ(model::reachable_address(own, instance), own.address);
    EXPECT_EQ(LocalState(own).host_address(name), own.address);
  }
  for (const char* name : {"host", "host-ab", "host-a.example.com", "host-a.node.dc2.mesh", "10.0.0.9"}) {
    instance.address = name;
    EXPECT_EQ(model::reachable_address(own, instance), name);
    EXPECT_EQ(LocalState(own).host_address(name), "");
  }
}

TEST_CASE("host names: the published address lasts until the name is resolved again") {
  model::ServiceInstance row;
  row.address = "alias";
  row.tagged_addresses[std::string(model::kHostAddressTag)].address = "10.0.0.9";
  EXPECT_EQ(model::reachable_address(node(), row), "10.0.0.9");
  LocalState state(node());
  EXPECT_EQ(state.host_address("alias", &row), "10.0.0.9");
  EXPECT_EQ(state.host_address("another", &row), "");
  HostNames names;
  names.set("alias", "");
  state.set_host_names(names);
  EXPECT_EQ(state.host_address("alias", &row), "");
  row.owner = model::Owner::Catalog;
  EXPECT_EQ(model::reachable_address(node(), row), "alias");
}

}  // namespace mesh::agent::sync_test
