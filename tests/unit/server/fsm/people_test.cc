// Binding names to people and groups, and enabling hosts to forward for them.
#include "model/policy/signed_in.h"
#include "server/fsm/apply.h"
#include "server/rpc/validate.h"
#include "tests/test.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::people_test {

struct Site : Applier {
  Site() {
    model::InitCommand init = first_init();
    init.level = model::kCommandLevel;
    REQUIRE_EQ(run(init).code, 0);
  }

  model::CommandResult sign_in(const model::Principal& person) {
    return run(model::AclPutCommand{
        .object = {.secret_hash = std::to_string(index)}, .life = hours(1), .person = person});
  }
  // The name under which the login calls.
  std::string name_after_login(const model::Principal& person) {
    const model::CommandResult token = sign_in(person);
    const model::Principal* found = model::person_of_token(catalog(), token.id, time);
    return found == nullptr ? token.message : found->name;
  }
  void add_provider(const std::string& issuer, const std::string& list = "groups") {
    const model::AuthMethod method{.type = "oidc",
                                   .config = {.discovery_url = issuer, .lists = {{"roles", list}}}};
    REQUIRE_EQ(run(model::AclPutCommand{
                       .object = {.kind = model::AclKind::AuthMethod, .name = issuer, .method = method}})
                   .code,
               0);
  }
  Status allow(const std::string& source) {
    return status_of(
        run(model::IntentionUpsertCommand{.intention = {.source = source, .destination = "db"}}));
  }
};

model::Principal user(const std::string& name, const std::string& subject,
                      const std::string& issuer = "corp") {
  return {.name = "person/" + name, .issuer = issuer, .subject = subject};
}

TEST_CASE("a name stays with the issuer and subject that had it first") {
  Site site;
  EXPECT_EQ(site.name_after_login(user("alice", "1")), "person/alice");
  EXPECT_EQ(site.name_after_login(user("renamed", "1")), "person/alice");
  site.time += hours(2);
  EXPECT_EQ(site.name_after_login(user("alice", "2")), "person/alice~2");
  EXPECT_EQ(site.name_after_login(user("alice", "1", "other")), "person/alice~3");
  EXPECT_EQ(outcome_of(status_of(site.sign_in(user("alice", "alice", "")))), Code::Conflict);
  for (const model::Principal& clash : {user("alice", "9"), user("new", "1")})
    EXPECT_EQ(outcome_of(status_of(site.run(model::PrincipalPutCommand{clash}))), Code::Conflict);

  EXPECT(site.run(model::PrincipalPutCommand{user("Bob", "7")}).applied);
  EXPECT_EQ(site.name_after_login(user("robert", "7")), "person/bob");
}

TEST_CASE("a rule needs a known person, whose name then cannot be freed") {
  Site site;
  EXPECT_EQ(outcome_of(site.allow("person/alice")), Code::Invalid);
  const model::GrantPutCommand grant{.grant = {.source = "person/alice", .destination = "db"}};
  EXPECT_EQ(outcome_of(status_of(site.run(grant))), Code::Invalid);
  EXPECT(site.allow("person/*").ok());

  const std::string token = site.sign_in(user("alice", "1")).id;
  EXPECT(site.allow("person/ALICE").ok());
  const model::PrincipalDeleteCommand forget{"person/alice"};
  EXPECT_EQ(outcome_of(status_of(site.run(forget))), Code::Conflict);
  site.run(model::IntentionDeleteCommand{.source = "person/alice", .destination = "db"});
  EXPECT(site.run(forget).applied);
  EXPECT(model::person_of_token(site.catalog(), token, site.time) == nullptr);
}

TEST_CASE("a rule binds a group only while there is one provider") {
  Site site;
  site.add_provider("without-groups", "roles");
  EXPECT_EQ(outcome_of(site.allow("group/DBA")), Code::Invalid);
  site.add_provider("corp");
  REQUIRE(site.allow("group/DBA").ok());
  EXPECT_EQ(site.catalog().principals().find("group/dba")->subject, "DBA");
  EXPECT_EQ(outcome_of(site.allow("group/dba")), Code::Invalid);
  site.add_provider("other");
  EXPECT(site.allow("group/DBA").ok());
  EXPECT_EQ(outcome_of(site.allow("group/ops")), Code::Invalid);
  site.run(model::PrincipalPutCommand{{.name = "group/ops", .issuer = "other", .subject = "42"}});
  EXPECT(site.allow("group/ops").ok());
}

TEST_CASE("a person has the groups of the latest login, and a limited number of logins") {
  Site site;
  model::Principal alice = user("alice", "1");
  alice.groups = {"dba"};
  const std::string oldest = site.sign_in(alice).id;
  alice.groups = {"ops"};
  for (std::size_t n = 1; n < model::kPersonLoginsMax; ++n) site.sign_in(alice);
  REQUIRE(model::person_of_token(site.catalog(), oldest, site.time) != nullptr);
  EXPECT(model::person_of_token(site.catalog(), oldest, site.time)->groups == alice.groups);
  site.sign_in(alice);
  EXPECT(model::person_of_token(site.catalog(), oldest, site.time) == nullptr);
  EXPECT(site.catalog().acl_object(model::AclKind::Token, oldest) == nullptr);
}

TEST_CASE("a token that takes the accessor of an ended login is not that person's") {
  Site site;
  const std::string accessor = site.sign_in(user("alice", "1")).id;
  site.run(model::AclDeleteCommand{.kind = model::AclKind::Token, .id = accessor});
  REQUIRE_EQ(site.run(model::AclPutCommand{.object = {.id = accessor, .secret_hash = "other"}}).code, 0);
  EXPECT(model::person_of_token(site.catalog(), accessor, site.time) == nullptr);
  const model::Catalog before = site.catalog();
  site.sign_in(user("alice", "1"));
  EXPECT(model::person_of_token(site.catalog(), accessor, site.time) == nullptr);
  EXPECT_FALSE(model::memberships_changed(site.catalog(), before));
}

TEST_CASE("a restore ends a grant whose source it binds to another subject") {
  Site site;
  for (const char* name : {"alice", "bob"}) {
    site.sign_in(user(name, name));
    site.run(model::GrantPutCommand{
        .grant = {.source = user(name, name).name, .destination = "db", .until = site.time + hours(1)}});
  }
  Transaction tx(site.state(), {site.index + 1, site.time, {}});
  tx.put(model::kTablePrincipals, "person/alice", encode(user("alice", "predecessor")));
  end_grants_of_replaced_principals(tx, site.catalog());
  REQUIRE_EQ(tx.catalog().grants().size(), 2U);
  for (const model::Grant* grant : tx.catalog().grants())
    EXPECT_EQ(is_in_force(*grant, site.time), grant->source == "person/bob");
}

TEST_CASE("a full table forgets only people without a login or a rule") {
  Site site;
  const auto large = [](int number) {
    model::Principal person = user(std::to_string(number), std::to_string(number));
    person.groups.assign(model::kPersonGroupsMax, std::string(model::kPrincipalTextBytesMax, 'g'));
    return person;
  };
  int number = 0;
  while (number < 20 && site.sign_in(large(number)).code == 0) ++number;
  EXPECT_EQ(number, 15);
  REQUIRE(site.allow("person/0").ok());
  site.time += hours(2);
  EXPECT_EQ(site.name_after_login(large(number)), "person/15");
  EXPECT_EQ(site.catalog().principals().size(), 2U);
  EXPECT_EQ(site.name_after_login(user("0", "impostor")), "person/0~2");
}

TEST_CASE("whatever concerns a person needs the level of people, and valid names") {
  const model::AclPutCommand token{.person = user("alice", "1")};
  for (const model::Command& command :
       {model::make_command(token),
        model::make_command(
            model::IntentionUpsertCommand{.intention = {.source = "person/*", .destination = "db"}}),
        model::make_command(model::GrantPutCommand{.grant = {.source = "group/dba", .destination = "db"}})})
    EXPECT_EQ(command.level, model::kPeopleLevel);
  EXPECT(validate(model::make_command(token)).ok());
  EXPECT_FALSE(
      validate(model::make_command(model::AclPutCommand{.replace = true, .person = token.person})).ok());
  for (const model::Principal& bad :
       {user("*", "1"), user("alice", ""), model::Principal{.name = "web", .subject = "1"},
        model::Principal{.name = "group/dba", .subject = "dba"}})
    EXPECT_EQ(outcome_of(validate(model::make_command(model::PrincipalPutCommand{bad}))), Code::Invalid);
}

}  // namespace mesh::server::people_test
