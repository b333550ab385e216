// Writes through an agent whose catalog lags behind the servers.
#include "model/catalog/catalog.h"
#include "model/rpc/intention_batch.h"
#include "model/rpc/txn.h"
#include "tests/unit/agent/http_api/api_fixture.h"

namespace mesh::agent::fresh_view_test {

constexpr std::string_view kId = "1c0d0000-0000-4000-8000-000000000007";
constexpr std::string_view kEntry =
    R"({"Kind":"service-intentions","Name":"db","Sources":[{"Name":"billing","Action":"allow"}]})";

// The servers have a row that reaches the agent only after it has received the request.
struct Lagging : ApiFixture {
  explicit Lagging(std::uint32_t level = model::kCommandLevel) {
    put_example();
    set_command_level(level);
    next_result.applied = true;
  }

  void store(model::RowChange row) {
    catalog = catalog.with_changes({catalog.index() + 1, {std::move(row)}}).value();
  }

  void store_rule(std::size_t number) {
    model::Intention rule{.id = fmt::format("1c0d0000-0000-4000-8000-{:012}", number),
                          .source = fmt::format("old-{}", number),
                          .destination = "db"};
    rule.modify_index = catalog.index() + 1;
    store({model::kTableIntentions, rule.id, encode(rule)});
  }

  const model::Command& command_for(net::HttpMethod method, const std::string& target,
                                    std::string_view body = {}) {
    const auto request = start(method, target, Bytes(body));
    REQUIRE(wait([&] { return barriers != 0 || request->done || !commands.empty(); }));
    publish();
    REQUIRE(wait([&] { return request->done || !commands.empty(); }));
    REQUIRE_FALSE(commands.empty());
    return commands.back();
  }
};

TEST_CASE("an entry of service-intentions is one command, which names no stored rule") {
  Lagging at;
  at.put_intention("intern", "db", model::IntentionAction::Allow);
  EXPECT_EQ(at.put("/v1/config?cas=7", Bytes(kEntry)).body.substr(0, 4), "true");
  EXPECT_EQ(at.del("/v1/config/service-intentions/db").body.substr(0, 2), "{}");
  at.next_result.applied = false;
  EXPECT_EQ(at.del("/v1/config/service-intentions/db?cas=7").body.substr(0, 5), "false");
  REQUIRE_EQ(at.commands.size(), 3U);
  const model::IntentionBatchCommand& put = *at.commands[0].intention_batch();
  EXPECT((put.replace && put.cas == 7U && put.writes.size() == 1 && put.deletions.empty()));
  EXPECT((at.commands[1].intention_batch()->replace && at.commands[1].intention_batch()->writes.empty()));
  EXPECT_EQ(at.barriers, 0U);
}

TEST_CASE("with older servers, an entry deletes a source that the agent had not received yet") {
  Lagging at(model::kReleasedLevel);
  const model::Intention intern{.id = std::string(kId), .source = "intern", .destination = "db"};
  at.store({model::kTableIntentions, intern.id, encode(intern)});
  at.command_for(net::HttpMethod::Put, "/v1/config", kEntry);
  REQUIRE(at.wait([&] { return at.commands.size() == 2; }));
  EXPECT_EQ(at.commands[1].intention_delete()->source, "intern");
}

TEST_CASE("an entry is written in steps if only the servers know how large it is") {
  Lagging at;
  for (std::size_t number = 0; number <= model::kIntentionBatchRulesMax; ++number) at.store_rule(number);
  at.next_rejection = model::check_batch_size(at.catalog, {.destination = "db", .replace = true}).error();
  const auto request = at.start(net::HttpMethod::Put, "/v1/config", Bytes(kEntry));
  REQUIRE(at.wait([&] { return at.barriers != 0 || request->done; }));
  const std::uint64_t index = at.catalog.index();
  at.publish();
  REQUIRE(at.wait([&] { return at.commands.size() == 2; }));
  EXPECT(at.commands[0].intention_batch()->replace);
  EXPECT(at.commands[1].intention_batch()->cas == index);
  at.store_rule(0);
  at.publish();
  REQUIRE(at.wait([&] { return request->done; }));
  EXPECT_EQ(request->response->status, 200);
}

TEST_CASE("an entry that needs several commands stops at another writer's change") {
  Lagging at;
  for (std::size_t number = 0; number <= model::kIntentionBatchRulesMax; ++number) at.store_rule(number);
  at.publish();
  const auto request = at.start(net::HttpMethod::Put, "/v1/config", Bytes(kEntry));
  REQUIRE(at.wait([&] { return !at.commands.empty(); }));
  std::uint64_t index = at.catalog.index();
  EXPECT(at.commands[0].intention_batch()->cas == index);
  EXPECT_EQ(at.commands[0].intention_batch()->writes.size(), 1U);
  int status = 409;
  SUBCASE("none: the next step requires the index of the first") {
    at.store_rule(0);
    index = at.catalog.index();
    status = 200;
  }
  SUBCASE("none, and the first step changed nothing") {
    at.put_service(kHostA, "other", "other");
    status = 200;
  }
  SUBCASE("one that the agent has seen") {
    at.store_rule(0);
    at.store_rule(1);
  }
  SUBCASE("one that only the servers know") {
    at.store_rule(0);
    index = at.catalog.index();
    at.next_result.applied = false;
  }
  at.publish();
  REQUIRE(at.wait([&] { return request->done; }));
  EXPECT_EQ(request->response->status, status);
  EXPECT(at.commands.back().intention_batch()->cas == index);
  const std::string said =
      status == 200 ? header_of(*request->response, "X-Mesh-Warning") : request->response->body;
  EXPECT(said.find(status == 200 ? "in 2 steps" : "1 of 2 steps") != std::string::npos);
}

TEST_CASE("a tree is deleted in one command up to a transaction's limit, and beyond it with a warning") {
  Lagging at;
  EXPECT_EQ(header_of(at.del("/v1/kv/a?recurse"), "X-Mesh-Warning"), "");
  EXPECT_EQ(at.commands.at(0).kv()->index, model::kTxnTreeKeysMax);
  at.next_result.applied = false;
  const auto request = at.start(net::HttpMethod::Delete, "/v1/kv/a?recurse", {});
  REQUIRE(at.wait([&] { return at.commands.size() > 1; }));
  at.next_result.applied = true;
  REQUIRE(at.wait([&] { return request->done; }));
  EXPECT(header_of(*request->response, "X-Mesh-Warning").starts_with("the keys were deleted in "));
}

TEST_CASE("an omitted AuthMethod or Type cannot undo a concurrent change") {
  Lagging at;
  at.open_like_dev();
  model::AclObject method{.kind = model::AclKind::AuthMethod, .id = std::string(kId), .name = "ci"};
  method.method.emplace().type = "jwt";
  model::AclObject rule{.kind = model::AclKind::BindingRule, .id = std::string(kId)};
  rule.auth_method = "ci";
  rule.binding.emplace();
  for (model::AclObject* object : {&method, &rule}) {
    object->modify_index = 9;
    at.store({model::kTableAcl, model::acl_key(object->kind, object->id), encode(*object)});
  }
  at.next_result.applied = false;
  const auto status_of_put = [&at](const std::string& path, std::string_view body) {
    at.publish();
    const std::size_t before = at.commands.size();
    const auto request = at.start(net::HttpMethod::Put, path, Bytes(body));
    REQUIRE(at.wait([&] { return request->done || at.commands.size() > before; }));
    at.put_service(kHostA, "other", "other");  // the command's index
    at.publish();
    REQUIRE(at.wait([&] { return request->done; }));
    return request->response->status;
  };
  const std::string rule_path = "/v1/acl/binding-rule/" + rule.id;
  for (const std::string& path : {rule_path, std::string("/v1/acl/auth-method/ci")}) {
    REQUIRE_EQ(status_of_put(path, R"({"Description":"new"})"), 409);
    EXPECT(at.commands.back().acl_put()->cas == 9U);
    EXPECT_EQ(status_of_put(path + "?cas=7", R"({"Description":"new"})"), 200);
    EXPECT(at.commands.back().acl_put()->cas == 7U);
  }
  status_of_put(rule_path, R"({"AuthMethod":"ci"})");
  EXPECT_FALSE(at.commands.back().acl_put()->cas.has_value());
}

TEST_CASE("an auth method that the agent had not received yet is deleted") {
  Lagging at;
  at.open_like_dev();
  model::AclObject method{.kind = model::AclKind::AuthMethod, .id = std::string(kId), .name = "ci"};
  method.method.emplace();
  at.store({model::kTableAcl, model::acl_key(method.kind, method.id), encode(method)});
  EXPECT_EQ(at.command_for(net::HttpMethod::Delete, "/v1/acl/auth-method/ci").acl_delete()->id, kId);
}

TEST_CASE("a clone lacks the permissions that its original has just lost") {
  Lagging at;
  at.open_like_dev();
  model::AclObject token{.id = std::string(kId), .services = {{.name = "db"}}};
  at.store({model::kTableAcl, model::acl_key(token.kind, token.id), encode(token)});
  at.publish();
  token.services.clear();
  at.store({model::kTableAcl, model::acl_key(token.kind, token.id), encode(token)});
  const std::string path = fmt::format("/v1/acl/token/{}/clone", kId);
  EXPECT(at.command_for(net::HttpMethod::Put, path).acl_put()->object.services.empty());
}

TEST_CASE("a query keeps its latest token, on condition that it is still the latest") {
  Lagging at;
  model::PreparedQuery query{.id = std::string(kId), .name = "q", .selection = {.service = "db"}};
  query.token_hash = "new";
  query.modify_index = 9;
  at.store({model::kTableQueries, query.id, encode(query)});
  const model::Command& put = at.command_for(net::HttpMethod::Put, "/v1/query/" + query.id,
                                             R"({"Name":"q","Token":"<hidden>","Service":{"Service":"db"}})");
  EXPECT_EQ(put.query_put()->query.token_hash, "new");
  EXPECT(put.query_put()->cas == 9U);
}

TEST_CASE("an edit of Ports is recognized by the latest Port") {
  const std::string service =
      R"({"ID":"new","Service":"new","Port":8080,"Ports":[{"Name":"a","Port":9090}]})";
  for (const bool in_txn : {false, true}) {
    Lagging at;
    at.put_service(kHostB, "new", "new");  // with the port 8080
    if (in_txn) {
      const std::string body = R"([{"Service":{"Verb":"set","Node":"host-b","Service":)" + service + "}}]";
      EXPECT_EQ(at.command_for(net::HttpMethod::Put, "/v1/txn", body).txn()->ops.at(0).row.service->port,
                9090);
    } else {
      const std::string body = R"({"Node":"host-b","Address":"10.0.0.2","Service":)" + service + "}";
      const model::Command& put = at.command_for(net::HttpMethod::Put, "/v1/catalog/register", body);
      EXPECT_EQ(put.registration()->services.at(0).port, 9090);
    }
  }
}

}  // namespace mesh::agent::fresh_view_test
