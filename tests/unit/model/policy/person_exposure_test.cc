#include "model/policy/person_exposure.h"

#include "tests/test.h"

namespace mesh::model::person_exposure_test {

constexpr WallTime kNow{hours(1)};

struct Site {
  Site() {
    add("plain", "192.0.2.1", "");
    add("socket", "192.0.2.2", "/run/app.sock");
    add("trial", "127.0.0.1", "");
  }
  template <class Row>
  void put(TableId table, const Bytes& key, const Row& row) {
    REQUIRE(catalog.change({table, key, encode(row)}, 1).ok());
  }
  void add(const std::string& name, const std::string& address, const std::string& socket_path) {
    Node node;
    node.id = NodeId("id-" + name);
    node.name = "host-" + name;
    node.address = address;
    node.mesh_port = 8302;
    put(kTableNodes, node.id.text(), node);
    ServiceDefinition definition;
    definition.name = name;
    definition.port = 5432;
    definition.socket_path = socket_path;
    const ServiceInstance row = instance_of(definition, node.id);
    put(kTableInstances, key_on_node(row.node_id, row.id), row);
  }
  [[nodiscard]] std::string warnings(std::string_view destination, std::string_view hidden = {}) const {
    std::string all;
    for (const std::string& warning :
         person_warnings(catalog, destination, [hidden](std::string_view name) { return name != hidden; }))
      all += warning + "\n";
    return all;
  }

  Catalog catalog;
};

TEST_CASE("a grant warns of Unix sockets and of hosts with a loopback address") {
  const Site site;
  EXPECT_EQ(site.warnings("plain"), "");
  EXPECT(site.warnings("socket").starts_with("people reach socket through a Unix socket"));
  EXPECT(site.warnings("trial").starts_with("people look like localhost to trial unless"));
  EXPECT_EQ(site.warnings("*"), site.warnings("socket") + site.warnings("trial"));
}

TEST_CASE("a grant says what could not be checked, and names no hidden service") {
  const Site site;
  EXPECT(site.warnings("absent").ends_with("absent: it has no instances\n"));
  const std::string partly = site.warnings("*", "socket");
  EXPECT(partly.starts_with("cannot check"));
  EXPECT_EQ(partly.find("socket"), std::string::npos);
  EXPECT(partly.ends_with(site.warnings("trial")));
}

TEST_CASE("only a rule that may admit a person counts") {
  Site site;
  const auto rule = [&site](const std::string& source, const std::string& to, IntentionAction action) {
    site.put(kTableIntentions, source + to,
             Intention{.id = source + to, .source = source, .destination = to, .action = action});
  };
  rule("*", "plain", IntentionAction::Allow);
  rule("person/alice", "plain", IntentionAction::Deny);
  rule("person/alice", "socket", IntentionAction::Allow);
  EXPECT(!has_rule_for_people(site.catalog, "plain", kNow));
  EXPECT(has_rule_for_people(site.catalog, "socket", kNow));

  Grant grant;
  grant.id = "g";
  grant.source = "person/alice";
  grant.destination = "plain";
  grant.until = kNow + hours(1);
  site.put(kTableGrants, "g", grant);
  EXPECT(has_rule_for_people(site.catalog, "plain", kNow));
  EXPECT(!has_rule_for_people(site.catalog, "plain", grant.until));

  rule("group/dba", "*", IntentionAction::Allow);
  EXPECT(has_rule_for_people(site.catalog, "trial", kNow));
}

}  // namespace mesh::model::person_exposure_test
