// Sends generated requests through real proxies under generated configurations, and compares each outcome
// with what `explain` predicts.
#include <set>

#include "agent/proxy/explain.h"
#include "agent/proxy/http/local_response.h"
#include "base/rng.h"
#include "net/http1/parser.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::explain_agreement_test {

const char* pick(Rng& rng, const std::vector<const char*>& choices) {
  return choices[rng.below(choices.size())];
}

model::HttpMatch random_match(Rng& rng) {
  model::HttpMatch match;
  match.path_prefix = pick(rng, {"/", "/api", "/api/", "/admin"});
  if (rng.chance(1, 4)) match.methods = {"GET"};
  if (rng.chance(1, 3)) {
    model::HeaderMatch& header = match.header.emplace_back();
    header.name = pick(rng, {"x-a", "x_a"});
    header.present = true;
  }
  return match;
}

model::ServiceRoute random_route(Rng& rng) {
  model::ServiceRoute route;
  route.match.http = random_match(rng);
  model::RouteDestination& to = route.destination;
  if (rng.chance(1, 8)) {
    to.direct_response.status = 418;
  } else if (rng.chance(1, 8)) {
    to.request_redirect.scheme = "https";
  } else {
    to.service = pick(rng, {"db", "api"});
    to.prefix_rewrite = pick(rng, {"", "", "/", "/admin/"});
    if (rng.chance(1, 3)) to.request_headers.set[pick(rng, {"x-a", "x_a"})] = "1";
    if (rng.chance(1, 3)) to.request_headers.remove = {"x-a"};
    if (rng.chance(1, 10)) to.request_headers.set["x-big"] = std::string(net::kHttpFieldBytesMax + 1, 'x');
  }
  return route;
}

model::Intention random_intention(Rng& rng, const std::string& service) {
  using Action = model::IntentionAction;
  model::Intention rule = intention("to-" + service, "web", service, Action::Allow);
  rule.audit = rng.chance(1, 6);
  for (auto left = rule.audit ? 0 : rng.below(3); left != 0; --left)
    rule.permissions.push_back({rng.chance(1, 2) ? Action::Allow : Action::Deny, random_match(rng)});
  return rule;
}

net::HttpRequest random_request(Rng& rng) {
  std::string target;
  for (auto left = 1 + rng.below(3); left != 0; --left)
    target += pick(rng, {"/api", "/api", "/admin", "/x", "/", "/..", "/.", "/%2e%2e", "/a%2fb", "/..%2fadmin",
                         "/a%5cb", "/api;v=1", "/%61dmin"});
  if (rng.chance(1, 4)) target += "?q=/admin";
  net::HttpRequest head = net::http_request(pick(rng, {"GET", "GET", "DELETE", "OPTIONS"}), target);
  if (rng.chance(1, 2)) head.headers.add(pick(rng, {"x-a", "x_a"}), "1");
  if (rng.chance(1, 8)) head.headers.add("max-forwards", "0");
  return head;
}

// web calls db on another host. Routes may lead to api, which runs on web's host.
struct Site : HttpSite {
  Site() {
    run_http(two.a, "api-1", api_program.where(), "api");
    two.a.endpoints_of("api", {two.a.endpoint("api-1")});
    speak_http(two.a, "api");
  }

  void configure(Host& host, Rng rng) const {
    model::ConfigEntry router;
    router.kind = model::ConfigKind::ServiceRouter;
    router.name = "db";
    for (auto left = rng.below(4); left != 0; --left) router.routes.push_back(random_route(rng));
    model::Catalog catalog;
    const auto key = model::config_key(router.kind, router.name);
    if (!router.routes.empty()) REQUIRE(catalog.change({model::kTableConfig, key, encode(router)}, 1).ok());
    const auto chain = model::RouteChain::compile(catalog, "db");
    REQUIRE(chain.ok());
    host.next.chains = std::make_shared<const ChainTable>(*chain ? ChainTable{{"db", *chain}} : ChainTable{});
    host.rules({random_intention(rng, "db"), random_intention(rng, "api")},
               rng.chance(3, 4) ? model::IntentionAction::Allow : model::IntentionAction::Deny);

    model::RequestNormalization& normalization = host.next.mesh_http.incoming.normalization;
    normalization = {};
    if (rng.chance(1, 2))
      normalization = {rng.chance(1, 2), rng.chance(1, 2), static_cast<model::EscapedSlashes>(rng.below(5)),
                       static_cast<model::UnderscoreHeaders>(rng.below(3))};

    model::RateLimitLevel level;  // too high to be reached
    level.routes.resize(1);
    level.routes[0].path_exact = "/admin";
    level.routes[0].requests_per_second = 100'000;
    model::ExtAuthz authz;
    authz.http_service.emplace().target.uri =
        fmt::format("localhost:{}", authz_program.where().address().port);
    RequestLimitTable limits;
    AuthorizerTable authorizers;
    for (const char* service : {"db", "api"}) {
      if (rng.chance(1, 2)) limits.set(service, RequestLimits(level));
      if (rng.chance(1, 4)) authorizers.set(service, std::make_shared<const model::ExtAuthz>(authz));
    }
    LocalInstances instances = *host.next.instances;
    for (auto& [id, instance] : instances) {
      instance.has_request_limits = limits.contains(instance.service);
      instance.has_authorizer = authorizers.contains(instance.service);
    }
    host.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
    host.next.request_limits = std::make_shared<const RequestLimitTable>(std::move(limits));
    host.next.authorizers = std::make_shared<const AuthorizerTable>(std::move(authorizers));
    host.publish();
  }

  // Returns the status of the response.
  int compare(const net::HttpRequest& head) {
    model::ExplainQuestion question{"web", "db", head.method_text, head.target};
    for (const auto& [name, value] : head.headers.fields()) question.headers.emplace_back(name, value);
    std::string steps, error, allowed;
    for (const model::Finding& step : explain(two.a.next, question).findings) {
      steps += fmt::format("\n{} {}: {}", enum_text(step.level), step.where, step.what);
      if (step.level == model::FindingLevel::Error && error.empty()) error = step.what;
      if (step.level != model::FindingLevel::Error && step.check == "policy") allowed = step.where;
    }
    const std::size_t at_db = server.requests.size(), at_api = api.requests.size();
    const auto call = ask(head);
    REQUIRE(two.until([&] { return call->over() && caller->free(); }));
    const int status = call->answer.status;
    INFO(fmt::format("{} {} got {} {}{}", head.method_text, head.target, status, call->body, steps));

    std::string received;
    if (server.requests.size() != at_db) received = arrival("db", server);
    if (api.requests.size() != at_api) received = arrival("api", api);
    EXPECT_EQ(allowed, received);
    const auto reason = call->answer.headers.get(kReasonHeader);
    EXPECT_EQ(reason.has_value(), !error.empty());
    if (reason && error.find("NO_ROUTE") != std::string::npos) EXPECT_EQ(*reason, "NO_ROUTE");
    if (reason && error.starts_with("denied by")) EXPECT(error.ends_with(fmt::format("({})", *reason)));
    if (steps.find(" gets status ") != std::string::npos)
      EXPECT(steps.find(fmt::format(" gets status {} ", status)) != std::string::npos);
    return status;
  }

  // The application's latest request, as the policy step names it.
  static std::string arrival(std::string_view service, const net::HttpServer& application) {
    const net::HttpRequest& head = application.requests.back()->request;
    const auto normal = model::normal_path(head.path());
    return fmt::format("web -> {} {} {}", service, head.method_text,
                       normal.ok() ? *normal : std::string(head.path()));
  }

  net::HttpServer api, authz_server;
  net::HttpProgram api_program{two.loop, api}, authz_program{two.loop, authz_server};
};

TEST_CASE("explain and the proxy both reject a header name with an underscore if the mesh entry says so") {
  Site site;
  for (Host* host : {&site.two.a, &site.two.b}) {
    host->allow_all();
    host->next.mesh_http.incoming.normalization.underscore_headers = model::UnderscoreHeaders::Reject;
    host->publish();
  }
  EXPECT_EQ(site.compare(net::http_request("GET", "/", {{"x_a", "1"}})), 400);
  EXPECT_EQ(site.compare(net::http_request("GET", "/", {{"x-a", "1"}})), 200);
}

TEST_CASE("explain and the proxy agree on generated requests and configurations") {
  Site site;
  std::set<int> statuses;
  for (std::uint64_t seed = 1; seed <= 100; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    const Rng configuration = rng.fork();
    site.configure(site.two.a, configuration);
    site.configure(site.two.b, configuration);
    for (int i = 0; i < 12; ++i) statuses.insert(site.compare(random_request(rng)));
  }
  for (const int status : {200, 302, 400, 403, 418}) EXPECT_EQ(statuses.count(status), 1U);
}

}  // namespace mesh::proxy::explain_agreement_test
