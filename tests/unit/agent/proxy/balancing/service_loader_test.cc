#include "agent/proxy/balancing/service_loader.h"

#include "agent/proxy/explain.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::service_loader_test {

// Takes one service out of a host's snapshot, as a partial catalog does, and records the host's reports.
struct Unloaded {
  Unloaded(Host& on, const std::string& name, Duration timeout = hours(1))
      : host(on), service(name), complete(on.next.endpoints) {
    auto endpoints = std::make_shared<EndpointTable>(*complete);
    endpoints->erase(service);
    auto row = std::make_shared<model::Name>();
    row->ports = {{80, "main", model::Protocol::Tcp}};
    host.next.endpoints = endpoints;
    host.next.unloaded = table_of<UnloadedServices>({{service, row}});
    const auto use = [reports = used](const std::string& reported) { reports->insert(reported); };
    host.next.demand = std::make_shared<const ServiceDemand>(ServiceDemand{use, timeout});
    host.publish();
  }
  void await_report() const {
    used->clear();
    REQUIRE(net::wait_for(host.loop, [this] { return used->contains(service); }));
  }
  void load() {
    host.next.endpoints = complete;
    host.next.unloaded = table_of<UnloadedServices>({});
    host.publish();
  }

  Host& host;
  std::string service;
  std::shared_ptr<const EndpointTable> complete;
  std::shared_ptr<std::multiset<std::string>> used = std::make_shared<std::multiset<std::string>>();
};

void route_db(Host& host, model::ConfigEntry entry) {
  entry.name = "db";
  model::Catalog catalog;
  REQUIRE(catalog.change({model::kTableConfig, model::config_key(entry.kind, "db"), encode(entry)}, 1).ok());
  host.next.chains =
      std::make_shared<const ChainTable>(ChainTable{{"db", *model::RouteChain::compile(catalog, "db")}});
}

void fail_over(Host& host, const std::vector<std::string>& services) {
  model::ConfigEntry resolver;
  resolver.kind = model::ConfigKind::ServiceResolver;
  for (const std::string& service : services) resolver.failover["*"].targets.push_back({service, {}, {}});
  route_db(host, resolver);
}

struct StandbySite : HttpSite {
  StandbySite() {
    run_http(two.a, "standby-1", standby_program.where(), "standby");
    two.a.endpoints_of("standby", {two.a.endpoint("standby-1")});
    two.a.allow_all();
    REQUIRE(get("/") == "200 GET / ");
  }
  net::HttpServer standby;
  net::HttpProgram standby_program{two.loop, standby};
};

TEST_CASE("a connection waits for its service before a protocol is chosen") {
  HttpSite site;
  REQUIRE(site.get("/") == "200 GET / ");
  Unloaded db(site.two.a, "db");
  db.used->clear();
  site.connect();
  const auto request = site.ask(net::http_request("GET", "/first"));
  REQUIRE(site.two.until([&] { return db.used->contains("db"); }));
  db.load();
  REQUIRE(site.two.until([&] { return request->over(); }));
  EXPECT_EQ(request->body, "GET /first ");
  EXPECT(site.two.until([&] { return site.two.a.metric("meshd_proxy_http_requests_total") == 2; }));
}

TEST_CASE("a service that does not load fails with its own reason and does not fail over") {
  StandbySite site;
  fail_over(site.two.a, {"standby"});
  Unloaded db(site.two.a, "db", milliseconds(5));
  EXPECT(site.get("/").starts_with("503 SERVICE_NOT_LOADED"));
  EXPECT(site.get("/same-connection").starts_with("503 SERVICE_NOT_LOADED"));
  CallingProgram client(site.two.loop, site.two.a.mesh_address());
  EXPECT(site.two.is_reset(client));
  EXPECT_EQ(site.two.a.closed("outbound", "SERVICE_NOT_LOADED"), 1);
  EXPECT(site.standby.requests.empty());
  EXPECT(explain(site.two.a.next, {"web", "db"}).findings.back().what.ends_with("(SERVICE_NOT_LOADED)"));
}

TEST_CASE("a waiting request keeps its body, whether it waits for the first target or for a failover") {
  const std::string body(1'000'000, 'x');
  for (const int version : {1, 2}) {
    for (const std::string service : {"db", "standby"}) {
      StandbySite site;
      site.connect(version);
      REQUIRE(site.get("/") == "200 GET / ");
      fail_over(site.two.a, {"standby"});
      if (service == "standby") site.two.a.endpoints_of("db", {});
      Unloaded target(site.two.a, service);
      const auto request = site.ask(net::http_request("POST", "/"), body);
      target.await_report();
      net::settle(site.two.loop, 10);
      target.load();
      REQUIRE(site.two.until([&] { return request->over(); }));
      EXPECT((request->body == "POST / " + body));
      EXPECT_EQ(site.standby.requests.size(), service == "standby" ? 1U : 0U);
    }
  }
}

TEST_CASE("a request that waited gets the settings of its service") {
  StandbySite site;
  model::ServiceHttp http;
  http.timeout = milliseconds(20);
  site.declare(http);
  site.server.handle = [](net::HttpRecord&) {};
  Unloaded db(site.two.a, "db");
  const auto request = site.ask(net::http_request("GET", "/"));
  db.await_report();
  db.load();
  REQUIRE(site.two.until([&] { return request->over(); }));
  EXPECT_EQ(request->answer.status, 504);
}

TEST_CASE("a canceled request stops waiting") {
  StandbySite site;
  site.connect(2);
  REQUIRE(site.get("/") == "200 GET / ");
  Unloaded db(site.two.a, "db");
  auto request = site.ask(net::http_request("GET", "/canceled"));
  db.await_report();
  request.reset();
  REQUIRE(site.two.until([&] { return site.two.a.metric("meshd_proxy_http_requests_total") == 3; }));
  db.load();
  EXPECT_EQ(site.get("/next"), "200 GET /next ");
  EXPECT_EQ(site.server.requests.size(), 3U);
}

TEST_CASE("an unloaded failover target delays only the connections that need it, and is not skipped") {
  OneHost one;
  Program standby(one.loop);
  Program last(one.loop);
  for (const auto& [name, program] : {std::pair("standby", &standby), std::pair("last", &last)}) {
    one.host.run_instance(name, name, program->where());
    one.host.endpoints_of(name, {one.host.endpoint(name)});
  }
  fail_over(one.host, {"standby", "last"});
  Unloaded target(one.host, "standby");
  CallingProgram first(one.loop, one.host.mesh_address());
  REQUIRE(net::wait_for(one.loop, [&] { return one.program.calls.size() == 1; }));
  one.program.listener.reset();
  CallingProgram second(one.loop, one.host.mesh_address());
  second.write("hello");
  REQUIRE(net::wait_for(one.loop, [&] { return target.used->contains("standby"); }));
  target.load();
  EXPECT(net::wait_for(one.loop, [&] { return standby.received() == "hello"; }));
  EXPECT(last.calls.empty());
}

TEST_CASE("a mirror waits for its service without delaying the client") {
  StandbySite site;
  model::ConfigEntry router;
  router.kind = model::ConfigKind::ServiceRouter;
  router.routes.emplace_back().destination.request_mirror.service = "standby";
  route_db(site.two.a, router);
  Unloaded target(site.two.a, "standby");
  EXPECT_EQ(site.answer(net::http_request("POST", "/"), "body"), "200 POST / body");
  target.load();
  REQUIRE(site.two.until([&] { return site.two.a.metric("meshd_proxy_http_mirrored_total", {"yes"}) == 1; }));
  EXPECT_EQ(site.standby.requests.at(0)->body, "body");
}

TEST_CASE("open connections report their service once per interval, and only at the caller") {
  StandbySite site;
  site.two.b.endpoints_of("db", {});
  const Unloaded source(site.two.a, "other");
  const Unloaded destination(site.two.b, "other");
  REQUIRE(site.two.until([&] { return source.used->contains("db"); }));
  site.connect();
  EXPECT_EQ(site.get("/"), "200 GET / ");
  EXPECT_EQ(source.used->size(), 1U);
  EXPECT(destination.used->empty());
}

TEST_CASE("the number of waiters is limited") {
  OneHost one;
  const Unloaded db(one.host, "db");
  const ProxySnapshotPtr snapshot = std::make_shared<const ProxySnapshot>(one.host.next);
  ServiceLoader loader(snapshot);
  std::string failure;
  std::list<ServiceWait> waits;
  while (waits.size() <= kServiceWaitersMax)
    waits.emplace_back(one.loop, loader, std::set{db.service},
                       [&](const auto& report) { failure = report->text; });
  REQUIRE(net::wait_for(one.loop, [&] { return !failure.empty(); }));
  EXPECT_EQ(failure, "the instances of db are not loaded: too many clients are waiting");
}

TEST_CASE("only the first calls of a local service wait for its certificate") {
  ProxySnapshot parts;
  parts.instances = std::make_shared<const LocalInstances>(
      LocalInstances{{"web-1", {.id = "web-1", .service = "web", .dial = {}, .main_port = {}}}});
  const ProxySnapshotPtr snapshot = std::make_shared<const ProxySnapshot>(parts);
  ServiceLoader loader(snapshot);
  const MonoTime start{};
  EXPECT(!loader.expects_certificate("db", start));
  EXPECT(loader.expects_certificate("web", start));
  loader.on_snapshot();
  EXPECT(loader.expects_certificate("web", start + kCertificateWaitMax / 2));
  EXPECT(!loader.expects_certificate("web", start + kCertificateWaitMax));
}

TEST_CASE("a new connection to an HTTP port that does not load gets a 503, and recovers") {
  StandbySite site;
  Unloaded db(site.two.a, "db", milliseconds(5));
  auto row = std::make_shared<model::Name>();
  row->ports = {{80, "main", model::Protocol::Http}};
  site.two.a.next.unloaded = table_of<UnloadedServices>({{"db", row}});
  site.two.a.publish();
  site.connect();
  EXPECT(site.get("/").starts_with("503 SERVICE_NOT_LOADED"));
  db.load();
  EXPECT_EQ(site.get("/"), "200 GET / ");
}

TEST_CASE("a gRPC-Web body that arrives while its service loads is decoded") {
  StandbySite site;
  speak_http(site.two.a, "db", model::Protocol::Grpc);
  Unloaded db(site.two.a, "db");
  const auto request = site.ask(
      net::http_request("POST", "/s/m", {{"content-type", "application/grpc-web-text"}}), "AAAAAAF4");
  db.await_report();
  net::settle(site.two.loop, 10);
  db.load();
  REQUIRE(site.two.until([&] { return request->over(); }));
  EXPECT(site.server.requests.at(1)->body == Bytes(4, '\0') + "\1x");
}

TEST_CASE("a call waits for its service until the servers have been silent for silence_timeout") {
  HttpSite site;
  Host& host = site.two.a;
  Unloaded db(host, "db");
  const auto lose_servers = [&](Duration ago) {
    const ServiceDemand demand{host.next.demand->use, milliseconds(1), site.two.loop.now() - ago};
    host.next.demand = std::make_shared<const ServiceDemand>(demand);
    host.publish();
  };
  lose_servers(kSilenceTimeout);
  CallingProgram failing(site.two.loop, host.mesh_address());
  EXPECT(site.two.is_reset(failing));
  lose_servers({});
  CallingProgram waiting(site.two.loop, host.mesh_address());
  waiting.write("GET / HTTP/1.1\r\nHost: db\r\n\r\n");
  site.two.loop.run_until([] { return false; }, milliseconds(50));
  db.load();
  REQUIRE(site.two.until([&] { return waiting.seen.received.ends_with("GET / "); }));
}

}  // namespace mesh::proxy::service_loader_test
