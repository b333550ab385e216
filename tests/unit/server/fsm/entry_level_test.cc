// The entry settings of command level 4 in clusters with older servers or agents.
#include "model/rpc/entry_level.h"

#include "base/schema/message_yaml.h"
#include "model/routing/route_chain.h"
#include "server/state/agent_levels.h"
#include "server/state/levels.h"
#include "tests/test.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::entry_level_test {

constexpr std::string_view kDirect =
    "{kind: service-defaults, name: db, transparent_proxy: {dialed_directly: true}}";
constexpr std::string_view kVariable =
    "{kind: service-router, name: web, routes: [{destination: "
    "{request_headers: {set: {x: '%DOWNSTREAM_REMOTE_ADDRESS%'}}}}]}";

model::Command put(std::string_view yaml) {
  std::vector<YamlFinding> findings;
  auto entry = from_yaml<model::ConfigEntry>(parse_yaml(yaml, "f", findings), "f", findings);
  REQUIRE(findings.empty());
  return model::make_command(model::ConfigPutCommand{.entry = std::move(entry)});
}

model::Command gateway(std::string_view tls) {
  return put(fmt::format("{{kind: api-gateway, name: e, listeners: [{{name: a, port: 1, tls: {}}}]}}", tls));
}

struct Cluster : Applier {
  explicit Cluster(std::uint32_t level) {
    model::InitCommand init = first_init();
    init.level = level;
    REQUIRE_EQ(run(init).code, 0);
    model::JoinTokenPutCommand body;
    body.token.id = "token";
    body.token.secret_hash = "hash";
    body.token.uses_left = 9;
    body.token.expires_at = WallTime(hours(24));
    REQUIRE_EQ(run(body).code, 0);
  }

  model::CommandResult join_at_level_3() {
    const model::NodeId id("00000002-0000-4000-8000-000000000000");
    model::AdmitCommand body{.token_id = "token", .secret_hash = "hash", .command_level = 3};
    body.member.node_id = id;
    body.member.name = "old-host";
    body.leaf = {.serial = "f2", .node_id = id, .not_after = WallTime(hours(24))};
    return run(body);
  }

  // As the leader does it. Returns the warning.
  std::string write(model::Command command) {
    std::string warning = drop_settings_for_older_hosts(state(), command);
    REQUIRE(check_level(state(), command).ok());
    REQUIRE_EQ(run(command).message, "");
    return warning;
  }
};

TEST_CASE("a header value is level 4 wherever it stands if release 0.2 rejected it") {
  for (const std::string_view place :
       {"{kind: service-router, name: a, routes: [{destination: {response_headers: {add: {x: '@'}}}}]}",
        "{kind: service-splitter, name: a, splits: [{weight: 100, request_headers: {set: {x: '@'}}}]}",
        "{kind: ingress-gateway, name: a, listeners: [{services: [{request_headers: {set: {x: '@'}}}]}]}",
        "{kind: http-route, name: a, rules: [{filters: {headers: [{set: {x: '@'}}]}}]}",
        "{kind: http-route, rules: [{services: [{response_filters: {headers: [{set: {x: '@'}}]}}]}]}"}) {
    CAPTURE(place);
    const auto level = [place](const std::string& value) {
      return put(std::string(place).replace(place.find('@'), 1, value)).level;
    };
    EXPECT_EQ(level(std::string(511, 'v') + "%"), 2U);
    for (const std::string& value : {std::string(513, 'v'), std::string("%%"), std::string("%20%20")})
      EXPECT_EQ(level(value), 4U);
  }
}

TEST_CASE("a migration or restore has the level of its entries") {
  for (const model::Command& command : {put(kDirect), put("{kind: service-defaults, name: db}")}) {
    const model::ConfigEntry& entry = command.config_put()->entry;
    const bool is_new = command.level == 4;
    EXPECT_EQ(model::make_command(model::MigrateCommand{.items = {{.entry = entry}}}).level,
              is_new ? 4U : 3U);
    model::ChangeSet rows;
    rows.rows.push_back({model::kTableConfig, config_key(entry.kind, entry.name), encode(entry)});
    EXPECT_EQ(model::make_command(model::RestoreCommand{.rows = encode(rows)}).level, is_new ? 4U : 1U);
  }
}

TEST_CASE("settings that an older agent would misapply and that agent exclude each other") {
  for (const model::Command& command :
       {put(kVariable), gateway("{min_version: TLSv1_3}"), gateway("{max_version: TLSv1_2}"),
        gateway("{cipher_suites: [TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256]}"),
        gateway("{certificates: [a, b]}"),
        put("{kind: ingress-gateway, name: e, listeners: [{port: 1, protocol: http, services: ['*']}]}")}) {
    model::Command unchanged = command;
    drop_optional_settings(unchanged);
    EXPECT(unchanged == command);
    EXPECT_FALSE(check_level(Cluster(3).state(), command).ok());
    Cluster mixed(4);
    REQUIRE_EQ(mixed.join_at_level_3().code, 0);
    EXPECT(mixed.run(command).message.find("old-host") != std::string::npos);
    Cluster upgraded(4);
    EXPECT_EQ(upgraded.write(command), "");
    EXPECT(upgraded.join_at_level_3().message.find("cannot enforce") != std::string::npos);
  }
}

TEST_CASE("restored level 4 settings are checked against the members, but only from level 4") {
  const model::ConfigEntry entry = put(kVariable).config_put()->entry;
  for (const std::uint32_t level : {3U, 4U}) {
    Cluster cluster(level);
    REQUIRE_EQ(cluster.join_at_level_3().code, 0);
    State restored = cluster.state();
    REQUIRE(
        restored.change({model::kTableConfig, config_key(entry.kind, entry.name), encode(entry)}, 99).ok());
    EXPECT_EQ(check_restored_rules(restored).ok(), level == 3);
    EXPECT_EQ(check_agent_level(restored, "host", 3, {}).ok(), level == 3);
  }
}

TEST_CASE("optional settings are dropped while a server or agent is older") {
  Cluster pinned(3), mixed(4);
  REQUIRE_EQ(mixed.join_at_level_3().code, 0);
  EXPECT(pinned.write(put(kDirect)).find("command level 4") != std::string::npos);
  EXPECT(mixed.write(put(kDirect)).find("old-host") != std::string::npos);
  for (Cluster* cluster : {&pinned, &mixed}) {
    EXPECT_FALSE(is_dialed_directly(cluster->catalog(), "db"));
    EXPECT_EQ(cluster->write(gateway("{min_version: TLSv1_2, max_version: TLSv1_3}")), "");
    for (const model::ConfigEntry* entry : cluster->catalog().config_entries())
      EXPECT_FALSE(has_optional_settings(*entry));
  }
}

TEST_CASE("a limit that is dropped for an older agent is named in a warning") {
  Cluster mixed(4);
  REQUIRE_EQ(mixed.join_at_level_3().code, 0);
  EXPECT(mixed.write(put("{kind: service-defaults, name: db, max_inbound_connections: 5}"))
             .starts_with("MaxInboundConnections has no effect yet and was not stored, because"));
  EXPECT(mixed
             .write(put("{kind: ingress-gateway, name: e, defaults: {max_connections: 9}, listeners: [{port: "
                        "1, services: [{name: db, max_connections: 5}]}]}"))
             .starts_with("Defaults, MaxConnections have no effect yet"));
  for (const model::ConfigEntry* entry : mixed.catalog().config_entries())
    EXPECT_FALSE(has_optional_settings(*entry));
}

TEST_CASE("DialedDirectly of service-defaults overrides proxy-defaults, also after an older agent joins") {
  Cluster cluster(4);
  EXPECT_EQ(
      cluster.write(put("{kind: proxy-defaults, name: global, transparent_proxy: {dialed_directly: true}}")),
      "");
  REQUIRE_EQ(cluster.join_at_level_3().code, 0);
  cluster.write(put("{kind: service-defaults, name: web, protocol: http}"));
  cluster.write(put("{kind: service-defaults, name: db, transparent_proxy: {dialed_directly: false}}"));
  EXPECT(is_dialed_directly(cluster.catalog(), "web"));
  EXPECT_FALSE(is_dialed_directly(cluster.catalog(), "db"));
  EXPECT_FALSE(is_dialed_directly(cluster.catalog(), "peer/west/web"));
}

TEST_CASE("a route waits for its gateway only if every server and agent is upgraded") {
  const model::Command route = put("{kind: http-route, name: r, parents: [e]}");
  Cluster pinned(3), mixed(4), upgraded(4);
  EXPECT_EQ(pinned.run(route).message, "the http-route r: there is no api-gateway e");
  REQUIRE_EQ(mixed.join_at_level_3().code, 0);
  EXPECT(mixed.run(route).message.find("old-host") != std::string::npos);
  EXPECT_EQ(upgraded.run(route).message, "");
  REQUIRE_EQ(upgraded.join_at_level_3().code, 0);
  EXPECT_EQ(upgraded.run(put("{kind: api-gateway, name: other}")).message, "");
}

TEST_CASE("the written form of entries and the order of sources are dropped while a host is older") {
  Cluster pinned(3), mixed(4), upgraded(4);
  REQUIRE_EQ(mixed.join_at_level_3().code, 0);
  const model::ConfigEntry entry{.kind = model::ConfigKind::ServiceDefaults,
                                 .name = "db",
                                 .written = R"({"Mode":"direct"})",
                                 .numeric_durations = true};
  const model::Intention rule{.source = "web", .destination = "db", .position = 7};
  for (Cluster* cluster : {&pinned, &mixed, &upgraded}) {
    cluster->write(model::make_command(model::ConfigPutCommand{.entry = entry}));
    cluster->write(model::make_command(model::IntentionUpsertCommand{.intention = rule}));
    EXPECT_EQ(has_optional_settings(*cluster->catalog().config_entry(entry.kind, "db")),
              cluster == &upgraded);
    EXPECT_EQ(cluster->catalog().intention_between("web", "db")->position, cluster == &upgraded ? 7U : 0U);
  }
}

}  // namespace mesh::server::entry_level_test
