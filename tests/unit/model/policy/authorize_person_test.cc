#include "model/catalog/catalog.h"
#include "model/identity/person_certificate.h"
#include "model/policy/authorize.h"
#include "model/policy/intention_check.h"
#include "model/policy/signed_in.h"
#include "tests/test.h"

namespace mesh::model::authorize_person_test {

constexpr auto kAllow = IntentionAction::Allow;
constexpr auto kDeny = IntentionAction::Deny;
constexpr WallTime kNow{hours(1)};

// Alice is in dba and ops. Bob is in a group named dba at another provider.
struct People {
  People() {
    add({.name = "person/alice",
         .id = "a",
         .issuer = "corp",
         .subject = "1",
         .groups = {"dba", "ops"},
         .tokens = {"t1", "t2"}});
    add({.name = "person/bob", .id = "b", .issuer = "other", .subject = "1", .groups = {"dba"}});
    add({.name = "group/dba", .issuer = "corp", .subject = "dba"});
    add({.name = "group/On call", .issuer = "corp", .subject = "ops"});
    put(kTableCluster, {}, Cluster{.default_action = kAllow});
  }
  template <class Row>
  void put(TableId table, const Bytes& key, const Row& row) {
    REQUIRE(catalog.change({table, key, encode(row)}, 1).ok());
  }
  void add(const Principal& row) { put(kTablePrincipals, fold_name(row.name), row); }
  void rule(const std::string& source, const std::string& destination, IntentionAction action,
            const std::vector<Permission>& permissions = {}) {
    const std::string id = source + ">" + destination;
    put(kTableIntentions, id,
        Intention{.id = id,
                  .source = source,
                  .destination = destination,
                  .action = action,
                  .permissions = permissions});
  }
  [[nodiscard]] Decision decide(std::string_view source, const HttpFacts* request = nullptr) const {
    return rules_at(catalog, kNow).decide(source, "db", request);
  }

  Catalog catalog;
};

TEST_CASE("no rule for services or nodes admits a person, and neither does default allow") {
  People people;
  for (const char* source : {"*", "alice", "person:alice", "node/person/alice", "node/alice"}) {
    people.rule(source, "db", kAllow);
    people.rule(source, "*", kAllow);
  }
  people.put(kTableGrants, "g",
             Grant{.id = "g", .source = "*", .destination = "db", .until = kNow + hours(1)});
  EXPECT(people.decide("web").allowed);
  EXPECT_FALSE(people.decide("person/alice").allowed);
  EXPECT_FALSE(rules_at(people.catalog, kNow).allows_any("person/alice", "db"));
}

TEST_CASE("a rule for people admits no service or node") {
  People people;
  people.put(kTableCluster, {}, Cluster{.default_action = kDeny});
  people.rule("person/*", "*", kAllow);
  EXPECT(people.decide("person/alice").allowed);
  for (const char* source : {"web", "node/host-a", "peer/west/person/alice"})
    EXPECT_FALSE(people.decide(source).allowed);
}

TEST_CASE("a person's own rule precedes their groups', which precede the wildcard") {
  People people;
  people.rule("person/alice", "*", kDeny);
  people.rule("person/*", "db", kAllow);
  EXPECT_EQ(people.decide("person/alice").rule, "person/*>db");
  people.rule("group/dba", "db", kAllow);
  EXPECT_EQ(people.decide("person/alice").rule, "group/dba>db");
  EXPECT_EQ(people.decide("person/bob").rule, "person/*>db");
  people.rule("group/On call", "db", kDeny);
  EXPECT_EQ(people.decide("person/alice").rule, "group/On call>db");
  people.rule("person/ALICE", "db", kDeny);
  EXPECT_EQ(people.decide("person/alice").rule, "person/ALICE>db");

  people.put(kTableGrants, "g",
             Grant{.id = "g", .source = "group/dba", .destination = "db", .until = kNow + hours(1)});
  EXPECT(people.decide("person/alice").granted);
  EXPECT_FALSE(people.decide("person/bob").granted);
  EXPECT_FALSE(rules_at(people.catalog, kNow + hours(1)).decide("person/alice", "db").allowed);
}

TEST_CASE("a person's request that no permission matches is denied, unless another group allows it") {
  People people;
  people.rule("group/dba", "db", kDeny, {{.action = kAllow, .http = {.methods = {"GET"}}}});
  const HttpFacts get{"GET", "/", {}, {}};
  const HttpFacts put{"PUT", "/", {}, {}};
  EXPECT(people.decide("person/alice", &get).allowed);
  EXPECT_FALSE(people.decide("person/alice", &put).allowed);
  EXPECT_FALSE(people.decide("person/alice").allowed);
  EXPECT(rules_at(people.catalog, kNow).allows_any("person/alice", "db"));
  people.rule("group/On call", "db", kAllow);
  EXPECT(people.decide("person/alice", &put).allowed);
  EXPECT(people.decide("person/alice").allowed);

  people.rule("group/dba", "db", kDeny, {{.action = kDeny, .http = {.methods = {"PUT"}}}});
  EXPECT(people.decide("person/alice", &get).allowed);
  EXPECT_FALSE(people.decide("person/alice", &put).allowed);
  EXPECT_FALSE(people.decide("person/alice").allowed);  // a stream of bytes could hide such a request
}

TEST_CASE("a path that one group denies in any reading is denied, although another group allows it") {
  People people;
  people.rule("group/dba", "db", kAllow);
  people.rule("group/On call", "db", kDeny, {{.action = kDeny, .http = {.path_prefix = "/admin"}}});
  const HttpFacts plain{"GET", "/wiki", {}, {}};
  const HttpFacts ambiguous{"GET", "/wiki/..;/admin", {}, {}};
  EXPECT(people.decide("person/alice", &plain).allowed);
  EXPECT_FALSE(people.decide("person/alice", &ambiguous).allowed);
}

TEST_CASE("updated rules follow a person's groups") {
  People people;
  people.rule("group/dba", "db", kAllow);
  const Catalog before = people.catalog;
  people.add({.name = "person/alice", .id = "a", .issuer = "corp", .subject = "1"});
  EXPECT_FALSE(
      rules_at(before, kNow).updated(people.catalog, before, kNow).decide("person/alice", "db").allowed);
}

TEST_CASE("a person is signed in until their last token ends") {
  People people;
  people.put(kTableForwarders, "host", Forwarder{.node_id = NodeId("host")});
  people.put(kTableAcl, acl_key(AclKind::Token, "t1"), AclObject{.id = "t1", .expires_at = kNow + hours(1)});
  people.put(kTableAcl, acl_key(AclKind::Token, "t2"), AclObject{.id = "t2", .expires_at = kNow + hours(2)});
  people.put(kTableAcl, acl_key(AclKind::Token, "t3"), AclObject{.id = "t3"});
  const SignedIn first(people.catalog, kNow);
  EXPECT_EQ(first.until(), kNow + hours(1));
  EXPECT(first.has_token("t1"));
  EXPECT_FALSE(first.has_token("t3"));
  EXPECT(first.name_of("b") == nullptr);
  EXPECT(person_of_token(people.catalog, "t3", kNow) == nullptr);
  EXPECT(person_of_token(people.catalog, "t1", first.until()) == nullptr);

  const SignedIn second(people.catalog, first.until());
  EXPECT_FALSE(second.has_token("t1"));
  REQUIRE(second.name_of("a") != nullptr);
  EXPECT_EQ(*second.name_of("a"), "person/alice");
  EXPECT(SignedIn(people.catalog, second.until()).name_of("a") == nullptr);
}

TEST_CASE("the names of people and groups") {
  EXPECT_EQ(person_name_for("Alice O'Hara/$(x)@example.com"), "person/alice_o_hara___x_@example.com");
  EXPECT(check_principal_name(person_name_for(std::string(500, '*')) + "~9999").ok());
  for (const char* good : {"person/*", "person/a.b+c@example.com", "group/Domain Users", "group//eng/dba"})
    EXPECT(check_can_match(good, "db").ok());
  for (const char* bad : {"person/", "group/", "group/*", "person/a*", "person/a b", "group/a\n",
                          "Person/alice", "peer/west/person/alice"})
    EXPECT_FALSE(check_can_match(bad, "db").ok());
}

TEST_CASE("a person's certificate is no service, agent or server, and counts only in its cluster") {
  const std::string id = "11111111-0000-4000-8000-000000000000";
  const ClusterName cluster{id + ".mesh", "dc1"};
  const std::vector<std::string> uris{person_uri(id, cluster)};
  EXPECT_EQ(person_in(uris, cluster), id);
  EXPECT_FALSE(identity_in(uris, cluster).ok());
  EXPECT_EQ(person_in(uris, {cluster.trust_domain, "dc2"}), "");
  EXPECT_EQ(person_in(std::vector{uris[0], uris[0]}, cluster), "");
}

}  // namespace mesh::model::authorize_person_test
