#include "model/acl/rights.h"

#include "model/acl/permit.h"
#include "tests/random_command.h"
#include "tests/test.h"

namespace mesh::model::rights_test {

using enum AclResource;

struct Site {
  explicit Site(AclMode mode = AclMode::Deny) { put(kTableCluster, {}, encode(Cluster{.acl_mode = mode})); }

  void put(TableId table, Bytes key, Bytes value) { REQUIRE(catalog.change({table, std::move(key), std::move(value)}, 1).ok()); }
  void put(AclObject object) {
    object.rules = rules_of(AclObject{.kind = AclKind::Policy, .name = "p", .text = object.text}, "dc1").value();
    put(kTableAcl, acl_key(object.kind, object.id), encode(object));
  }
  // Of a token with a policy for each text; the last one through a role.
  Rights rights(std::vector<std::string> texts) {
    AclObject token{.id = "t", .roles = {{.id = "r"}}};
    for (std::size_t i = 0; i < texts.size(); ++i) {
      put({.kind = AclKind::Policy, .id = std::to_string(i), .text = texts[i]});
      if (i + 1 < texts.size()) token.policies.push_back({.id = std::to_string(i)});
    }
    put({.kind = AclKind::Role, .id = "r", .policies = {{.id = std::to_string(texts.size() - 1)}, {.id = "gone"}}});
    put(token);
    return {catalog, "t", {}};
  }

  Catalog catalog;
};

TEST_CASE("the exact rule wins, then the longest prefix, then deny over write over read") {
  Site site;
  const Rights rights = site.rights({R"(key_prefix "" { policy = "read" } key_prefix "a/" { policy = "write" } key "a/x" { policy = "read" }
                                        key_prefix "b/" { policy = "write" } service "web" { policy = "read" })",
                                     R"({"key_prefix": {"b/": {"policy": "deny"}}, "service": [{"Web": [{"policy": "write"}]}], "operator": "read"})"});
  const std::pair<Need, bool> cases[] = {{to_read(Key, "z"), true},        {to_write(Key, "z"), false},    {to_write(Key, "a/y"), true},
                                         {to_write(Key, "a/x"), false},    {to_write(Key, "a/xy"), true},  {to_write(Key, "A/y"), false},
                                         {to_read(Key, "b/1"), false},     {to_write(Service, "WEB"), true}, {to_read(Service, "web2"), false},
                                         {to_read(Mesh), true},            {to_write(Mesh), false},        {to_read(Intention, "web"), true},
                                         {to_write(Intention, "web"), false}, {to_read(Acl), false}};
  for (const auto& [need, allowed] : cases) {
    const std::string input(need.name);
    CAPTURE(input);
    EXPECT_EQ(rights.allows(need), allowed);
  }
  EXPECT_FALSE(rights.allows({Key, AclAccess::Write, "a/", Need::Of::All}));  // not a/x
  EXPECT(rights.allows({Key, AclAccess::Write, "a/y", Need::Of::All}));
  EXPECT(rights.allows({Key, AclAccess::Write, "", Need::Of::Some}));
  EXPECT_FALSE(rights.allows({Key, AclAccess::Read, "b/", Need::Of::Some}));
  EXPECT(rights.allows(intentions_to("*", AclAccess::Read)));
  EXPECT_FALSE(rights.allows(intentions_to("*", AclAccess::Write)));
}

TEST_CASE("no mode overrides a rule that denies, or gives what makes identity; migrating notes what it lets pass") {
  for (const AclMode mode : {AclMode::Allow, AclMode::Migrating}) {
    Site site(mode);
    Rights rights = site.rights({R"(key "a" { policy = "deny" })"});
    EXPECT(rights.require(to_write(Key, "b")).ok());
    EXPECT_EQ(rights.refusal().find("'key:write' on \"b\"") != std::string::npos, mode == AclMode::Migrating);
    EXPECT_FALSE(rights.refused());
    EXPECT(error_text(rights.require(to_read(Key, "a"))).ends_with("a rule denies it: meshctl acl token show t"));
    EXPECT_FALSE(rights.allows(by_rule(to_write(Acl))));
    EXPECT_FALSE(Rights(site.catalog, "gone", {}).allows(to_read(Key, "b")));
  }
}

TEST_CASE("a rule that lets read forbids writing where the mode is allow; not while migrating, nor that of builtin/discovery") {
  for (const AclMode mode : {AclMode::Allow, AclMode::Migrating, AclMode::Deny}) {
    Site site(mode);
    EXPECT_EQ(site.rights({R"(key "a" { policy = "read" })"}).allows(to_write(Key, "a")), mode == AclMode::Migrating);
    const Rights anonymous(site.catalog, kAnonymousAccessor, {});
    EXPECT_EQ(anonymous.allows(to_write(Service, "web")), mode != AclMode::Deny);
    EXPECT_EQ(anonymous.allows(intentions_to("*", AclAccess::Write)), mode != AclMode::Deny);
    EXPECT_FALSE(anonymous.allows(by_rule(to_write(Service, "web"))));
  }
}

TEST_CASE("a refusal names who, what, and the command that grants it") {
  Site site;
  EXPECT(Site().rights({""}).require(to_write(Key, "a")).error().cause == ErrorCause::MissingPermission);
  EXPECT_EQ(error_text(site.rights({""}).require(to_write(Key, "it's"))),
            "Permission denied: token with AccessorID 't' lacks permission 'key:write' on \"it's\"; to grant it: meshctl acl grant t key:write 'it'\\''s'");
}

TEST_CASE("a token has no rights from its expiry on") {
  Site site(AclMode::Allow);
  site.put({.id = "t", .policies = {{.id = std::string(kManagementPolicyId)}}, .expires_at = WallTime(seconds(9))});
  EXPECT(Rights(site.catalog, "t", WallTime(seconds(8))).allows(by_rule(to_write(Acl))));
  EXPECT_FALSE(Rights(site.catalog, "t", WallTime(seconds(9))).allows(to_read(Node, "a")));
}

TEST_CASE("an empty access level counts as omitted where Consul accepts one") {
  EXPECT(parse_acl_rules(R"(operator = "")")->empty());
  EXPECT(*parse_acl_rules(R"(service "a" { policy = "write" intentions = "" })") ==
         *parse_acl_rules(R"(service "a" { policy = "write" })"));
  for (const char* text : {R"(key "a" { policy = "" })", "operator {}"})
    EXPECT(outcome_of(parse_acl_rules(text)) == Code::Invalid);
}

TEST_CASE("an empty name in Datacenters matches no datacenter") {
  EXPECT(rules_of({.services = {{"web", {""}}}}, "dc1")->empty());
  EXPECT_FALSE(rules_of({.nodes = {{.name = "a"}}}, "dc1")->empty());
}

TEST_CASE("only a token's description must be one short line") {
  for (const std::string& text : {std::string("two\nlines\n"), std::string(300, 'd')}) {
    EXPECT(rules_of({.kind = AclKind::Role, .name = "a", .description = text}, "dc1").ok());
    EXPECT_FALSE(rules_of({.description = text}, "dc1").ok());
  }
  EXPECT_FALSE(rules_of({.kind = AclKind::Role, .name = "a", .description = "\x1b[2J"}, "dc1").ok());
}

TEST_CASE("rules that are wrong are told with their place, and a name cannot smuggle one in") {
  EXPECT_EQ(error_text(parse_acl_rules("\nservce \"a\" { policy = \"read\" }")), "Rules:2:1: servce is not a known resource (did you mean service?)");
  for (const char* text : {R"(key = "read")", R"(key "a" {})", R"(node "a" { policy = "list" })", R"(acl_prefix = "read")", R"(key "a" { policy = "read", intentions = "read" })"})
    EXPECT(outcome_of(parse_acl_rules(text)) == Code::Invalid);
  EXPECT(outcome_of(rules_of({.services = {{.name = "a\" { policy = \"read\" } acl = \"write\" #"}}}, "dc1")) == Code::Invalid);
  EXPECT(rules_of({.services = {{"web", {"dc2"}}}}, "dc1")->empty());
}

TEST_CASE("a registration needs the rights to what it replaces, too") {
  Site site;
  const model::Node node{.id = NodeId("n"), .name = "a", .address = "10.0.0.1"};
  site.put(kTableNodes, "n", encode(node));
  site.put(kTableInstances, key_on_node("n", "db"), encode(ServiceInstance{.node_id = node.id, .id = "db", .name = "db"}));
  site.put(kTableChecks, key_on_node("n", "c"), encode(Check{.node_id = node.id, .check_id = "c", .service_id = "db"}));
  Rights rights = site.rights({R"(service "web" { policy = "write" })"});
  const auto may = [&](auto body) { return permit(rights, site.catalog, make_command(std::move(body))).ok(); };
  EXPECT(may(registration("a", "web")));
  EXPECT_FALSE(may(registration("b", "web")));        // a new node
  EXPECT_FALSE(may(registration("a", "web", "db")));  // the id of another service
  RegisterCommand moved = registration("a", "web"), checked = moved, of_node = moved;
  moved.node.address = "10.6.6.6";
  checked.checks = {{.check_id = "c", .service_id = "web"}};
  of_node.checks = {{.check_id = "d"}};
  for (const RegisterCommand& body : {moved, checked, of_node}) EXPECT_FALSE(may(body));
  EXPECT_FALSE(may(DeregisterCommand{.node = "a"}));
  EXPECT_FALSE(may(DeregisterCommand{.node = "a", .check_id = "c"}));
  EXPECT_FALSE(may(TxnCommand{{{.verb = TxnVerb::Delete, .row = {.node = node, .service = ServiceInstance{.id = "db"}}}}}));
  EXPECT_FALSE(may(TxnCommand{{{.verb = TxnVerb::GetTree, .row = {.kv = KvEntry{}}}}}));
}

TEST_CASE("after a migration from a Consul with ACLs, entries also need the service permissions that Consul requires") {
  const std::pair<std::optional<Migration>, bool> cases[] = {
      {std::nullopt, true},
      {Migration{.phase = MigrationPhase::Complete, .counts = {{"key", 1}}, .synced_at = WallTime(seconds(1))}, true},
      {Migration{.phase = MigrationPhase::Complete, .counts = {{"token", 1}}, .synced_at = WallTime(seconds(1))}, false},
      {Migration{.phase = MigrationPhase::Copying}, false}};
  for (const auto& [migration, allowed] : cases) {
    Site site;
    site.put(kTableCluster, {}, encode(Cluster{.acl_mode = AclMode::Deny, .migration = migration}));
    Rights rights = site.rights({R"(operator = "read" service "web" { policy = "write" } service "api" { policy = "read" })"});
    const auto redirects_to = [&](const char* service) {
      const ConfigEntry entry{.kind = ConfigKind::ServiceResolver, .name = "web", .redirect = {.service = service}};
      return permit(rights, site.catalog, make_command(ConfigPutCommand{.entry = entry})).ok();
    };
    EXPECT(redirects_to("api"));
    EXPECT_FALSE(redirects_to("db"));
    EXPECT(rights.allows(need_of(ConfigKind::IngressGateway, "api", AclAccess::Read)));
    for (const ConfigKind kind : {ConfigKind::IngressGateway, ConfigKind::TerminatingGateway, ConfigKind::ApiGateway})
      EXPECT(rights.require(need_of(kind, "edge", AclAccess::Read)).ok() == allowed);
    EXPECT((rights.refusal().find("'service:read' on \"edge\"") == std::string::npos) == allowed);
  }
}

TEST_CASE("after a migration from a Consul with ACLs, a transaction needs the permissions that Consul requires") {
  const model::Node node{.id = NodeId("n"), .name = "a", .address = "10.0.0.1"}, named{.name = "a"};
  const TxnOp ops[] = {{TxnVerb::CheckNotExists, {.kv = KvEntry{.key = "k"}}},
                       {TxnVerb::Delete, {.node = named, .service = ServiceInstance{.id = "db"}}},
                       {TxnVerb::DeleteCas, {.node = node, .service = ServiceInstance{.id = "db"}}},
                       {TxnVerb::Delete, {.node = named, .check = Check{.check_id = "c"}}}};
  for (const bool migrated : {false, true}) {
    Site site;
    if (migrated) site.put(kTableCluster, {}, encode(Cluster{.acl_mode = AclMode::Deny, .migration = Migration{.phase = MigrationPhase::Copying}}));
    site.put(kTableNodes, "n", encode(node));
    site.put(kTableInstances, key_on_node("n", "db"), encode(ServiceInstance{.node_id = node.id, .id = "db", .name = "db"}));
    site.put(kTableChecks, key_on_node("n", "c"), encode(Check{.node_id = node.id, .check_id = "c", .service_id = "db"}));
    const auto may = [&site](const char* rules, const TxnOp& op) {
      Rights rights = site.rights({R"(node "a" { policy = "write" })", rules});
      return permit(rights, site.catalog, make_command(TxnCommand{{op}})).ok();
    };
    for (const TxnOp& op : ops) {
      EXPECT_EQ(may(R"(key "k" { policy = "read" })", op), !migrated);
      EXPECT(may(R"(key "k" { policy = "write" } service "db" { policy = "write" })", op));
    }
    EXPECT(may(R"(key "k" { policy = "read" })", {TxnVerb::Get, {.kv = KvEntry{.key = "k"}}}));
    EXPECT(may("", {TxnVerb::Get, {.node = named}}));
    EXPECT(may("", {TxnVerb::Delete, {.node = named}}));
  }
}

TEST_CASE("no registration is free, and no renaming in a transaction leads past a rule") {
  Site site;
  const model::Node node{.id = NodeId("n"), .name = "m1", .address = "10.0.0.1", .datacenter = "dc1"};
  site.put(kTableNodes, "n", encode(node));
  const auto may = [&site](const char* rules, auto body) {
    Rights rights = site.rights({rules});
    return permit(rights, site.catalog, make_command(std::move(body))).ok();
  };
  const char* web = R"(service "web" { policy = "write" })";
  RegisterCommand body{.node = node, .services = {{.name = "web"}}, .checks = {{.check_id = "c", .service_id = "web"}}};
  EXPECT(may(web, body));
  EXPECT_FALSE(may(web, RegisterCommand{.node = node}));
  EXPECT_FALSE(may(web, RegisterCommand{.node = node, .checks = body.checks}));
  body.node.datacenter = "other";
  EXPECT_FALSE(may(web, body));
  body.skip_node_update = true;
  body.checks[0].definition.edit().http = "http://127.0.0.1:8500/";
  EXPECT_FALSE(may(web, body));
  const TxnOp rename{TxnVerb::Set, {.node = model::Node{.id = node.id, .name = "m2"}}}, look{TxnVerb::Get, {.node = model::Node{.name = "m2"}, .service = ServiceInstance{.id = "db"}}};
  EXPECT(may(R"(node_prefix "m" { policy = "write" })", TxnCommand{{rename}}));
  EXPECT_FALSE(may(R"(node_prefix "m" { policy = "write" })", TxnCommand{{rename, look}}));
}

}  // namespace mesh::model::rights_test
