// Changing the services that a member may run.
#include "server/rpc/validate.h"
#include "server/state/members.h"
#include "tests/test.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::member_services_test {

using Patterns = std::vector<std::string>;

constexpr WallTime kExpiry{hours(24)};

model::NodeId host_id(int number) {
  return model::NodeId(fmt::format("{:08}-0000-4000-8000-000000000000", number));
}

// host-1 and host-2 may run web and db. Each runs both, and has their certificates.
struct Fleet : Applier {
  Fleet() {
    model::InitCommand init = first_init();
    init.level = model::kCommandLevel;
    REQUIRE_EQ(run(init).code, 0);
    model::JoinTokenPutCommand put;
    put.token.id = "token";
    put.token.secret_hash = "hash";
    put.token.services = {"web", "db"};
    put.token.uses_left = 9;
    put.token.expires_at = kExpiry;
    REQUIRE_EQ(run(put).code, 0);
    for (const int host : {1, 2}) {
      model::AdmitCommand admit{
          .token_id = "token", .secret_hash = "hash", .command_level = model::kCommandLevel};
      admit.member.node_id = host_id(host);
      admit.member.name = fmt::format("host-{}", host);
      admit.leaf = {.serial = fmt::format("f{}", host), .node_id = host_id(host), .not_after = kExpiry};
      REQUIRE_EQ(run(admit).code, 0);
      for (const char* service : {"web", "db"}) {
        model::RegisterCommand instance = registration(admit.member.name, service);
        instance.node.id = host_id(host);
        REQUIRE_EQ(run(instance).code, 0);
        const model::Leaf leaf{.serial = fmt::format("{}{}", service, host),
                               .node_id = host_id(host),
                               .service = service,
                               .not_after = kExpiry};
        REQUIRE_EQ(run(model::LeafIssuedCommand{.leaf = leaf}).code, 0);
      }
    }
  }

  model::CommandResult allow(const std::string& node, const Patterns& patterns, bool force = false) {
    return run(model::MemberServicesCommand{.node = node, .services = patterns, .force = force});
  }
  [[nodiscard]] Patterns allowed(int host) const { return state().member(host_id(host))->services; }
  [[nodiscard]] bool is_revoked(const std::string& serial) const {
    return catalog().revocations().find(serial) != nullptr;
  }
};

TEST_CASE("a wider list allows certificates for the new service, and removes nothing") {
  Fleet fleet;
  EXPECT_EQ(outcome_of(check_may_have_leaf(fleet.state(), host_id(1), "jobs", true)), Code::Denied);
  EXPECT(fleet.allow("HOST-1", {"web", "db", "job*"}).applied);
  EXPECT(check_may_have_leaf(fleet.state(), host_id(1), "jobs", true).ok());
  EXPECT_EQ(fleet.catalog().instances_on(host_id(1)).size(), 2U);
  EXPECT_EQ(fleet.catalog().revocations().size(), 0U);
  EXPECT_EQ(fleet.allowed(2), Patterns{"web", "db"});

  const model::CommandResult again = fleet.allow(host_id(1).text(), {"job*", "db", "web"});
  EXPECT_EQ(again.code, 0);
  EXPECT_FALSE(again.applied);
}

TEST_CASE("a narrower list needs force to deregister, and revokes only that host's excluded certificates") {
  Fleet fleet;
  const model::CommandResult refused = fleet.allow("host-1", {"web"});
  EXPECT_EQ(outcome_of(status_of(refused)), Code::Precondition);
  EXPECT(refused.message.find("no longer be allowed: db;") != std::string::npos);
  EXPECT_EQ(fleet.allowed(1), Patterns{"web", "db"});
  EXPECT_EQ(fleet.catalog().instances_on(host_id(1)).size(), 2U);

  EXPECT(fleet.allow("host-1", {"web"}, true).applied);
  REQUIRE_EQ(fleet.catalog().instances_on(host_id(1)).size(), 1U);
  EXPECT_EQ(fleet.catalog().instances_on(host_id(1)).front()->name, "web");
  EXPECT_EQ(fleet.catalog().instances_on(host_id(2)).size(), 2U);
  EXPECT(fleet.is_revoked("db1"));
  EXPECT_EQ(fleet.catalog().revocations().size(), 1U);
  EXPECT_EQ(outcome_of(check_may_have_leaf(fleet.state(), host_id(1), "db", true)), Code::Denied);
}

TEST_CASE("the allowed services of an older, removed or unknown host do not change") {
  Fleet fleet;
  fleet.run(model::AgentLevelCommand{host_id(1), model::kAllowedServicesLevel - 1});
  EXPECT_EQ(outcome_of(status_of(fleet.allow("host-1", {"*"}))), Code::Unsupported);
  fleet.run(model::MemberRevokeCommand{.node_id = host_id(2)});
  for (const std::string& node : {std::string("host-2"), host_id(2).text(), std::string("host-9")})
    EXPECT_EQ(outcome_of(status_of(fleet.allow(node, {"*"}))), Code::NotFound);
}

TEST_CASE("allowed services are valid patterns") {
  const auto check = [](const Patterns& patterns) {
    return validate(
        model::make_command(model::MemberServicesCommand{.node = "host-1", .services = patterns}));
  };
  EXPECT(check({"web-*", "db"}).ok());
  for (const Patterns& bad : {Patterns{}, Patterns{""}, Patterns{"*-web"}})
    EXPECT_EQ(outcome_of(check(bad)), Code::Invalid);
}

}  // namespace mesh::server::member_services_test
