// The plans of `meshctl protect`, applied to the servers' state machine.
#include "agent/http_api/protect/planner.h"

#include <fmt/ranges.h>

#include "agent/http_api/mesh/intention_batches.h"
#include "agent/http_api/protect/service_rules.h"
#include "base/schema/message_json.h"
#include "model/policy/intention_check.h"
#include "net/url.h"
#include "server/rpc/policy_change.h"
#include "server/rpc/validate.h"
#include "server/state/agent_levels.h"
#include "tests/test.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::agent::protect_planner_test {

using model::CallerNeed;
using model::Exposure;
using model::IntentionAction;
using model::ProtectionStage;
using Lines = std::vector<std::string>;

constexpr WallTime kNow{hours(100)};

model::NodeId host_id(int number) {
  return model::NodeId(fmt::format("{:08}-0000-4000-8000-000000000000", number));
}

// db runs on host-1, and web on host-2.
struct Site : server::Applier {
  model::FlowsResponse record;
  std::function<void()> after_each_change = [] {};

  explicit Site(bool default_allow = false) {
    model::InitCommand init = first_init();
    init.level = model::kCommandLevel;
    init.default_allow = default_allow;
    REQUIRE_EQ(run(init).code, 0);
    add_host(1, "db");
    add_host(2, "web");
    record.coverage.emplace();
    record.ports.push_back(
        {.service = "db", .node = "host-1", .declared = Exposure::Open, .reach = model::PortReach::Network});
  }

  void add_host(int number, const std::string& service, std::string version = "",
                model::CheckStatus alive = model::CheckStatus::Passing) {
    model::RegisterCommand body = registration(fmt::format("host-{}", number), service);
    body.node.id = host_id(number);
    body.node.address = fmt::format("10.0.0.{}", number);
    body.node.version = std::move(version);
    body.services[0].port = 5432;
    body.services[0].ports.push_back({.name = "main", .port = 5432, .mesh_port = 5432});
    model::Check& check = body.checks.emplace_back();
    check.check_id = model::kSerfHealth;
    check.status = alive;
    REQUIRE_EQ(run(body).code, 0);
  }

  Status write(model::Intention rule, std::optional<std::uint64_t> cas = {}) {
    rule.id.clear();
    MESH_TRY_STATUS(model::check_rule(rule));
    model::Command command =
        model::make_command(model::IntentionUpsertCommand{.intention = rule, .cas = cas});
    MESH_TRY_STATUS(server::prepare_rule(state(), command));
    const model::CommandResult result = run(command);
    return result.code != 0 || result.applied ? model::status_of(result) : error(Code::Conflict, "cas");
  }
  void rule(std::string source, std::string destination, IntentionAction action) {
    const bool audit = action == IntentionAction::Audit;
    REQUIRE(write({.source = std::move(source),
                   .destination = std::move(destination),
                   .action = audit ? IntentionAction::Allow : action,
                   .audit = audit})
                .ok());
  }

  void mesh_call(std::string source, WallTime at = kNow) {
    record.flows.push_back(
        {.source = std::move(source), .destination = "db", .first_seen = at, .last_seen = at, .count = 1});
  }
  model::DirectFlow& direct_call(std::string source, WallTime at = kNow) {
    return record.direct.emplace_back(model::DirectFlow{.destination = "db",
                                                        .node = "host-2",
                                                        .source = std::move(source),
                                                        .unit = "web.service",
                                                        .last_seen = at,
                                                        .count = 1});
  }

  [[nodiscard]] model::ServicePlan plan(ProtectRequest request = {}) const {
    request.service = "db";
    auto planned = plan_protection(request, catalog(), record, model::Rights(), kNow);
    REQUIRE(planned.ok());
    return std::move(*planned);
  }

  model::CommandResult send(const model::PlannedRequest& request) {
    const auto query = net::QueryParameters::parse(request.path.substr(request.path.find('?') + 1)).value();
    auto batch = intention_batch_from(parse_json(request.body).value(), "db").value();
    batch.cas = std::stoull(std::string(query.get("cas").value()));
    model::Command command = model::make_command(std::move(batch));
    REQUIRE(server::validate(command).ok());
    REQUIRE(server::prepare_rule(state(), command).ok());
    return run(command);
  }

  // Makes the changes, and has the host follow them.
  model::ServicePlan step(const ProtectRequest& request = {}) {
    model::ServicePlan planned = plan(request);
    REQUIRE_EQ(planned.blockers, Lines());
    if (planned.request) {
      REQUIRE(send(*planned.request).applied);
      after_each_change();
    }
    model::HostPorts& host = record.ports.front();
    const bool closes = planned.next == ProtectionStage::Protected && !planned.is_public;
    const Exposure counts =
        planned.next == ProtectionStage::Observed && !planned.is_public ? Exposure::Count : Exposure::Open;
    host.exposure = std::max(host.declared.value_or(Exposure::Open), closes ? Exposure::Mesh : counts);
    host.counted_since = kNow - hours(1);
    return planned;
  }

  [[nodiscard]] bool allows(std::string_view source, std::string_view destination = "db") const {
    return model::rules_at(catalog(), time).decide(source, destination).allowed;
  }
  [[nodiscard]] std::set<std::string> rules() const {
    std::set<std::string> lines;
    for (const model::Intention* one : catalog().intentions())
      lines.insert(fmt::format("{} {} {}{}", one->audit ? "audit" : enum_text(one->action), one->source,
                               one->destination, one->protection ? "!" : ""));
    return lines;
  }
  [[nodiscard]] model::ServiceProtection listed() const {
    return list_protection(catalog(), record.ports, model::Rights()).services.at(0);
  }
};

using Rules = std::set<std::string>;

TEST_CASE("a service is observed, then protected for its callers, and then opened again") {
  Site site;
  EXPECT_EQ(site.listed().state, ProtectionStage::Open);
  site.step();
  EXPECT_EQ(site.rules(), (Rules{"audit * db!"}));
  EXPECT_EQ(site.listed().state, ProtectionStage::Observed);
  site.mesh_call("web");
  site.step();
  EXPECT_EQ(site.rules(), (Rules{"allow web db", "deny * db!"}));
  EXPECT_EQ(site.listed().state, ProtectionStage::Protected);
  EXPECT(site.plan().changes.empty());
  EXPECT(site.plan({.step = ProtectStep::Observe}).changes.empty());

  site.step({.step = ProtectStep::Undo});
  EXPECT_EQ(site.rules(), (Rules{"allow web db"}));
  EXPECT_EQ(site.plan({.step = ProtectStep::Undo}).blockers.size(), 1U);
  site.step({.step = ProtectStep::Undo, .force = true});
  EXPECT_EQ(site.rules(), Rules());
}

TEST_CASE("the advice for an outside client is a command that opens only this service to its own callers") {
  Site site;
  site.step();
  for (const char* address : {"192.0.2.1", "192.0.2.2"})
    site.record.direct.push_back({.destination = "db", .address = address, .last_seen = kNow, .count = 1});
  const model::ServicePlan plan = site.plan({.except = Lines{"192.0.2.1", "192.0.2.99"}});
  const auto blocked = std::ranges::find(plan.callers, CallerNeed::Exception, &model::PlannedCaller::need);
  REQUIRE(blocked != plan.callers.end());
  EXPECT(blocked->advice.find("'meshctl protect db --except 192.0.2.1 --except 192.0.2.2'") !=
         std::string::npos);
}

TEST_CASE("the advice for an outside client fits the plan") {
  Site site;
  site.step();
  site.record.direct.push_back({.destination = "db", .address = "192.0.2.1", .last_seen = kNow, .count = 1});
  EXPECT_EQ(site.plan().callers.at(0).need, CallerNeed::Exception);
  EXPECT_EQ(site.plan({.step = ProtectStep::Undo}).callers.at(0).need, CallerNeed::Nothing);

  site.step({.force = true});
  site.record.ports.front().exposure = Exposure::Mesh;
  EXPECT(site.plan().callers.at(0).advice.starts_with("its direct connections are refused"));
  EXPECT_EQ(site.plan({.except = Lines{"192.0.2.1"}}).callers.at(0).advice, "may still connect directly");
}

TEST_CASE("a host that has not reported is pending before the observation too") {
  Site site;
  EXPECT_EQ(site.plan().pending, Lines());
  site.record.ports.clear();
  EXPECT_EQ(site.plan().pending, Lines{"host-1 has not reported its ports"});
}

TEST_CASE("observing again explains why it deletes the rules that an undo left") {
  Site site;
  site.step();
  site.mesh_call("web");
  site.step();
  site.step({.step = ProtectStep::Undo});
  EXPECT(site.step().notes.at(0).starts_with("the rules that an earlier run added for web are deleted"));
  EXPECT(site.allows("web"));
}

TEST_CASE("each plan says what access a denied caller has and gets") {
  Site site;
  site.mesh_call("web");
  site.record.flows.back().refused = 1;
  const auto advice = [&site](ProtectStep step) { return site.plan({.step = step}).callers.at(0).advice; };
  SUBCASE("denied by default") {
    EXPECT_EQ(advice(ProtectStep::Observe), "denied now, but admitted during the observation");
    site.step();
    EXPECT(site.allows("web"));
    EXPECT_EQ(advice(ProtectStep::Next), "all its recorded calls were denied, so it gets no rule");
  }
  SUBCASE("denied by an intention") {
    site.rule("web", "db", IntentionAction::Deny);
    EXPECT_EQ(advice(ProtectStep::Observe), "has no access, and gets none");
    site.step();
    EXPECT_FALSE(site.allows("web"));
    EXPECT_EQ(advice(ProtectStep::Next), "has no access, and gets none");
  }
  site.step();
  EXPECT_FALSE(site.allows("web"));
}

TEST_CASE("a service counts as protected only once its hosts report closed ports") {
  Site site;
  site.step();
  site.step();
  site.record.ports.front().exposure = Exposure::Count;
  EXPECT_EQ(site.listed().state, ProtectionStage::Open);
  EXPECT_EQ(site.plan().pending, Lines{"host-1 has not closed the ports"});
}

TEST_CASE("observing opens no service that is closed, local or not listening") {
  Site site;
  model::HostPorts& host = site.record.ports.front();
  SUBCASE("closed") { host.declared = host.exposure = Exposure::Mesh; }
  SUBCASE("local") { host.reach = model::PortReach::Local; }
  SUBCASE("not listening") { host.reach = model::PortReach::Unknown; }
  SUBCASE("not reported") { host.node = "other"; }
  EXPECT_EQ(site.step().notes.size(), 1U);
  EXPECT_FALSE(site.allows("web"));
  EXPECT_FALSE(site.allows("node/host-2"));
}

TEST_CASE("observing leaves an external authorizer in force") {
  Site site(true);
  const auto entry = from_json<model::ConfigEntry>(parse_json(R"({"Kind": "service-defaults", "Name": "db",
      "Protocol": "http", "EnvoyExtensions": [{"Name": "builtin/ext-authz", "Arguments": {"Config":
      {"HttpService": {"Target": {"URI": "127.0.0.1:9191"}}}}}]})")
                                                       .value());
  REQUIRE_EQ(site.run(model::ConfigPutCommand{.entry = entry.value()}).code, 0);
  site.step();
  EXPECT(site.allows("web"));
  EXPECT_FALSE(site.state().catalog().intention_between("*", "db")->audit);
}

TEST_CASE("attempts on a closed port earn no rule") {
  Site site;
  site.record.ports.front().declared = site.record.ports.front().exposure = Exposure::Mesh;
  site.step();
  site.direct_call("web").captured = true;
  site.step();
  EXPECT_FALSE(site.allows("web"));
}

TEST_CASE("each direct caller blocks the protection until it no longer depends on the port") {
  Site site;
  site.step();
  const auto need = [&site](const ProtectRequest& request = {}) {
    const model::ServicePlan plan = site.plan(request);
    const CallerNeed found = plan.callers.back().need;
    EXPECT_EQ(plan.changes.empty(), found != CallerNeed::Rule && found != CallerNeed::Nothing);
    return found;
  };
  model::DirectFlow& flow = site.direct_call("node/host-2", kNow - minutes(10));
  EXPECT_EQ(need(), CallerNeed::Adopt);
  flow.source = "web";
  EXPECT_EQ(need(), CallerNeed::Capture);
  EXPECT_EQ(need({.since = minutes(5)}), CallerNeed::Rule);
  EXPECT_EQ(need({.is_public = true}), CallerNeed::Nothing);
  EXPECT_EQ(need({.except = Lines{"10.0.0.0/24"}}), CallerNeed::Nothing);
  flow.captured = true;
  flow.open = 1;
  EXPECT_EQ(need({.since = minutes(5)}), CallerNeed::Restart);
  flow.open = 0;
  EXPECT_EQ(need(), CallerNeed::Rule);

  flow.captured = false;
  site.mesh_call("web");
  EXPECT_EQ(need(), CallerNeed::Rule);
  site.record.flows.back().first_seen = kNow - hours(1);  // another of its units always used the mesh
  EXPECT_EQ(need(), CallerNeed::Capture);
  site.record.flows.back().first_seen = kNow;
  site.add_host(3, "web");
  EXPECT_EQ(need(), CallerNeed::Capture);

  flow.source.clear();
  flow.address = "10.0.0.2";
  EXPECT_EQ(need(), CallerNeed::Identify);
  flow.node.clear();
  EXPECT_EQ(need(), CallerNeed::Exception);
}

TEST_CASE("a caller on the service's own host blocks nothing, and gets a rule once it is captured") {
  Site site(true);
  SUBCASE("open port") {}
  SUBCASE("closed port") { site.record.ports.front().declared = Exposure::Mesh; }
  site.step();
  model::DirectFlow& flow = site.direct_call("jobs");
  flow.node = "host-1";
  flow.same_host = true;
  for (const std::uint32_t open : {0U, 1U}) {
    flow.open = open;
    flow.captured = false;
    EXPECT_EQ(site.plan().callers.at(0).need, CallerNeed::Nothing);
    flow.captured = true;
    EXPECT_EQ(site.plan().callers.at(0).need, CallerNeed::Rule);
  }
  EXPECT(site.plan().notes.empty());
  site.record.ports.front().misses_own = true;
  EXPECT(site.step().notes.at(0).starts_with("short direct connections from its own host"));
  EXPECT(site.allows("jobs"));
}

TEST_CASE("narrowing the exceptions is blocked by a caller that uses one") {
  Site site;
  site.step();
  site.direct_call("web");
  site.step({.except = Lines{"10.0.0.2"}});
  EXPECT_EQ(site.plan().except, Lines{"10.0.0.2"});
  EXPECT_EQ(site.plan({.except = Lines()}).blockers.size(), 1U);
}

TEST_CASE("a public service needs no counting, and must be observed again before its ports close") {
  Site site;
  site.step({.is_public = true});
  site.direct_call("web").captured = true;
  site.step();
  EXPECT(site.listed().is_public);
  EXPECT_EQ(site.plan({.is_public = false}).blockers.size(), 1U);
  site.run(model::IntentionDeleteCommand{.source = "web", .destination = "db"});
  EXPECT(site.plan().changes.empty());
}

TEST_CASE("a denied caller that still connects directly blocks the protection") {
  Site site;
  site.rule("web", "*", IntentionAction::Deny);
  site.step();
  site.direct_call("web").open = 1;
  EXPECT_EQ(site.plan().blockers.size(), 1U);
  site.step({.force = true});
  EXPECT_FALSE(site.allows("web"));
}

TEST_CASE("a service is not protected while its permissions admit every caller") {
  Site site;
  const model::Permission pages{.action = IntentionAction::Allow, .http = {.path_prefix = "/"}};
  REQUIRE(site.write({.source = "*", .destination = "db", .permissions = {pages}}).ok());
  site.step();
  EXPECT_EQ(site.plan().blockers.size(), 1U);
  site.step({.force = true});
  EXPECT_EQ(site.listed().state, ProtectionStage::Open);
}

TEST_CASE("the observation is no longer than the record, and an undo needs each host's report") {
  Site site(true);
  site.step();
  site.record.coverage->since = kNow - minutes(5);
  EXPECT_EQ(site.plan().observed, minutes(5));
  site.step();
  site.step({.step = ProtectStep::Undo});
  site.record.ports.clear();
  EXPECT_EQ(site.plan({.step = ProtectStep::Undo}).pending, Lines{"host-1 has not reported its ports"});
}

TEST_CASE("no plan allows a whole host") {
  Site site;
  site.step();
  site.mesh_call("node/host-2");
  EXPECT_EQ(site.plan().blockers, Lines{"node/host-2 would be cut off"});
  site.step({.force = true});
  EXPECT_FALSE(site.allows("node/host-2"));
}

TEST_CASE("an incomplete record blocks the protection") {
  Site site;
  site.step();
  site.mesh_call("web");
  SUBCASE("a gap") { site.record.coverage->gaps.push_back({.text = "rows were lost"}); }
  SUBCASE("an older leader") { site.record.coverage.reset(); }
  SUBCASE("a silent host") { site.record.ports.clear(); }
  SUBCASE("a host that does not count") { site.record.ports.front().exposure = Exposure::Open; }
  SUBCASE("a registration through the API") { site.record.ports.front().declared.reset(); }
  SUBCASE("a caller's agent is down") { site.add_host(3, "web", "", model::CheckStatus::Critical); }
  EXPECT_EQ(site.plan().blockers, Lines{"the record of callers is incomplete"});
  EXPECT(site.plan().changes.empty());
}

TEST_CASE("a host of an older release blocks even a forced plan, by name") {
  Site site;
  site.add_host(3, "cache", "0.4.0");
  EXPECT(site.plan({.force = true}).blockers.at(0).starts_with("host-3 must be upgraded"));
}

TEST_CASE("a plan is denied to a reader from whom a caller is hidden") {
  Site site;
  site.mesh_call("web");
  const auto reader = model::Rights::of_rules({});
  EXPECT_EQ(plan_protection({.service = "db"}, site.catalog(), site.record, reader, kNow).error().code,
            Code::Denied);
  EXPECT(list_protection(site.catalog(), site.record.ports, reader).services.empty());
}

TEST_CASE("other writers retain a protection, cannot delete it, and override its undo") {
  Site site;
  site.step();
  site.step();
  EXPECT_EQ(server::rule_beyond(site.state(), model::kReleasedLevel, site.time), "the protection of db");
  const auto deleted = site.run(model::IntentionDeleteCommand{.source = "*", .destination = "db"});
  EXPECT_EQ(model::status_of(deleted).error().code, Code::Conflict);
  site.rule("*", "db", IntentionAction::Allow);
  EXPECT_EQ(site.rules(), (Rules{"allow * db!"}));
  EXPECT_EQ(site.listed().state, ProtectionStage::Open);
  site.step({.step = ProtectStep::Undo});
  EXPECT_EQ(site.rules(), (Rules{"allow * db"}));
}

TEST_CASE("a denial that is written during the observation is never replaced by an audit") {
  Site site;
  site.step();
  site.rule("*", "db", IntentionAction::Deny);
  site.step({.step = ProtectStep::Observe});
  EXPECT_FALSE(site.allows("web"));
}

TEST_CASE("a protection is valid only for every caller of one service, with valid networks") {
  Site site;
  const model::Protection observed{.stage = ProtectionStage::Observed};
  EXPECT_FALSE(site.write({.source = "web", .destination = "db", .protection = observed}).ok());
  EXPECT_FALSE(site.write({.source = "*", .destination = "*", .protection = observed}).ok());
  const model::Protection misspelled{.stage = ProtectionStage::Protected, .except = {"10.0.0"}};
  EXPECT_FALSE(site.write({.source = "*", .destination = "db", .protection = misspelled}).ok());
  const model::IntentionUpsertCommand command{.intention = {.protection = observed}};
  EXPECT_EQ(model::make_command(command).level, model::kProtectionLevel);
}

TEST_CASE("a step writes nothing if any rule of the service has changed since its plan") {
  Site site;
  const model::ServicePlan planned = site.plan();
  site.rule("jobs", "db", IntentionAction::Deny);
  EXPECT_FALSE(site.send(planned.request.value()).applied);
  EXPECT_EQ(site.rules(), Rules{"deny jobs db"});
}

void add_random_rules(Site& site, Rng& rng) {
  for (const char* source : {"*", "node/*", "web", "jobs", "node/host-2"})
    for (const char* destination : {"*", "db"})
      if (rng.below(4) == 0) site.rule(source, destination, static_cast<IntentionAction>(rng.below(3)));
}

TEST_CASE("under any intentions, no step overrides a denial or cuts off a caller, and the undo is exact") {
  for (std::uint64_t seed = 0; seed < 400; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    Site site(rng.below(2) == 0);
    add_random_rules(site, rng);
    const bool is_local = rng.below(3) == 0;
    if (is_local) site.record.ports.front().reach = model::PortReach::Local;
    const Rules earlier = site.rules();
    CAPTURE(fmt::to_string(fmt::join(earlier, "; ")));
    const model::IntentionRules before = model::rules_at(site.catalog(), site.time);
    std::set<std::string> callers;
    site.after_each_change = [&] {
      for (const char* source : {"web", "jobs", "other", "node/host-2", "node/host-3"}) {
        CAPTURE(source);
        const model::Decision was = before.decide(source, "db");
        if (!was.allowed && (is_local || !was.rule.empty())) EXPECT_FALSE(site.allows(source));
        if (callers.contains(source)) EXPECT(site.allows(source));
        EXPECT_EQ(site.allows(source, "cache"), before.decide(source, "cache").allowed);
      }
    };
    for (const char* source : {"web", "jobs", "other", "node/host-2", "node/host-3"})
      if (site.allows(source)) callers.insert(source);
    site.step();

    callers.clear();
    if (site.allows("web")) site.mesh_call(*callers.insert("web").first);
    const bool admits_nodes = earlier.contains("allow node/* db") || earlier.contains("audit node/* db");
    EXPECT_EQ(site.plan().blockers.size(), admits_nodes ? 1U : 0U);
    site.step({.force = true});
    EXPECT_FALSE(site.allows("other"));
    EXPECT_EQ(site.allows("node/host-3"), admits_nodes);

    site.step({.step = ProtectStep::Undo});
    if (!before.decide("web", "db").allowed && callers.erase("web") != 0)
      site.step({.step = ProtectStep::Undo, .force = true});
    EXPECT_EQ(site.rules(), earlier);
  }
}

TEST_CASE("a deletion in a batch accepts Consul's spellings of the source") {
  const auto body = R"({"Deletions": [{"SourceName": "default/web"}, {"SourceName": "peer:west/web"}]})";
  const auto batch = intention_batch_from(parse_json(body).value(), "db").value();
  EXPECT_EQ(batch.deletions.at(0).source, "web");
  EXPECT_EQ(batch.deletions.at(1).source, "peer/west/web");
}

TEST_CASE("protecting a service needs nothing of a person, and keeps the rules for people") {
  Site site(true);
  site.rule("person/*", "db", IntentionAction::Allow);
  site.mesh_call("person/alice");
  site.step();
  const model::ServicePlan plan = site.step();
  EXPECT(plan.next == ProtectionStage::Protected);
  EXPECT(plan.callers.at(0).need == CallerNeed::Nothing);
  EXPECT_EQ(plan.gaps, Lines());
  EXPECT(site.catalog().intention_between("person/alice", "db") == nullptr);
  EXPECT(site.allows("person/alice"));
  site.step({.step = ProtectStep::Undo});
  EXPECT(site.allows("person/alice"));
}

}  // namespace mesh::agent::protect_planner_test
