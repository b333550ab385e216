#include "server/problems/cluster_problems.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::acl_test {

using model::AclKind;

Code code_of(const model::CommandResult& result) { return static_cast<Code>(result.code); }
model::AclPutCommand token(char secret) { return {.object = {.secret_hash = Bytes(32, secret)}}; }

TEST_CASE("the first token can be had once, and only of a cluster that has never had one") {
  for (const bool open : {false, true}) {
    Applier a;
    model::InitCommand init = first_init();
    init.bootstrap_open = open;
    a.run(init);
    model::AclPutCommand first = token('a'), second = token('b');
    first.bootstrap = second.bootstrap = true;
    const model::CommandResult made = a.run(first);
    EXPECT_EQ(made.applied, open);
    if (open) a.run(model::AclDeleteCommand{AclKind::Token, made.id});
    EXPECT_EQ(code_of(a.run(second)), Code::Denied);
  }
}

TEST_CASE("a token keeps its secret and its expiry, and goes when that has passed") {
  Applier a;
  a.run(first_init());
  model::AclPutCommand body = token('a');
  body.life = minutes(5);
  const std::string id = a.run(body).id;
  EXPECT_EQ(code_of(a.run(body)), Code::Conflict);
  model::AclPutCommand change{.object = {.id = id, .description = "later"}, .replace = true};
  EXPECT(a.run(change).applied);
  EXPECT(a.catalog().token_with(Bytes(32, 'a'))->expires_at == a.time + minutes(5));
  change.object.secret_hash = Bytes(32, 'b');
  EXPECT_EQ(code_of(a.run(change)), Code::Invalid);
  a.time += minutes(5);
  a.run(token('c'));
  EXPECT(a.catalog().token_with(Bytes(32, 'a')) == nullptr);
}

TEST_CASE("what is built in stays, but for the rights of the anonymous token; a link must lead somewhere") {
  Applier a;
  a.run(first_init());
  const std::string management(model::kManagementPolicyId), anonymous(model::kAnonymousAccessor);
  EXPECT_EQ(code_of(a.run(model::AclPutCommand{.object = {.kind = AclKind::Policy, .id = management, .name = "x"}, .replace = true})), Code::Invalid);
  EXPECT_EQ(code_of(a.run(model::AclPutCommand{.object = {.kind = AclKind::Policy, .name = "Global-Management"}})), Code::Conflict);
  EXPECT_EQ(code_of(a.run(model::AclDeleteCommand{AclKind::Policy, management})), Code::Invalid);
  EXPECT_EQ(code_of(a.run(model::AclDeleteCommand{AclKind::Token, anonymous})), Code::Invalid);
  EXPECT_EQ(code_of(a.run(model::AclPutCommand{.object = {.id = anonymous, .policies = {{.name = "none"}}}, .replace = true})), Code::Invalid);
  EXPECT(a.run(model::AclPutCommand{.object = {.id = anonymous}, .replace = true}).applied);
  EXPECT(a.catalog().acl_object(AclKind::Token, anonymous)->policies.empty());
  EXPECT_EQ(a.catalog().acl_objects(AclKind::Token).size(), 1);
}

TEST_CASE("the management token of level 1 becomes a token like others when the level is raised") {
  Applier a;
  model::InitCommand init = first_init();
  init.management_token = {.id = "m", .secret_hash = Bytes(32, 'm')};
  a.run(init);
  EXPECT(a.catalog().token_with(Bytes(32, 'm')) == nullptr);
  a.run(model::LevelRaiseCommand{.level = 2});
  EXPECT_EQ(a.catalog().token_with(Bytes(32, 'm'))->policies.at(0).id, model::kManagementPolicyId);
  EXPECT_EQ(a.state().management_tokens().size(), 0);
}

TEST_CASE("with an auth method go its binding rules and tokens, and none is made after it") {
  Applier a;
  a.run(first_init());
  const std::string method = a.run(model::AclPutCommand{.object = {.kind = AclKind::AuthMethod, .name = "ci", .method = model::AuthMethod{}}}).id;
  model::AclPutCommand by_login = token('a');
  by_login.object.auth_method = "ci";
  EXPECT(a.run(by_login).applied);
  EXPECT(a.run(token('b')).applied);
  EXPECT(a.run(model::AclPutCommand{.object = {.kind = AclKind::BindingRule, .auth_method = "CI", .binding = model::BindingRule{}}}).applied);
  a.run(model::AclDeleteCommand{AclKind::AuthMethod, method});
  EXPECT(a.catalog().acl_objects(AclKind::BindingRule).empty());
  EXPECT(a.catalog().token_with(Bytes(32, 'a')) == nullptr);
  EXPECT(a.catalog().token_with(Bytes(32, 'b')) != nullptr);
  EXPECT_EQ(code_of(a.run(by_login)), Code::Invalid);
}

// The padding makes about 1,500 tokens reach the limit in bytes, which is quicker than the limit in objects.
struct Logins {
  Applier log;
  std::size_t count = 0;

  explicit Logins(std::uint32_t level) {
    model::InitCommand init = first_init();
    init.level = level;
    log.run(init);
    log.run(model::AclPutCommand{.object = {.kind = AclKind::AuthMethod, .name = "ci", .method = model::AuthMethod{}}});
  }
  static Bytes secret(std::size_t n) { return fmt::format("{:032}", n); }
  bool log_in(Duration life = {}) {
    model::AclPutCommand put{.object = {.description = std::string(5000, 'x'), .secret_hash = secret(count++), .auth_method = "ci"}};
    put.life = life;
    return log.run(put).applied;
  }
  [[nodiscard]] std::vector<model::Problem> problems() const {
    std::vector<model::Problem> found;
    add_acl_capacity_problem(found, log.catalog(), log.time);
    return found;
  }
};

TEST_CASE("login tokens without expiry cause a warning, and from level 5 leave room for those that expire") {
  for (const std::uint32_t level : {4U, 5U}) {
    Logins at(level);
    while (at.count < 1000) REQUIRE(at.log_in());
    EXPECT(at.problems().empty());
    while (at.count < 1300) REQUIRE(at.log_in());
    EXPECT(at.problems().at(0).severity == model::ProblemSeverity::Warning);
    EXPECT_EQ(at.problems().at(0).evidence.at(0), "The auth method ci has issued 1300 tokens that never expire.");
    while (at.log_in()) REQUIRE(at.count < 2000);
    EXPECT(at.problems().at(0).severity == model::ProblemSeverity::Critical);
    EXPECT_EQ(at.log_in(hours(1)), level == 5);
    EXPECT(at.log.catalog().token_with(Logins::secret(0)) != nullptr);
  }
}

TEST_CASE("logins that expire leave room for other tokens, and their warning ends with them") {
  Logins at(5);
  while (at.log_in(hours(1))) REQUIRE(at.count < 2000);
  EXPECT(at.log.run(token('a')).applied);
  EXPECT_EQ(at.problems().size(), 1);
  at.log.time += hours(1);
  EXPECT(at.problems().empty());
}

}  // namespace mesh::server::acl_test
