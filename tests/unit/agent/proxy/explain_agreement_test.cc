// Sends generated requests through real proxies under generated configurations, and compares each outcome
// with what `explain` predicts.
#include <algorithm>
#include <iterator>
#include <set>

#include "agent/proxy/auth/tokens.h"
#include "agent/proxy/explain.h"
#include "agent/proxy/http/local_response.h"
#include "base/rng.h"
#include "model/openapi/contract.h"
#include "model/openapi/import.h"
#include "model/telemetry/checks.h"
#include "net/http/headers.h"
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
  if (rng.chance(1, 3))
    to.cors = model::CorsPolicy{.allow_origins = {"https://*.a.test"}, .allow_methods = {"PUT"}};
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
    if (rng.chance(1, 3)) to.max_request_bytes = 4;
    if (rng.chance(1, 4)) to.compression.emplace();
    if (rng.chance(1, 4))
      to.openapi = {pick(rng, {"api", "api", "missing"}), static_cast<model::ContractMode>(rng.below(2))};
    if (rng.chance(1, 8)) to.fault.abort.emplace();
    if (rng.chance(1, 10)) to.fault.delay.emplace().fixed_delay = milliseconds(1);
    if (rng.chance(1, 10)) to.fault.response_rate_limit.emplace().bytes_per_second = 1'000'000;
  }
  return route;
}

// Returns null if db has neither routes nor a splitter.
std::shared_ptr<const model::RouteChain> random_chain(Rng& rng) {
  model::Catalog catalog;
  const auto store = [&catalog](model::ConfigKind kind, model::ConfigEntry& entry) {
    entry.kind = kind;
    entry.name = "db";
    REQUIRE(catalog.change({model::kTableConfig, model::config_key(kind, "db"), encode(entry)}, 1).ok());
  };
  model::ConfigEntry router, splitter;
  for (auto left = rng.below(4); left != 0; --left) router.routes.push_back(random_route(rng));
  if (!router.routes.empty()) store(model::ConfigKind::ServiceRouter, router);
  splitter.splits.resize(2);
  for (model::ServiceSplit& split : splitter.splits) {
    split.weight = 50;
    split.service = pick(rng, {"db", "api"});
    if (rng.chance(1, 2)) split.request_headers.set[pick(rng, {"x-a", "x_a"})] = "1";
  }
  if (rng.chance(1, 3)) store(model::ConfigKind::ServiceSplitter, splitter);
  const auto chain = model::RouteChain::compile(catalog, "db");
  REQUIRE(chain.ok());
  return *chain;
}

model::Intention random_intention(Rng& rng, const std::string& service) {
  using Action = model::IntentionAction;
  model::Intention rule = intention("to-" + service, "web", service, Action::Allow);
  rule.audit = rng.chance(1, 6);
  for (auto left = rule.audit ? 0 : rng.below(3); left != 0; --left)
    rule.permissions.push_back({rng.chance(1, 2) ? Action::Allow : Action::Deny, random_match(rng)});
  const auto require_token = [&rng](std::optional<model::JwtRequirement>& jwt) {
    if (rng.chance(1, 8)) jwt.emplace().providers.emplace_back().name = "okta";
  };
  require_token(rule.jwt);
  for (model::Permission& permission : rule.permissions)
    if (permission.action == Action::Allow) require_token(permission.jwt);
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
  if (rng.chance(1, 2))
    head.headers.add("origin", pick(rng, {"https://www.a.test", "https://www.a.test", "https://b.test"}));
  if (rng.chance(3, 4))
    head.headers.add("access-control-request-method", pick(rng, {"GET", "PUT", "DELETE"}));
  if (rng.chance(1, 8)) head.headers.add("access-control-request-headers", "x-a");
  if (head.method == net::HttpMethod::Delete) head.headers.add("content-length", pick(rng, {"4", "5"}));
  return head;
}

struct Outcome {
  int status = 0;
  std::string reason;      // empty unless a proxy rejected the request
  std::string received{};  // by an application; see Site::arrival()
};

bool has(const std::string& text, std::string_view part) { return text.find(part) != std::string::npos; }

bool is_route_response(const model::Finding& step) {
  return has(step.what, "gets a direct ") || has(step.what, "is redirected by the route");
}

// Whether the step says how the request ends.
bool is_prediction(const model::Finding& step) {
  return step.check == "policy" || step.level == model::FindingLevel::Error ||
         has(step.what, " gets status ") || is_route_response(step);
}

bool predicts(const model::Finding& step, const Outcome& outcome) {
  const std::string& what = step.what;
  const bool is_error = step.level == model::FindingLevel::Error;
  if (has(what, "requires a token")) return outcome.reason == "TOKEN_REQUIRED";  // no request has one
  if (step.check == "policy" && !is_error) return outcome.status == 200 && outcome.received == step.where;
  if (!outcome.received.empty() || outcome.reason.empty() == is_error) return false;
  if (is_route_response(step)) return outcome.status == (has(what, "gets a direct 418 ") ? 418 : 302);
  // Explain reports a path that the authorizer or a rate limit would reject even with a token.
  if (outcome.reason == "TOKEN_REQUIRED")
    return has(what, "invalid path for rate limits") ||
           (has(what, " is rejected: ") && !has(what, "intention"));
  if (has(what, " gets status ") && !has(what, fmt::format(" gets status {} ", outcome.status))) return false;
  if (has(what, "(MESSAGE_TOO_LARGE)")) return outcome.reason == "MESSAGE_TOO_LARGE";
  if (has(what, "(NO_ROUTE)") || has(what, "(INVALID_REQUEST)") || has(what, "(POLICY_UNAVAILABLE)") ||
      has(what, "denied by"))
    return has(what, fmt::format("({})", outcome.reason));
  return !is_error || outcome.status == 403;
}

// web calls db on another host. Routes may lead to api, which runs on web's host.
struct Site : HttpSite {
  Site() {
    run_http(two.a, "api-1", api_program.where(), "api");
    two.a.endpoints_of("api", {two.a.endpoint("api-1")});
    speak_http(two.a, "api");
    model::ConfigEntry declared;
    declared.kind = model::ConfigKind::JwtProvider;
    declared.name = "okta";
    const auto provider = make_token_provider(std::make_shared<const model::ConfigEntry>(declared), "");
    REQUIRE(provider.ok());
    auto providers = std::make_shared<TokenProviders>();
    providers->by_name.emplace("okta", *provider);
    constexpr std::string_view kDocument = "{openapi: 3.1.0, paths: {'/{a}': {get: }, '/api/{a}': {get: }}}";
    const Bytes data = model::openapi::import_document("api", kDocument, {})->contract.data;
    two.a.next.contracts =
        std::make_shared<ContractTable>(ContractTable{{"api", *model::openapi::Contract::compile(data)}});
    two.a.next.tokens = two.b.next.tokens = providers;
  }

  void configure(Host& host, Rng rng) const {
    const auto chain = random_chain(rng);
    host.next.chains = std::make_shared<const ChainTable>(chain ? ChainTable{{"db", chain}} : ChainTable{});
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
    model::AuthorizerTarget& target = authz.http_service.emplace().target;
    target.uri = fmt::format("localhost:{}", authz_program.where().address().port);
    target.timeout = net::kTestPatience;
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
    const model::Diagnosis diagnosis = explain(two.a.next, question);
    std::string steps;
    for (const model::Finding& step : diagnosis.findings)
      steps += fmt::format("\n{} {}: {}", enum_text(step.level), step.where, step.what);

    const std::size_t at_db = server.requests.size(), at_api = api.requests.size();
    const auto length = net::content_length_of(head.headers);
    const auto call = ask(head, length ? std::optional(std::string(*length, 'x')) : std::nullopt);
    REQUIRE(two.until([&] { return call->over() && (caller->free() || client.closed); }));
    if (std::exchange(client.closed, false))
      connect();  // an early response to an upload closes the connection
    Outcome outcome{call->answer.status, std::string(call->answer.headers.get(kReasonHeader).value_or(""))};
    if (server.requests.size() != at_db) outcome.received = arrival("db", server);
    if (api.requests.size() != at_api) outcome.received = arrival("api", api);
    INFO(fmt::format("{} {} got {} {}{}", head.method_text, head.target, outcome.status, call->body, steps));

    // An abort follows the filters of the caller's host, and precedes the rest. Explain goes on to report
    // that.
    const bool is_filtered = has(steps, " gets status 431 ") || has(steps, " gets status 413 ") ||
                             has(steps, " gets status 204 ") || has(steps, "CORS policy does not allow") ||
                             has(steps, "(INVALID_REQUEST)") || has(steps, "(POLICY_UNAVAILABLE)");
    const bool aborts = has(steps, "all requests fail (FAULT_INJECTED)") && !is_filtered;
    EXPECT_EQ(outcome.reason == "FAULT_INJECTED", aborts);
    if (aborts) return outcome.status;
    std::vector<model::Finding> predictions;
    std::ranges::copy_if(diagnosis.findings, std::back_inserter(predictions), is_prediction);
    // A filter's response replaces the route's own, and a redirect's response adds its location.
    if (predictions.size() > 1) std::erase_if(predictions, is_route_response);
    EXPECT(predictions.size() <= (has(steps, "50 % to ") ? 2U : 1U));  // one for each share of a split
    const auto is_right = [&outcome](const model::Finding& step) { return predicts(step, outcome); };
    EXPECT(std::ranges::any_of(predictions, is_right));
    return outcome.status;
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
  for (const int status : {200, 204, 302, 400, 401, 403, 413, 418, 503})
    EXPECT_EQ(statuses.count(status), 1U);
}

}  // namespace mesh::proxy::explain_agreement_test
