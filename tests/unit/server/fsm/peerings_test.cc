#include "server/fsm/apply.h"
#include "server/rpc/validate.h"
#include "tests/sim/mesh/partial_catalog.h"
#include "tests/unit/server/peering_maker.h"

namespace mesh::server::peerings_test {

using model::PeeringState;
using Rows = std::vector<model::RowChange>;

constexpr const char* kHost = "11111111-0000-4000-8000-000000000000";

bool failed_with(const model::CommandResult& result, Code code) {
  return result.code == static_cast<std::uint32_t>(code);
}

model::RowChange node_row(const std::string& id = kHost) {
  model::Node node;
  node.id = model::NodeId(id);
  node.name = "far";
  return {model::kTableNodes, id, encode(node)};
}

model::RowChange instance_row(const std::string& service, const std::string& id = "one") {
  model::ServiceInstance instance;
  instance.node_id = model::NodeId(kHost);
  instance.id = id;
  instance.name = service;
  return {model::kTableInstances, model::key_on_node(kHost, id), encode(instance)};
}

model::RowChange config_row(model::ConfigKind kind) {
  model::ConfigEntry entry;
  entry.kind = kind;
  entry.name = "web";
  return {model::kTableConfig, config_key(kind, entry.name), encode(entry)};
}

Rows web_rows(std::size_t instances) {
  Rows rows{node_row()};
  for (std::size_t i = 0; i < instances; ++i) rows.push_back(instance_row("web", std::to_string(i)));
  return rows;
}

// A cluster that has joined the peer "west".
struct Peered : Applier {
  std::string id;

  Peered() {
    run(first_init());
    id = run(join_site("west", 1)).id;
  }
  model::CommandResult send(Rows batch, std::uint32_t sequence = 0, bool more = false) {
    return run(model::PeerImportCommand{"west", id, std::move(batch), sequence, more});
  }
  void set_quota(std::uint32_t rows_max) {
    run(model::PeeringPutCommand{
        .name = "west", .id = id, .settings = model::PeeringSettings{.rows_max = rows_max}});
  }
};

TEST_CASE("a peering token works once, for one cluster, until it expires") {
  Peered at;
  const Bytes hash(32, 't');
  const std::string id =
      at.run(model::PeeringPutCommand{.name = "east", .token_hash = hash, .token_life = hours(1)}).id;
  const auto establish = [&](const Bytes& presented, int site) {
    return at.run(model::PeeringEstablishCommand{"east", id, presented, numbered_site(site)});
  };
  EXPECT(at.catalog().imported("east") == nullptr);
  EXPECT(failed_with(establish(Bytes(32, 'x'), 2), Code::Denied));
  EXPECT(failed_with(establish(hash, 1), Code::Conflict));
  SUBCASE("expired") {
    at.time += hours(1);
    EXPECT(failed_with(establish(hash, 2), Code::Denied));
  }
  SUBCASE("used") {
    REQUIRE(establish(hash, 2).applied);
    const std::uint64_t established = at.catalog().hash();
    EXPECT(establish(hash, 2).applied);
    const model::Peering east = *at.catalog().peering("east");
    const model::PeeringEstablishCommand again{"east", id, hash, numbered_site(2)};
    EXPECT(check_peering_token(east, again, at.time).value() == model::PeeringTokenUse::Repeated);
    EXPECT(!check_peering_token(east, again, at.time + hours(2)).ok());
    EXPECT(failed_with(establish(hash, 3), Code::Denied));
    EXPECT(failed_with(establish("", 2), Code::Denied));
    EXPECT_EQ(at.catalog().hash(), established);
    EXPECT(at.catalog().peering_of_cluster(numbered_site(2).site.cluster_id) == at.catalog().peering("EAST"));
  }
}

TEST_CASE("a write changes only the peering settings that it names") {
  Peered at;
  const auto put = [&](const model::PeeringSettings& settings, std::uint32_t kept) {
    REQUIRE(at.run(model::PeeringPutCommand{
                       .name = "west", .id = at.id, .settings = settings, .kept_settings = kept})
                .applied);
  };
  model::PeeringSettings expected{
      .mode = model::PeerMode::Sibling, .role = "reader", .remote_addresses = {"192.0.2.1:8304"}};
  put(expected, 0);
  put({.mode = model::PeerMode::Partner}, ~model::kKeepPeerMode);
  put({.mode = model::PeerMode::Sibling, .rows_max = 7}, ~model::kKeepPeerRowsMax);
  put({}, ~model::kKeepPeerRemoteAddresses);
  expected = {.role = "reader", .rows_max = 7};
  EXPECT(at.catalog().peering("west")->settings == expected);
}

TEST_CASE("released servers never receive a peering command") {
  EXPECT_EQ(make_command(model::PeeringPutCommand{}).level, 3);
  EXPECT_EQ(make_command(model::PeerImportCommand{}).level, 3);
  EXPECT_EQ(make_command(model::MeshGatewayPutCommand{}).level, 3);
}

TEST_CASE("aliases, clusters and root keys are unique") {
  Peered at;
  for (const char* alias : {"", "East", "a/b", "dc1", "service", "peer"})
    EXPECT(failed_with(at.run(join_site(alias, 2)), Code::Invalid));
  EXPECT(failed_with(at.run(join_site("west", 2)), Code::Conflict));
  model::PeeringPutCommand own = join_site("east", 2);
  own.remote->site.trust_domain = first_init().cluster_id + ".mesh";
  EXPECT(failed_with(at.run(own), Code::Invalid));
  own.remote->site.cluster_id = first_init().cluster_id;
  EXPECT(failed_with(at.run(own), Code::Conflict));

  REQUIRE(at.run(join_site("east", 2)).applied);
  for (const std::string key : {"key-2", "local-key", "rotated"}) {
    model::PeeringUpdateCommand update{"west", at.id, numbered_site(1), {}};
    update.remote->root_keys.push_back(key);
    EXPECT_EQ(at.run(update).applied, key == "rotated");
  }
  EXPECT(
      failed_with(at.run(model::PeeringUpdateCommand{"west", at.id, numbered_site(3), {}}), Code::Conflict));
  for (int i = 3; i <= 64; ++i) REQUIRE(at.run(join_site(fmt::format("p{}", i), i)).applied);
  EXPECT(failed_with(at.run(join_site("extra", 65)), Code::Overloaded));
}

TEST_CASE("a peer's root counts as expired only if it disappears on schedule") {
  Peered at;
  const auto replace_root = [&](const std::string& key, Duration life) {
    model::PeeringUpdateCommand update{"west", at.id, numbered_site(1), {}};
    update.remote->root_keys = {key};
    update.remote->site.root_expiries[key] = at.time + life;
    REQUIRE(at.run(update).applied);
    return at.catalog().peering("west")->expired_root_keys;
  };
  EXPECT(replace_root("revoked", hours(1)).empty());
  for (int i = 0; i < 2; ++i) EXPECT(replace_root("expired", minutes(1)).empty());
  EXPECT(replace_root("next", minutes(1)) == std::vector<std::string>{"expired"});
  for (int i = 0; i < 20; ++i) EXPECT(replace_root(std::to_string(i), minutes(1)).size() <= 16);
}

TEST_CASE("an import is visible under its key and changes no local table") {
  Peered at;
  at.run(registration("near", "web"));
  const model::Catalog before = at.catalog();
  REQUIRE(at.send({instance_row("Web"), node_row(), config_row(model::ConfigKind::ServiceResolver)}).applied);
  const model::Catalog& after = at.catalog();
  for (const model::RowChange& row : after.changes_since(before))
    EXPECT(row.table_id > model::kTablePeerings);
  EXPECT_EQ(before.imported("west")->import_rows(), 0);
  EXPECT_EQ(after.instances_of("peer/west/web").at(0).node->name, "far");
  EXPECT_EQ(after.instances_of("web").size(), 1);
  EXPECT_EQ(after.service_health_index("peer/west/web"), at.index);
  EXPECT(after.imported("west")->config_entry(model::ConfigKind::ServiceResolver, "web") != nullptr);
  EXPECT(after.service_presence("peer/east/web") == model::Presence::Absent);
  EXPECT_EQ(after.mesh_names().size(), 1);
  EXPECT_EQ(after.imported_names().at(0)->service, "peer/west/web");
  EXPECT(after.mesh_name_at(kImportedAddressFirst) == after.imported_names().at(0));
}

TEST_CASE("a large import appears atomically, and its deletion ends trust before the rows are gone") {
  Peered at;
  for (const auto& batch : import_batches(*at.catalog().peering("west"), web_rows(600))) {
    EXPECT_FALSE(at.catalog().has_service("peer/west/web"));
    REQUIRE(at.run(batch).applied);
  }
  EXPECT_EQ(at.catalog().instance_count("peer/west/web"), 600);
  EXPECT_EQ(at.state().staged_imports().size(), 0);

  const model::PeeringDeleteCommand removal{"west", at.id};
  at.run(removal);
  EXPECT(at.catalog().peering("west")->status.state == PeeringState::Deleting);
  EXPECT_FALSE(at.catalog().has_service("peer/west/web"));
  EXPECT(at.catalog().mesh_name_at(kImportedAddressFirst) == nullptr);
  EXPECT(failed_with(at.send({node_row()}), Code::Precondition));
  at.run(removal);
  REQUIRE(at.run(join_site("west", 2)).applied);
  EXPECT(failed_with(at.send({node_row()}), Code::NotFound));
  at.run(removal);
  REQUIRE(at.catalog().imported("west") != nullptr);
  EXPECT_EQ(at.catalog().imported("west")->import_bytes(), 0);
  EXPECT(at.catalog().imported_names().empty());
}

TEST_CASE("a restarted import discards what was staged") {
  Peered at;
  REQUIRE(at.send({instance_row("old")}, 0, true).applied);
  EXPECT(failed_with(at.send({}, 2), Code::Conflict));
  REQUIRE(at.send({node_row()}).applied);
  EXPECT(failed_with(at.send({}, 1), Code::Conflict));
  EXPECT_EQ(at.catalog().imported("west")->import_rows(), 1);
}

TEST_CASE("an import over its quota is rejected, and existing rows can still change") {
  Peered at;
  at.set_quota(4);
  REQUIRE(at.send(web_rows(3)).applied);
  const std::uint64_t hash = at.catalog().hash();
  EXPECT(failed_with(at.send({instance_row("db")}), Code::Overloaded));
  EXPECT(failed_with(at.send(web_rows(8), 0, true), Code::Overloaded));
  EXPECT_EQ(at.catalog().hash(), hash);
  at.set_quota(1);
  EXPECT(at.send({instance_row("db", "0")}).applied);

  at.set_quota(100);
  EXPECT(at.send({instance_row("db", std::string(100'000, 'a'))}).applied);
  EXPECT(failed_with(at.send({instance_row("db", std::string(100'000, 'b'))}), Code::Overloaded));
  for (std::size_t i = 0; i <= model::kImportNodeChecksMax; ++i) {
    model::Check check;
    check.node_id = model::NodeId(kHost);
    check.check_id = std::to_string(i);
    const model::RowChange row{model::kTableChecks, model::key_on_node(kHost, check.check_id), encode(check)};
    EXPECT_EQ(at.send({row}).applied, i < model::kImportNodeChecksMax);
  }
}

TEST_CASE("the instances of an imported node are limited") {
  Peered at;
  for (const auto& batch :
       import_batches(*at.catalog().peering("west"), web_rows(model::kImportNodeInstancesMax)))
    REQUIRE(at.run(batch).applied);
  EXPECT(failed_with(at.send({instance_row("db", "extra")}), Code::Overloaded));
}

TEST_CASE("a malformed imported row rejects its whole batch") {
  Peered at;
  const std::uint64_t hash = at.catalog().hash();
  const Bytes node = *node_row().value;
  for (const model::RowChange& bad : Rows{{model::kTableRoots, "", ""},
                                          {model::kTableImportedNodes, kHost, node},
                                          {model::kTableNodes, "other", node},
                                          {model::kTableNodes, kHost, "\xff"},
                                          {model::kTableNodes, kHost, node + node},
                                          node_row(""),
                                          node_row("peer/east/a"),
                                          node_row({"a\0b", 3}),
                                          instance_row("peer/east/web"),
                                          instance_row("web", ""),
                                          config_row(model::ConfigKind::ServiceRouter)})
    EXPECT(failed_with(at.send({instance_row("db", "good"), bad}), Code::Invalid));
  EXPECT(failed_with(at.send(web_rows(model::kImportBatchRowsMax)), Code::Invalid));
  EXPECT_EQ(at.catalog().hash(), hash);
}

TEST_CASE("a peer that churns service names reuses its own oldest address") {
  Peered at;
  Transaction tx(at.state(), {at.index + 1, at.time, {}});
  for (std::uint32_t i = 0; i < model::kImportedNamesMax; ++i) {
    const model::Name name{.service = fmt::format("peer/west/s{}", i),
                           .address = model::mesh_address_text(kImportedAddressFirst + i),
                           .released_at = at.time - seconds(i == 7 ? 2 : 1)};
    tx.put(model::kTableImportedNames, name.service, encode(name));
  }
  const Rows rows{instance_row("fresh"), instance_row("s1", "two")};
  REQUIRE(server::apply(tx, model::PeerImportCommand{"west", at.id, rows, 0, false}).ok());
  EXPECT_EQ(tx.catalog().imported_name_rows().size(), model::kImportedNamesMax);
  EXPECT_EQ(tx.catalog().mesh_name("peer/west/fresh")->address, "127.160.0.8");
  EXPECT_EQ(tx.catalog().mesh_name("peer/west/s1")->address, "127.160.0.2");
}

TEST_CASE("reachability follows the health of the gateways that have a link") {
  Peered at;
  Transaction tx(at.state(), {at.index + 1, at.time, {}});
  const auto run = [&](const auto& body) {
    REQUIRE(server::apply(tx, body).ok());
    update_mesh_gateways(tx);
    return tx.catalog().peer_reachable("west");
  };
  const model::NodeId first(kHost);
  const model::NodeId second("second");
  model::MeshGatewayPutCommand put{
      .gateway = {.node_id = first, .address = "10.0.0.1:8304", .linked_peers = {"west"}}};
  EXPECT_FALSE(server::apply(tx, put).ok());
  for (const model::NodeId& id : {first, second})
    tx.insert(model::kTableMembers, id.text(), model::Member{.node_id = id});
  REQUIRE(tx.put_foreign(node_row()).ok());
  EXPECT(run(put));
  EXPECT_FALSE(run(model::NodeHealthCommand{{{.node_id = first, .status = model::CheckStatus::Critical}}}));
  EXPECT(run(model::NodeHealthCommand{{{.node_id = first, .status = model::CheckStatus::Passing}}}));
  model::MeshGatewayPutCommand dedicated{.gateway = {.node_id = second, .dedicated = true}};
  EXPECT(run(dedicated));
  EXPECT_FALSE(tx.catalog().linked_gateways("west").at(0)->dedicated);
  dedicated.gateway.linked_peers = {"west"};
  EXPECT(run(dedicated));
  EXPECT_EQ(tx.catalog().linked_gateways("west").size(), 1);
  EXPECT(tx.catalog().linked_gateways("west").at(0)->dedicated);
  EXPECT(run(model::MemberRevokeCommand{.node_id = second}));
  EXPECT_FALSE(run(model::PeeringDeleteCommand{"west", at.id}));
  EXPECT(tx.catalog().mesh_gateways().empty());

  put.gateway.external_addresses = {"gateway.example.com:443", "[::1]:8304"};
  EXPECT(validate(make_command(put)).ok());
  for (const char* bad : {"", "8304", "host", "host:0", "a b:1"}) {
    put.gateway.external_addresses = {bad};
    EXPECT_FALSE(validate(make_command(put)).ok());
  }
}

// Reloads the state from its rows, read in pieces of `bytes`.
void reload(Applier& at, std::size_t bytes) {
  const State saved = at.state();
  std::uint64_t hash = 0;
  std::pair<model::TableId, Bytes> last;
  at.machine.begin_load();
  for (model::RowCursor cursor; !cursor.done;) {
    for (const model::RowChange& row : saved.next_rows(cursor, bytes)) {
      const std::pair place(row.table_id, row.key);
      REQUIRE((std::exchange(last, place) < place));
      hash += row_hash(row.table_id, row.key, *row.value);
      REQUIRE(at.machine.load({row.table_id.value(), row.key, *row.value}).ok());
    }
  }
  REQUIRE(at.machine.end_load(raft::Index(at.index)).ok());
  REQUIRE_EQ(hash, saved.hash());
}

void expect_change_is_noticed(const model::Catalog& before, const model::Catalog& after,
                              const std::string& key) {
  CAPTURE(key);
  EXPECT_EQ(after.mesh_name(key) != nullptr, after.has_service(key));
  EXPECT_GE(after.service_health_index(key), before.service_health_index(key));
  if (sim::service_rows(before, key) == sim::service_rows(after, key)) return;
  EXPECT_GT(after.service_health_index(key), before.service_health_index(key));
  EXPECT(after.services_changed_since(before).contains(key));
}

TEST_CASE("random imports wake their readers and survive restarts, journals and snapshots") {
  Rng rng(37);
  RandomPeers peers;
  Applier leader;
  Applier follower;
  leader.run(first_init());
  follower.apply(leader.payloads.back());
  model::Catalog cached;
  for (int step = 0; step < 200; ++step) {
    CAPTURE(step);
    const model::Catalog before = leader.catalog();
    REQUIRE_EQ(leader.run(peers.next(rng, before)).message, "");
    const model::Catalog& after = leader.catalog();
    follower.apply(leader.payloads.back());
    REQUIRE_EQ(follower.state().hash(), leader.state().hash());
    REQUIRE_EQ(before.with_changes({leader.index, after.changes_since(before)})->hash(), after.hash());
    for (const char* alias : RandomPeers::kAliases) {
      EXPECT_EQ(follower.catalog().stored_import(alias).import_bytes(),
                after.stored_import(alias).import_bytes());
      expect_change_is_noticed(before, after, fmt::format("peer/{}/s{}", alias, rng.below(4)));
    }
    if (rng.below(8) != 0) continue;
    reload(follower, 1 + rng.below(300));
    model::RowCursor cursor;
    cached = *cached.with_snapshot(leader.index, after.next_rows(cursor, SIZE_MAX));
    REQUIRE_EQ(cached.hash(), after.hash());
  }
}

TEST_CASE("a name that only routes to a peer gets a mesh address and the ports of the import") {
  Peered at;
  const auto import_port = [&](std::uint16_t port) {
    model::RowChange row = instance_row("web");
    auto instance = decode<model::ServiceInstance>(*row.value).value();
    instance.ports.emplace_back().port = port;
    row.value = encode(instance);
    REQUIRE(at.send({node_row(), row}).applied);
  };
  model::ConfigPutCommand put;
  put.entry.kind = model::ConfigKind::ServiceResolver;
  put.entry.name = "web";
  SUBCASE("a redirect that is written before the import") {
    put.entry.redirect.datacenter = "west";
    REQUIRE(at.run(put).applied);
    EXPECT(at.catalog().mesh_name("web") == nullptr);
    import_port(9000);
  }
  SUBCASE("a failover that is written after the import") {
    import_port(9000);
    EXPECT(at.catalog().mesh_name("web") == nullptr);
    put.entry.failover["*"].datacenters = {"west"};
    REQUIRE(at.run(put).applied);
  }
  REQUIRE(at.catalog().mesh_name("web") != nullptr);
  const std::string address = at.catalog().mesh_name("web")->address;
  import_port(8000);
  const model::Name name = *at.catalog().mesh_name("web");
  EXPECT_EQ(name.address, address);
  EXPECT_EQ(name.ports.at(0).mesh_port, 8000);
  EXPECT_EQ(name.ports.at(1).mesh_port, 9000);
  REQUIRE(at.run(model::ConfigDeleteCommand{put.entry.kind, "web"}).applied);
  EXPECT(at.catalog().mesh_name("web") == nullptr);
}

}  // namespace mesh::server::peerings_test
