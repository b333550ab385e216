#include "agent/proxy/balancing/selector.h"

#include "agent/proxy/balancing/instance_route.h"
#include "tests/test.h"

namespace mesh::proxy {
namespace {

struct SelectorHost {
  SelectorHost() {
    auto state = std::make_shared<ProxySnapshot>();
    state->endpoints = table;
    snapshot = state;
  }
  void add(const std::string& name, const std::string& port_name, int instances) {
    auto endpoints = std::make_shared<ServiceEndpoints>();
    for (int n = 0; n < instances; ++n) {
      MeshEndpoint& endpoint = endpoints->ports[port_name].emplace_back();
      endpoint.instance_id = name + std::to_string(n);
      endpoint.healthy = endpoint.checked = true;
    }
    table->set(name, endpoints);
  }
  // Fails every attempt and lists the service and port of each.
  std::string exhaust(bool reached) {
    const model::RouteTarget targets[] = {{"db"}, {"standby"}};
    std::string tried;
    std::set<std::string> seen;
    for (Attempts attempts; attempts.next(selector, {service, port, targets}, now);
         attempts.exclude(reached)) {
      REQUIRE(seen.insert(attempts.endpoint().instance_id).second);
      tried += attempts.service(service).text() + ":" + attempts.port() + " ";
    }
    return tried;
  }

  ServiceName service = "db";
  std::string port = "sql";
  MonoTime now = MonoTime{} + hours(1);
  std::shared_ptr<EndpointTable> table = std::make_shared<EndpointTable>();
  ProxySnapshotPtr snapshot;
  Rng rng{1};
  EndpointSelector selector{snapshot, rng, {}, 2};
};

TEST_CASE("selection limits attempts per target and fails over only from an unreachable one") {
  SelectorHost host;
  EXPECT_EQ(host.exhaust(false), "");
  host.add("standby", "", 1);
  EXPECT_EQ(host.exhaust(false), "standby: ");
  host.add("db", "sql", 3);
  EXPECT_EQ(host.exhaust(false), "db:sql db:sql standby: ");
  host.add("db", "sql", 1);
  EXPECT_EQ(host.exhaust(true), "db:sql ");
}

TEST_CASE("a person skips the instances of older hosts, and is told why if none is left") {
  SelectorHost host;
  const auto set_instances = [&host](int older, int current) {
    host.add("db", "sql", older + current);
    auto endpoints = std::make_shared<ServiceEndpoints>(**host.table->find("db"));
    for (MeshEndpoint& endpoint : std::span(endpoints->ports["sql"]).first(static_cast<std::size_t>(older))) {
      endpoint.admits_people = false;
      endpoint.node_id = model::NodeId("old-host");
    }
    host.table->set("db", endpoints);
  };
  const CallerName person = CallerName::parse("person/alice"), service = CallerName::parse("web");
  Asked asked{host.service, host.port};
  asked.caller = &person;
  set_instances(9, 1);
  for (int n = 0; n < 10; ++n) {
    Attempts attempts;
    REQUIRE(attempts.next(host.selector, asked, host.now));
    EXPECT_EQ(attempts.endpoint().instance_id, "db9");
    EXPECT_FALSE(attempts.has_other(host.selector, asked, host.now));
  }
  set_instances(2, 0);
  Attempts refused;
  EXPECT_FALSE(refused.next(host.selector, asked, host.now));
  EXPECT(refused.nobody().text.starts_with("db runs on old-host, whose meshd is too old"));
  asked.caller = &service;
  EXPECT(Attempts().next(host.selector, asked, host.now));
}

TEST_CASE("people's failures are counted separately from those of services") {
  SelectorHost host;
  host.add("db", "sql", 2);
  const CallerName person = CallerName::parse("person/alice"), service = CallerName::parse("web");
  Asked asked{host.service, host.port};
  Attempts of_person, of_service;
  asked.caller = &person;
  REQUIRE(of_person.next(host.selector, asked, host.now));
  asked.caller = &service;
  REQUIRE(of_service.next(host.selector, asked, host.now));
  EXPECT(&of_person.candidates() != &of_service.candidates());
}

TEST_CASE("a call to one instance does not rely on its checks") {
  SelectorHost host;
  host.add("db", "sql", 1);
  Asked asked{host.service, host.port};
  Attempts balanced;
  REQUIRE(balanced.next(host.selector, asked, host.now));
  EXPECT(balanced.relies_on_checks());
  asked.pinned = hash_of(balanced.endpoint());
  Attempts pinned;
  REQUIRE(pinned.next(host.selector, asked, host.now));
  EXPECT_FALSE(pinned.relies_on_checks());
}

TEST_CASE("a call returns to a silent instance once the others have failed") {
  SelectorHost host;
  host.add("db", "sql", 1);
  const model::RouteTarget targets[] = {{"db"}, {"standby"}};
  const Asked asked{host.service, host.port, targets};
  Attempts attempts;
  REQUIRE(attempts.next(host.selector, asked, host.now));
  EXPECT_FALSE(attempts.has_other(host.selector, asked, host.now));  // an empty failover target is none
  host.add("standby", "", 1);
  EXPECT(attempts.has_other(host.selector, asked, host.now));
  attempts.postpone();
  REQUIRE(attempts.next(host.selector, asked, host.now));
  EXPECT_EQ(attempts.endpoint().instance_id, "standby0");
  attempts.exclude();
  REQUIRE(attempts.next(host.selector, asked, host.now));
  EXPECT_EQ(attempts.endpoint().instance_id, "db0");
  EXPECT_FALSE(attempts.has_other(host.selector, asked, host.now));
  attempts.exclude();
  EXPECT_FALSE(attempts.next(host.selector, asked, host.now));
}

TEST_CASE("instances on silent hosts are the last resort, the most recently heard first") {
  SelectorHost host;
  host.add("db", "sql", 3);
  auto silent = std::make_shared<ServiceEndpoints>(**host.table->find("db"));
  std::uint64_t since = 0;  // the first one is unhealthy for another reason
  for (MeshEndpoint& endpoint : silent->ports["sql"]) {
    endpoint.healthy = false;
    endpoint.silent_since = since++;
  }
  host.table->set("db", silent);
  EXPECT_EQ(host.exhaust(false), "db:sql db:sql ");
  Attempts attempts;
  REQUIRE(attempts.next(host.selector, {host.service, host.port}, host.now));
  EXPECT_EQ(attempts.endpoint().instance_id, "db2");
  host.add("standby", "", 1);
  EXPECT_EQ(host.exhaust(false), "standby: ");
  host.table->erase("standby");
  host.now += kSilenceTimeout;
  EXPECT_EQ(host.exhaust(false), "");
}

TEST_CASE("a call waits for a silent instance rather than for one that was ejected") {
  SelectorHost host;
  host.add("db", "sql", 2);
  const Asked asked{host.service, host.port};
  Attempts attempts;
  REQUIRE(attempts.next(host.selector, asked, host.now));
  REQUIRE(attempts.candidates().failed(attempts.chosen().use, {}, host.now));
  attempts.start_over();
  for (const std::string expected : {"db1", "db0"}) {
    REQUIRE(attempts.next(host.selector, asked, host.now));
    EXPECT_EQ(attempts.endpoint().instance_id, expected);
    EXPECT(attempts.has_other(host.selector, asked, host.now));
    attempts.postpone();
  }
  REQUIRE(attempts.next(host.selector, asked, host.now));
  EXPECT_EQ(attempts.endpoint().instance_id, "db1");
  EXPECT_FALSE(attempts.has_other(host.selector, asked, host.now));
}

TEST_CASE("selection shares ejections, except with a caller that has its own passive health check") {
  SelectorHost host;
  host.add("db", "sql", 2);
  Asked asked{host.service, host.port};
  const auto count_instances = [&] {
    std::set<std::string> seen;
    for (int n = 0; n < 20; ++n) {
      Attempts attempts;
      REQUIRE(attempts.next(host.selector, asked, host.now));
      seen.insert(attempts.endpoint().instance_id);
    }
    return seen.size();
  };
  Attempts failing;
  REQUIRE(failing.next(host.selector, asked, host.now));
  REQUIRE(failing.candidates().failed(failing.chosen().use, milliseconds(1), host.now));
  EXPECT_EQ(count_instances(), 1U);
  const CallerName caller = "web";
  model::UpstreamSettings settings;
  settings.passive_health_check.emplace();
  asked.caller = &caller;
  asked.upstream = &settings;
  EXPECT_EQ(count_instances(), 2U);
}

TEST_CASE("selection keeps the state of a deregistered service until it is released") {
  SelectorHost host;
  host.selector.retain("db");
  while (host.selector.retries("db").take(host.now)) {
  }
  host.selector.prune();
  EXPECT_FALSE(host.selector.retries("db").take(host.now));
  host.selector.release("db");
  host.selector.prune();
  REQUIRE(host.selector.retries("db").take(host.now));
}

TEST_CASE("selection rejects a local port that cannot take the payload") {
  using model::ReasonCode;
  LocalInstance db{"db-1", "db", {{"main", net::Endpoint(net::IpAddress::loopback(), 80)}}, "main"};
  EXPECT_EQ(select_port(nullptr, "", Payload::Opaque).reason, ReasonCode::InstanceUnknown);
  EXPECT_EQ(select_port(&db, "admin", Payload::Opaque).reason, ReasonCode::PortUnknown);
  EXPECT_EQ(select_port(&db, "", Payload::Http).reason, ReasonCode::PortUnknown);
  db.protocols["main"] = model::Protocol::Http;
  REQUIRE(select_port(&db, "", Payload::Opaque).address == &db.dial.at("main"));
  db.is_told_caller = true;  // opaque bytes could forge the caller header
  EXPECT_EQ(select_port(&db, "", Payload::Opaque).reason, ReasonCode::PortUnknown);
  REQUIRE(select_port(&db, "", Payload::Http).address == &db.dial.at("main"));
}

}  // namespace
}  // namespace mesh::proxy
