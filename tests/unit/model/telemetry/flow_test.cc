#include "model/telemetry/flow.h"

#include "model/telemetry/flow_policy.h"
#include "tests/test.h"

namespace mesh::model::flow_test {

WallTime at(int second) { return WallTime(seconds(second)); }

Flow request(std::string source, std::string destination, std::string method, std::string path, int second = 1) {
  Flow flow;
  flow.source = std::move(source);
  flow.destination = std::move(destination);
  flow.protocol = method.empty() ? Protocol::Tcp : Protocol::Http;
  flow.method = std::move(method);
  flow.path = std::move(path);
  flow.first_seen = flow.last_seen = at(second);
  flow.count = 1;
  return flow;
}
Flow connection(std::string source, std::string destination) { return request(std::move(source), std::move(destination), {}, {}); }
Flow refused(Flow flow) {
  flow.refused = flow.count;
  return flow;
}

TEST_CASE("what is seen again has one row with its times and counts") {
  FlowTable table(10);
  table.add(request("web", "api", "GET", "/a", 1));
  const std::uint64_t told = table.revision();
  table.add(request("web", "api", "GET", "/a", 5));
  table.add(connection("web", "db"));
  const auto changed = table.rows(told);
  REQUIRE_EQ(changed.size(), 2u);
  EXPECT_EQ(changed[0].count, 2u);
  EXPECT(changed[0].first_seen == at(1));
  EXPECT(changed[0].last_seen == at(5));
  EXPECT(table.added_at() > told);
  EXPECT_EQ(table.gone_at(), 0u);
  table.forget(at(3));
  EXPECT_EQ(table.size(), 1u);
  EXPECT_EQ(table.gone_at(), table.revision());
}

TEST_CASE("a service with endless paths takes few rows, and loses no count") {
  FlowTable table(1'000);
  for (int n = 0; n < 500; ++n) table.add(request("web", "api", "GET", fmt::format("/users/u{}x/cart", n)));
  table.add(request("web", "api", "POST", "/users/u1x/cart"));
  const auto rows = table.rows();
  REQUIRE_EQ(rows.size(), 2u);
  EXPECT_EQ(rows[0].path, "/users/{*}/cart");
  EXPECT_EQ(rows[0].count, 500u);
  EXPECT_EQ(rows[1].path, "/users/u1x/cart");
  EXPECT_EQ(FlowTable(1'000, rows).rows(), rows);
}

TEST_CASE("paths are folded only when that removes a row") {
  for (const std::string_view root : {"repo", "{}", "{*}"}) {
    FlowTable table(1'000);
    for (int n = 0; n < 100; ++n) table.add(request("web", "api", "GET", fmt::format("/{0}/org/w{1}/x{1}/y{1}/z{1}.jar", root, n)));
    EXPECT_EQ(table.folds(), 1u);
    REQUIRE_EQ(table.size(), 1u);
    EXPECT_EQ(table.rows()[0].path, fmt::format("/{}/org/*", root));
    EXPECT_EQ(table.rows()[0].count, 100u);
  }
}

TEST_CASE("what was refused does not vanish among what got through") {
  FlowTable table(1'000);
  for (int n = 0; n < 50; ++n) table.add(request("web", "api", "GET", fmt::format("/users/u{}x", n)));
  table.add(refused(request("web", "api", "GET", "/users/admin")));
  const auto rows = table.rows();
  REQUIRE_EQ(rows.size(), 2u);
  EXPECT_EQ(rows[1].path, "/users/admin");
  const auto all = propose(rows, {}).intentions;
  REQUIRE_EQ(all.size(), 1u);
  const IntentionRules rules({&all[0]}, IntentionAction::Deny);
  for (const Flow& flow : rows) EXPECT(fate_of(flow, rules) == FlowFate::Same);
}

TEST_CASE("a full table loses what was not seen for longest, and says so") {
  FlowTable table(3);
  for (int n = 1; n <= 5; ++n) table.add(request("web" + std::to_string(n), "api", "GET", "/", 10 - n));
  EXPECT_EQ(table.size(), 3u);
  EXPECT_EQ(table.left_out(), 2u);
  EXPECT_EQ(table.rows()[0].source, "web1");
}

TEST_CASE("a large table evicts its oldest rows in batches") {
  FlowTable table(320);
  for (int n = 1; n <= 330; ++n) table.add(request("web" + std::to_string(n), "api", "GET", "/", n));
  EXPECT_EQ(table.size(), 320u);
  table.add(request("web331", "api", "GET", "/", 331));
  EXPECT_EQ(table.size(), 311u);
  EXPECT_EQ(table.left_out(), 20u);
  for (const Flow& flow : table.rows()) EXPECT(std::stoi(flow.source.substr(3)) > 20);
}

TEST_CASE("proposed intentions allow what got through, as narrowly as it is known") {
  const Proposal made = propose({request("web", "api", "GET", "/v1/items"), request("web", "api", "POST", "/v1/items"), request("web", "api", "GET", "/v1/items/{}"),
                                        request("web", "api", "GET", "/v1/items/new"), refused(request("web", "api", "DELETE", "/v1/items/{}")), connection("web", "db"),
                                        refused(connection("evil", "db")), connection("job", "api"), request("job", "api", "GET", "/")}, {});
  const auto& all = made.intentions;
  REQUIRE_EQ(all.size(), 3u);
  EXPECT_EQ(all[0].source, "job");  // connections that nobody looks into: all of it
  EXPECT(all[0].permissions.empty());
  EXPECT(all[0].action == IntentionAction::Allow);
  EXPECT_EQ(all[2].destination, "db");
  EXPECT_EQ(all[1].source, "web");
  EXPECT_EQ(made.notes, std::vector<std::string>{"evil -> db: denied, so not proposed"});
  REQUIRE_EQ(all[1].permissions.size(), 3u);
  EXPECT_EQ(describe(all[1].permissions[0].http), "GET, POST /v1/items");
  EXPECT_EQ(describe(all[1].permissions[1].http), "GET /v1/items/new");
  EXPECT(all[1].permissions[2].http.path_regex.starts_with("/v1/items/(?:"));
}

TEST_CASE("what nobody can tell is left to a person") {
  const auto notes = [](const std::vector<Flow>& flows, const std::vector<Intention>& present = {}) {
    const Proposal proposal = propose(flows, present);
    EXPECT(proposal.intentions.empty());
    return proposal.notes.empty() ? std::string() : proposal.notes[0];
  };
  EXPECT_EQ(notes({request("web", "api", "GET", "/u/{}"), refused(request("web", "api", "GET", "/u/{}"))}), "web -> api: GET /u/{} was also denied: not proposed");
  EXPECT_EQ(notes({request("web", "api", "GET", "/a", 1), refused(request("web", "api", "GET", "/a", 2))}), "web -> api: GET /a was also denied: not proposed");
  Flow granted = connection("web", "db");
  granted.granted = granted.count;
  EXPECT_EQ(notes({granted}), "web -> db: traffic allowed by a grant is not proposed");
  EXPECT_EQ(notes({request("web", "api", std::string(kOtherMethod), "/a")}), "web -> api: nonstandard methods are not proposed");
  Intention present;
  present.source = kAnyService;
  present.destination = "API";
  present.jwt.emplace();
  EXPECT(notes({request("web", "api", "GET", "/a")}, {present}).ends_with("which are not recorded"));
  EXPECT_EQ(propose({request("web", "api", "GET", "/a", 2), refused(request("web", "api", "GET", "/a", 1))}, {}).intentions.size(), 1u);  // allowed since
}

TEST_CASE("proposed intentions let through all that they were made of, also when it is much") {
  std::vector<Flow> flows;
  for (int a = 0; a < 25; ++a)
    for (int b = 0; b < 25; ++b) flows.push_back(request("web", "api", "GET", fmt::format("/a{}x/b{}x", a, b)));
  flows.push_back(request("web", "api", "DELETE", "/a1x/b1x"));
  const Proposal made = propose(flows, {});
  const auto& all = made.intentions;
  REQUIRE_EQ(all.size(), 1u);
  EXPECT_EQ(made.notes, std::vector<std::string>{"web -> api: widened, more than 64 paths were seen"});
  EXPECT(all[0].permissions.size() <= kPermissionsMax);
  const IntentionRules rules({&all[0]}, IntentionAction::Deny);
  for (const Flow& flow : flows) EXPECT(fate_of(flow, rules) == FlowFate::Same);
  EXPECT(fate_of(request("web", "api", "DELETE", "/a1x/b2x"), rules) == FlowFate::Denied);
}

TEST_CASE("a set of intentions is tried on what was seen") {
  Intention items;
  items.id = "1";
  items.source = "web";
  items.destination = "api";
  items.permissions.resize(1);
  items.permissions[0].action = IntentionAction::Allow;
  items.permissions[0].http.path_regex = "/items/[0-9]+";
  Intention audit;
  audit.id = "2";
  audit.source = audit.destination = kAnyService;
  audit.action = IntentionAction::Allow;
  audit.audit = true;
  const IntentionRules rules({&items, &audit}, IntentionAction::Deny);
  EXPECT(fate_of(request("web", "api", "GET", "/items/{}"), rules) == FlowFate::PartDenied);  // numbers, but no UUIDs
  EXPECT(fate_of(request("web", "api", "GET", "/admin"), rules) == FlowFate::Denied);
  EXPECT(fate_of(refused(request("web", "api", "GET", "/items/{}")), rules) == FlowFate::Allowed);
  EXPECT(fate_of(refused(request("web", "api", "GET", "/admin")), rules) == FlowFate::Same);
  EXPECT(fate_of(connection("web", "api"), rules) == FlowFate::Denied);
  EXPECT(fate_of(connection("web", "db"), rules) == FlowFate::Denied);  // an audit stands for a denial
}

TEST_CASE("pairs have the sum of their methods and paths") {
  const auto pairs = pairs_of({request("web", "api", "GET", "/a", 3), refused(request("web", "api", "PUT", "/b", 1)), connection("web", "db")});
  REQUIRE_EQ(pairs.size(), 2u);
  EXPECT_EQ(fmt::format("{} {} {}", pairs[0].count, pairs[0].refused, pairs[0].path), "2 1 ");
  EXPECT(pairs[0].first_seen == at(1));
}

}  // namespace mesh::model::flow_test
