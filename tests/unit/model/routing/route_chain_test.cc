#include "model/routing/route_chain.h"

#include <fmt/ranges.h>

#include "tests/test.h"

namespace mesh::model::route_chain_test {

ConfigEntry entry(ConfigKind kind, std::string name) {
  ConfigEntry out;
  out.kind = kind;
  out.name = std::move(name);
  return out;
}

ConfigEntry resolver(std::string name, std::vector<std::string> subsets, std::string by_default = {}) {
  ConfigEntry out = entry(ConfigKind::ServiceResolver, std::move(name));
  for (const std::string& subset : subsets) out.subsets[subset].filter = "Service.Meta.version == " + subset;
  out.default_subset = std::move(by_default);
  return out;
}

ConfigEntry splitter(std::string name, std::vector<ServiceSplit> splits) {
  ConfigEntry out = entry(ConfigKind::ServiceSplitter, std::move(name));
  out.splits = std::move(splits);
  return out;
}

ServiceSplit share(double weight, std::string service, std::string subset = {}) {
  ServiceSplit out;
  out.weight = weight;
  out.service = std::move(service);
  out.service_subset = std::move(subset);
  return out;
}

ServiceRoute route(std::string prefix, std::string service, std::string subset = {}) {
  ServiceRoute out;
  out.match.http.path_prefix = std::move(prefix);
  out.destination.service = std::move(service);
  out.destination.service_subset = std::move(subset);
  return out;
}

Catalog with(const std::vector<ConfigEntry>& entries) {
  Catalog catalog;
  for (const ConfigEntry& one : entries) REQUIRE(catalog.change({kTableConfig, config_key(one.kind, one.name), encode(one)}, 1).ok());
  return catalog;
}

std::shared_ptr<const RouteChain> chain(const std::vector<ConfigEntry>& entries, std::string_view service = "web") {
  const Catalog catalog = with(entries);
  EXPECT(check_chains(catalog).ok());
  auto made = RouteChain::compile(catalog, service);
  REQUIRE(made.ok());
  return *made;
}

std::string text(const std::vector<RouteTarget>& targets) {
  std::vector<std::string> out;
  for (const RouteTarget& target : targets) out.push_back(target.text());
  return fmt::format("{}", fmt::join(out, " "));
}

std::string sent(const RouteChain& chain, std::string_view path, std::uint32_t draw = 0) { return text(chain.way({"GET", path, {}}, draw)->targets); }

TEST_CASE("a service of which nothing is said has no chain") {
  EXPECT(chain({}) == nullptr);
  EXPECT(chain({resolver("api", {"v1"})}) == nullptr);
}

TEST_CASE("the first route that matches decides, and what no route matches goes to the service") {
  ConfigEntry router = entry(ConfigKind::ServiceRouter, "Web");
  router.routes = {route("/admin", "Admin"), route("/a", "api", "v2"), route("/admin/x", "never")};
  const auto made = chain({router, resolver("api", {"v1", "v2"}, "v1")});
  EXPECT_EQ(sent(*made, "/admin/x"), "admin");
  EXPECT_EQ(sent(*made, "/about"), "v2.api");
  EXPECT_EQ(sent(*made, "/"), "web");
  EXPECT_EQ(made->way({"GET", "/admin", {}}, 0)->told, "route 1 of web");
  EXPECT_EQ(text(made->targets()), "web");
}

TEST_CASE("shares are kept to the hundredth of a percent, through splitters of other services too") {
  const auto made = chain({splitter("web", {share(99.99, "", "v1"), share(0.01, "next")}), splitter("next", {share(50, ""), share(50, "", "canary")}),
                           resolver("web", {"v1"}), resolver("next", {"canary"})});
  std::map<std::string, std::uint32_t> draws;
  std::uint32_t from = 0;
  for (const RouteChain::Share& one : made->rules().back().shares) {
    draws[text(one.way->targets)] += one.draws_end - std::exchange(from, one.draws_end);
    EXPECT_EQ(sent(*made, "/", one.draws_end - 1), text(one.way->targets));
  }
  EXPECT_EQ(draws, std::map<std::string, std::uint32_t>{{"v1.web", 999'900}, {"next", 50}, {"canary.next", 50}});
  EXPECT_EQ(text(made->targets()), "web");  // a connection that is no HTTP knows no shares
}

TEST_CASE("a canary that has begun has its own weight, and the others share the rest as before") {
  ConfigEntry web = splitter("web", {share(60, "", "v1"), share(30, "", "v2"), share(10, "", "v3")});
  web.canary.emplace().service_subset = "v3";
  const std::vector<ConfigEntry> before = {web, resolver("web", {"v1", "v2", "v3"})};
  const auto draws = [](const RouteChain& made) {
    std::map<std::string, std::uint32_t> out;
    std::uint32_t from = 0;
    for (const RouteChain::Share& one : made.rules()[0].shares) out[one.way->targets[0].text()] = one.draws_end - std::exchange(from, one.draws_end);
    return out;
  };
  EXPECT_EQ(draws(*chain(before)), std::map<std::string, std::uint32_t>{{"v1.web", 600'000}, {"v2.web", 300'000}, {"v3.web", 100'000}});
  web.canary_status.emplace().weight = 25;
  const auto running = chain({web, before[1]});
  EXPECT_EQ(draws(*running), std::map<std::string, std::uint32_t>{{"v1.web", 500'000}, {"v2.web", 250'000}, {"v3.web", 250'000}});
  const auto& shares = running->rules()[0].shares;
  REQUIRE_EQ(shares[0].way->canaries.size(), 1u);
  EXPECT_FALSE(shares[0].way->canaries[0].is_canary);
  EXPECT(shares[2].way->canaries[0].is_canary);
  web.canary_status = CanaryStatus{.state = CanaryState::RolledBack, .weight = 0, .history = {}};
  const auto rolled_back = chain({web, resolver("web", {"v1", "v2"})});  // nobody needs its subset any more
  EXPECT_EQ(draws(*rolled_back), std::map<std::string, std::uint32_t>{{"v1.web", 666'667}, {"v2.web", 333'333}});
  EXPECT(rolled_back->rules()[0].shares[0].way->canaries.empty());

  web = splitter("web", {share(100, "", "v1"), share(0, "", "v9")});
  web.canary.emplace().service_subset = "v9";
  EXPECT_FALSE(check_chains(with({web, before[1]})).ok());  // it will need it
}

TEST_CASE("a resolver gives the default subset, another service, and who stands in") {
  ConfigEntry web = resolver("web", {"v1", "v2"}, "v1");
  web.failover["v1"].service_subset = "v2";
  web.failover["*"].targets = {ServiceTarget{"backup", {}, {}}, ServiceTarget{{}, {}, "dc2"}};
  EXPECT_EQ(text(chain({web})->targets()), "v1.web v2.web");
  ConfigEntry old = entry(ConfigKind::ServiceResolver, "old");
  old.redirect.service = "web";
  old.redirect.service_subset = "v2";
  EXPECT_EQ(text(chain({web, old}, "old")->targets()), "v2.web backup peer/dc2/v2.web");
}

TEST_CASE("a route changes path, headers, time and retries") {
  ConfigEntry router = entry(ConfigKind::ServiceRouter, "web");
  ServiceRoute changed = route("/old/", "web");
  changed.destination.prefix_rewrite = "/new/";
  changed.destination.num_retries = 2;
  changed.destination.retry_on_connect_failure = true;
  changed.destination.request_headers.set["x-route"] = "old";
  router.routes = {changed};
  ServiceSplit all = share(100, "");
  all.request_headers.remove = {"cookie"};
  const auto way = chain({router, splitter("web", {all})})->way({"GET", "/old/page", {}}, 0);
  EXPECT_EQ(way->prefix, "/old/");
  EXPECT_EQ(way->prefix_rewrite, "/new/");
  EXPECT_EQ(*way->rewritten("/old/page"), "/new/page");
  RouteWay open;
  open.prefix = "/static";
  open.prefix_rewrite = "/files/public/";
  EXPECT_EQ(*open.rewritten("/static/a"), "/files/public/a");
  EXPECT_EQ(outcome_of(open.rewritten("/static../private")), Code::Invalid);
  open.prefix_rewrite = "/";
  EXPECT_EQ(outcome_of(open.rewritten("/static;x")), Code::Invalid);
  REQUIRE(way->request_headers.size() == 2);
  EXPECT_EQ(way->request_headers[1]->remove, std::vector<std::string>{"cookie"});
  EXPECT(way->response_headers.empty());
  REQUIRE(way->http != nullptr);
  EXPECT_EQ(way->http->retries, 2U);
  EXPECT(way->http->retry_on.empty());  // failures of connections alone
}

TEST_CASE("circles and subsets that there are not are refused") {
  ConfigEntry to_api = entry(ConfigKind::ServiceResolver, "web"), to_web = entry(ConfigKind::ServiceResolver, "api");
  to_api.redirect.service = "api";
  to_web.redirect.service = "web";
  ConfigEntry router = entry(ConfigKind::ServiceRouter, "web");
  router.routes = {route("/", "web", "v9")};
  const std::vector<ConfigEntry> bad[] = {{to_api, to_web}, {splitter("web", {share(100, "api")}), splitter("api", {share(100, "web")})}, {router}, {router, resolver("web", {"v1"})}};
  for (const auto& entries : bad) {
    const Catalog catalog = with(entries);
    EXPECT_EQ(check_chains(catalog).error().code, Code::Invalid);
    const auto chain = RouteChain::compile(catalog, "web");
    REQUIRE_EQ(chain.ok(), entries.front().kind != ConfigKind::ServiceSplitter);
    if (chain.ok()) EXPECT_FALSE((*chain)->rules().front().shares.front().way->targets.front().subset.empty());
  }
}

TEST_CASE("the faults of an entry name its field") {
  const auto faults = [](const ConfigEntry& one) { return fmt::format("{}", fmt::join(config_entry_faults(one), "; ")); };
  EXPECT_EQ(faults(resolver("web", {"v1"}, "v1")), "");
  ConfigEntry mixed = splitter("web", {share(60, ""), share(30, "api")});
  mixed.routes.emplace_back();
  EXPECT_EQ(faults(mixed), "Routes belongs to a service-router, not to a service-splitter; the weights of Splits add up to 90, not 100");
  ConfigEntry router = entry(ConfigKind::ServiceRouter, "web");
  router.routes = {route("/a/../b", "web")};
  router.routes[0].destination.request_headers.set["content-length"] = "1";
  router.routes[0].destination.response_headers.add["x"] = "a\r\nb";
  router.routes[0].destination.retry_on = {"sometimes"};
  router.routes[0].destination.prefix_rewrite = "/a HTTP/1.1";
  const std::string found = faults(router);
  for (const char* part : {"write it as '/b'", "a route cannot modify content-length", "the value of x contains a control character", "RetryOn: sometimes", "PrefixRewrite /a HTTP/1.1 is not a normalized path"}) EXPECT(found.find(part) != found.npos);
}

TEST_CASE("a canary is one of the splits, with steps that go up") {
  const auto faults = [](const ConfigEntry& one) { return fmt::format("{}", fmt::join(config_entry_faults(one), "\n")); };
  ConfigEntry web = splitter("web", {share(90, "", "v1"), share(10, "", "v2")});
  web.canary.emplace().service_subset = "v2";
  EXPECT_EQ(faults(web), "");
  web.canary->service = "WEB";
  EXPECT_EQ(faults(web), "");
  web.canary = Canary{.service = {}, .service_subset = "v3", .steps = {5, 5, 101}, .interval = milliseconds(1), .min_requests = 0, .max_error_increase = -1, .max_latency_ratio = 0.5};
  EXPECT_EQ(faults(web),
            "Canary matches 0 of the Splits; its Service and ServiceSubset must match exactly one\n"
            "Canary.Steps: 5 after 5 is invalid; steps must be increasing percentages\n"
            "Canary.Steps: 101 after 5 is invalid; steps must be increasing percentages\n"
            "Canary.Interval 1ms is out of range; use 1s to 168h0m0s\n"
            "Canary.MaxErrorIncrease -1 is not a valid percentage\n"
            "Canary.MaxLatencyRatio 0.5 is out of range; use 1 to 100");
  web = splitter("web", {share(0, "", "v1"), share(100, "", "v2")});
  web.canary.emplace().service_subset = "v2";
  EXPECT_EQ(faults(web), "Canary: the other Splits have no weight, so there is no baseline to compare with");
}

TEST_CASE("what a route does beside sending on is checked field by field") {
  ConfigEntry router = entry(ConfigKind::ServiceRouter, "web");
  router.routes = {route("/a", "web")};
  RouteDestination& to = router.routes[0].destination;
  to.fault.delay = FaultDelay{.fixed_delay = hours(1), .percentage = 101};
  to.fault.abort = FaultAbort{.http_status = 200, .grpc_status = 17, .percentage = -1};
  to.fault.response_rate_limit = FaultRate{.bytes_per_second = 0, .percentage = 200};
  to.request_mirror.percentage = 5;
  EXPECT_EQ(fmt::format("{}", fmt::join(config_entry_faults(router), "\n")),
            "Routes[0].Destination.Fault.Delay.FixedDelay 1h0m0s is out of range; use more than 0 and at most 5m0s\n"
            "Routes[0].Destination.Fault.Delay.Percentage 101 is out of range; use 0 to 100\n"
            "Routes[0].Destination.Fault.ResponseRateLimit.BytesPerSecond is missing; use 1 or more\n"
            "Routes[0].Destination.Fault.ResponseRateLimit.Percentage 200 is out of range; use 0 to 100\n"
            "Routes[0].Destination.Fault.Abort.HTTPStatus 200 is not an error status; use 400 to 599\n"
            "Routes[0].Destination.Fault.Abort.GRPCStatus 17 is not a gRPC error status; use 1 to 16\n"
            "Routes[0].Destination.Fault.Abort.Percentage -1 is out of range; use 0 to 100\n"
            "Routes[0].Destination.RequestMirror needs a Service or ServiceSubset");
  ConfigEntry mirror = entry(ConfigKind::ServiceRouter, "web");
  mirror.routes = {route("/a", "web")};
  mirror.routes[0].destination.request_mirror.service_subset = "next";
  EXPECT_EQ(check_chains(with({mirror})).error().message, "the mirror of route 1 of web: web has no subsets, so no next");
  EXPECT_EQ(text(chain({mirror, resolver("web", {"next"})})->way({"GET", "/a", {}}, 0)->mirror->targets), "next.web");
}

TEST_CASE("a route that answers by itself says where to, or what, and nothing else") {
  ConfigEntry router = entry(ConfigKind::ServiceRouter, "web");
  router.routes = {route("", ""), route("/b", "web"), route("/c", "")};
  router.routes[0].destination.request_redirect = {.status_code = 200, .scheme = "ftp", .host = "a/b", .path = "/a//b", .prefix_rewrite = "/"};
  router.routes[1].destination.direct_response = {.status = 204, .body = "text"};
  router.routes[2].destination.request_redirect.status_code = 301;
  EXPECT_EQ(fmt::format("{}", fmt::join(config_entry_faults(router), "\n")),
            "Routes[0].Destination.RequestRedirect.StatusCode 200 is not 301, 302, 303, 307 or 308\n"
            "Routes[0].Destination.RequestRedirect.Scheme ftp is neither http nor https\n"
            "Routes[0].Destination.RequestRedirect.Host a/b is not a valid host name or address\n"
            "Routes[0].Destination.RequestRedirect.Path /a//b is not a normalized path\n"
            "Routes[0].Destination.RequestRedirect.PrefixRewrite needs a PathPrefix or PathExact to replace\n"
            "Routes[0].Destination.RequestRedirect: Path and PrefixRewrite are mutually exclusive\n"
            "Routes[1].Destination.DirectResponse: a response with status 204 cannot have a Body\n"
            "Routes[1].Destination: only ResponseHeaders and CORS can be combined with RequestRedirect or DirectResponse\n"
            "Routes[2].Destination.RequestRedirect redirects to the same URL: set Scheme, Host, Path or PrefixRewrite");
}

TEST_CASE("the faults of rate limits name their field") {
  ConfigEntry defaults = entry(ConfigKind::ServiceDefaults, "web");
  RateLimitLevel& limits = defaults.rate_limits.instance_level;
  limits.requests_max_burst = 5;
  limits.routes.resize(3);
  limits.routes[0].path_exact = "/a//b";
  limits.routes[1].requests_per_second = 1;
  limits.routes[2].path_prefix = limits.routes[2].path_regex = "/a";
  EXPECT_EQ(fmt::format("{}", fmt::join(config_entry_faults(defaults), "\n")),
            "RateLimits.InstanceLevel.RequestsMaxBurst needs RequestsPerSecond\n"
            "RateLimits.InstanceLevel.Routes[0]: the path '/a//b' is not normalized; write it as '/a/b'\n"
            "RateLimits.InstanceLevel.Routes[0].RequestsPerSecond is missing\n"
            "RateLimits.InstanceLevel.Routes[1] needs a PathExact, PathPrefix or PathRegex\n"
            "RateLimits.InstanceLevel.Routes[2]: PathExact, PathPrefix and PathRegex are mutually exclusive\n"
            "RateLimits.InstanceLevel.Routes[2].RequestsPerSecond is missing");
  defaults.rate_limits = {};
  defaults.rate_limits.cluster_level.per_caller = true;
  EXPECT_EQ(config_entry_faults(defaults), std::vector<std::string>{"RateLimits.ClusterLevel.PerCaller needs RequestsPerSecond or Routes"});
}

TEST_CASE("limits for calls to a service are the override's, block by block, then the defaults'") {
  ConfigEntry web = entry(ConfigKind::ServiceDefaults, "web");
  web.upstream_config.defaults.limits = UpstreamLimits{.max_connections = 10, .max_pending_requests = {}, .max_concurrent_requests = 100};
  web.upstream_config.defaults.passive_health_check = PassiveHealthCheck{.interval = {}, .max_failures = 3, .enforcing_consecutive_5xx = {}, .max_ejection_percent = {}, .base_ejection_time = {}};
  web.upstream_config.overrides.emplace_back().name = "DB";
  web.upstream_config.overrides[0].limits = UpstreamLimits{.max_connections = 0, .max_pending_requests = {}, .max_concurrent_requests = {}};
  EXPECT(config_entry_faults(web).empty());
  const UpstreamSettings db = upstream_settings(web.upstream_config, "db");
  EXPECT(db.limits->max_connections == 0U);
  EXPECT_FALSE(db.limits->max_concurrent_requests.has_value());
  EXPECT_EQ(db.passive_health_check->max_failures, 3U);
  EXPECT(upstream_settings(web.upstream_config, "api").limits->max_concurrent_requests == 100U);
  web.upstream_config.defaults.name = "x";
  web.upstream_config.defaults.passive_health_check->max_ejection_percent = 101;
  web.upstream_config.defaults.passive_health_check->interval = milliseconds(1);
  web.upstream_config.overrides.push_back(web.upstream_config.overrides[0]);
  EXPECT_EQ(fmt::format("{}", fmt::join(config_entry_faults(web), "; ")),
            "UpstreamConfig.Defaults cannot have a Name: put the settings for x in Overrides; UpstreamConfig.Defaults.PassiveHealthCheck.MaxEjectionPercent 101 is not a valid percentage; "
            "UpstreamConfig.Defaults.PassiveHealthCheck.Interval 1ms is out of range; use 100ms to 1h0m0s; UpstreamConfig.Overrides[1]: duplicate override for DB");
  ConfigEntry elsewhere = entry(ConfigKind::ServiceResolver, "web");
  elsewhere.upstream_config = web.upstream_config;
  EXPECT(config_entry_faults(elsewhere).front().starts_with("UpstreamConfig belongs to a service-defaults"));
}

}  // namespace mesh::model::route_chain_test
