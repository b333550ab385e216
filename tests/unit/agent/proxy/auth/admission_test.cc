#include "agent/proxy/auth/admission.h"

#include "agent/proxy/auth/caller.h"
#include "tests/test.h"
#include "tests/unit/agent/proxy/tables.h"

namespace mesh::proxy {
namespace {

using model::IntentionAction;
using model::ReasonCode;

// A host where uid 1000 is `web` and db-1 runs. Everything is denied by default.
struct AdmissionHost {
  AdmissionHost() {
    state->node_name = "host-a";
    state->datacenter = "dc1";
    state->trust_domain = "5ad1e7c2-6a1c-4c0e-9a3e-0d6f0f1f8a01.mesh";
    state->processes = std::make_shared<ProcessRules>(std::vector<ProcessRule>{{"web", 1000}});
    state->instances = std::make_shared<LocalInstances>(LocalInstances{{"db-1", {"db-1", "db", {}, {}}}});
  }
  void set_intention(IntentionAction action) {
    model::Intention row;
    row.id = "rule-1";
    row.source = "web";
    row.destination = "db";
    row.action = action;
    state = std::make_shared<ProxySnapshot>(*state);
    state->rules = std::make_shared<model::IntentionRules>(std::vector<const model::Intention*>{&row},
                                                           IntentionAction::Deny);
    snapshot = state;
  }
  ReasonCode identify(const CallerFacts& facts, const ServiceBind* bind = nullptr) const {
    return admission.identify_process(facts, "db", bind).rejection.value_or(EndReport{}).reason;
  }

  std::shared_ptr<ProxySnapshot> state = std::make_shared<ProxySnapshot>();
  ProxySnapshotPtr snapshot = state;
  SocketCallerProof cgroups;
  ConnectionBudget budget{100};
  Admission admission{snapshot, cgroups, budget, {.connections_per_service_max = 1, .pending_max = 1}};
};

TEST_CASE("admission identifies a process as its service or as the node") {
  AdmissionHost host;
  EXPECT_EQ(host.admission.identify_process({.uid = 1000}, "db", nullptr).source, "web");
  EXPECT_EQ(host.admission.identify_process({.uid = 7}, "db", nullptr).source, "node/host-a");
  EXPECT_EQ(host.identify({.uid = 1000, .foreign = true}), ReasonCode::CallerNotAllowed);
  ServiceBind bind{{net::IpAddress::loopback(), 9000}, "web", {}};
  EXPECT_EQ(host.identify({.uid = 1000}, &bind), ReasonCode::Connected);
  EXPECT_EQ(host.identify({.uid = 7}, &bind), ReasonCode::CallerNotAllowed);
  bind.calls_as_owner = true;
  EXPECT_EQ(host.admission.identify_process({.uid = 7}, "db", &bind).source, "web");
  EXPECT_EQ(host.identify({.foreign = true}, &bind), ReasonCode::CallerNotAllowed);
  host.state->processes = std::make_shared<ProcessRules>(std::vector<ProcessRule>{{"a", 7}, {"b", 7}});
  EXPECT_EQ(host.identify({.uid = 7}), ReasonCode::CallerAmbiguous);
}

TEST_CASE("admission accepts an unidentified process only if every local service is allowed") {
  AdmissionHost host;
  EXPECT_EQ(host.identify({.closed = true}), ReasonCode::CallerAmbiguous);
  host.set_intention(IntentionAction::Allow);
  EXPECT_EQ(host.identify({.closed = true}), ReasonCode::Connected);
}

TEST_CASE("admission identifies peers of its own datacenter only") {
  AdmissionHost host;
  const auto identify = [&host](const char* from, const char* to) {
    const std::string& domain = host.state->trust_domain;
    const std::string uris[] = {model::SpiffeId{model::SpiffeId::Kind::Service, domain, from, "web"}.uri()};
    return host.admission.identify_peer(uris, model::service_sni("db", to, domain));
  };
  const auto party = identify("dc1", "dc1");
  REQUIRE(party.ok());
  EXPECT_EQ(party->caller, "web");
  EXPECT_EQ(party->service, "db");
  EXPECT_FALSE(identify("dc2", "dc1").ok());
  EXPECT_FALSE(identify("dc1", "dc2").ok());
}

TEST_CASE("admission limits open and pending connections") {
  AdmissionHost host;
  const Party party{"web", "db"};
  REQUIRE(host.admission.enter(party, false).ok());
  REQUIRE(host.admission.enter(party, true).ok());
  host.admission.leave(party);
  EXPECT_FALSE(host.admission.enter(party, false).ok());
  auto service = std::make_shared<ServiceEndpoints>();
  service->connections_max = 2;
  host.state->endpoints = table_of<EndpointTable>({{"db", service}});
  REQUIRE(host.admission.enter(party, false).ok());

  REQUIRE(host.admission.begin_setup(party).ok());
  EXPECT_FALSE(host.admission.begin_setup(party).ok());
  host.admission.end_setup(party);
  REQUIRE(host.admission.begin_setup(party).ok());
}

TEST_CASE("admission does not let opaque traffic bypass an external authorizer") {
  AdmissionHost host;
  host.set_intention(IntentionAction::Allow);
  REQUIRE(host.admission.authorize("web", "db").allowed);
  host.state->authorizers = std::make_shared<AuthorizerTable>(AuthorizerTable{{"db", nullptr}});
  EXPECT_EQ(host.admission.authorize("web", "db").reason, ReasonCode::DeniedByAuthorizer);
  const model::HttpFacts request{"GET", "/", {}, {}};
  REQUIRE(host.admission.authorize("web", "db", &request).allowed);
}

TEST_CASE("admission reports an audit once and counts flows to known instances only") {
  AdmissionHost host;
  host.set_intention(IntentionAction::Audit);
  const model::Decision decision = host.admission.authorize("web", "db");
  AdmissionState state;
  REQUIRE(state.update(decision));
  EXPECT_FALSE(state.update(decision));
  for (const char* service : {"db", "other"})
    host.admission.count_flow("web", find_instance(*host.state, "db-1", service), decision, {"GET", "/a"});
  const auto flows = host.admission.flows().take({}).flows;
  REQUIRE(flows.size() == 1);
  EXPECT_EQ(flows[0].path, "/a");
  EXPECT_EQ(flows[0].audited, 1U);
}

TEST_CASE("a recheck waits only for the regular expressions of the intention that decides it") {
  AdmissionHost host;
  model::Intention by_path, denial;
  by_path.source = "*";
  denial.source = "batch";
  by_path.destination = denial.destination = "db";
  by_path.permissions.emplace_back().http.path_regex = "/rechecked/.+";
  denial.action = IntentionAction::Deny;
  host.state->rules = std::make_shared<model::IntentionRules>(
      std::vector<const model::Intention*>{&by_path, &denial}, IntentionAction::Deny);
  EXPECT_FALSE(host.admission.awaits_regexes("web", "db"));  // no other recheck would follow
  CompilingServices compiling;
  compiling.set("db", 1);
  host.state->compiling = std::make_shared<const CompilingServices>(compiling);
  EXPECT(host.admission.awaits_regexes("web", "db"));
  EXPECT_FALSE(host.admission.awaits_regexes("batch", "db"));
  EXPECT_FALSE(host.admission.awaits_regexes("web", "cache"));
  REQUIRE(Regex::compile("/rechecked/.+").ok());
  EXPECT_FALSE(host.admission.awaits_regexes("web", "db"));
}

TEST_CASE("admission rechecks policy, instances and peers against the latest snapshot") {
  AdmissionHost host;
  host.set_intention(IntentionAction::Allow);
  EXPECT_FALSE(Admission::recheck(host.admission.authorize("web", "db")).has_value());
  host.set_intention(IntentionAction::Deny);
  const EndReport revoked = Admission::recheck(host.admission.authorize("web", "db")).value();
  EXPECT_EQ(revoked.reason, ReasonCode::NoLongerAllowed);
  EXPECT_EQ(revoked.rule, "rule-1");
  EXPECT_FALSE(Admission::recheck({false, ReasonCode::NoTokenKeys, {}}).has_value());

  EXPECT_FALSE(host.admission.recheck_instance("db-1", "db").has_value());
  EXPECT_FALSE(host.admission.recheck_instance("deregistered", "db").has_value());
  EXPECT_EQ(host.admission.recheck_instance("db-1", "cache").value().reason, ReasonCode::InstanceReplaced);

  const Peer peer{"root", "node-b", "01", {}};
  const Bytes roots[] = {"root"};
  EXPECT_FALSE(check_peer(*host.state, peer, {}).has_value());
  REQUIRE(check_peer(*host.state, peer, roots).has_value());
  host.state->removed = std::make_shared<RemovedNodes>(RemovedNodes{"node-b"});
  EXPECT_EQ(check_peer(*host.state, peer, {}).value().reason, ReasonCode::PeerNoLongerTrusted);
}

}  // namespace
}  // namespace mesh::proxy
