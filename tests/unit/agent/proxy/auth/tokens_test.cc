// Tokens of requests: signatures, what is remembered, and what a caller and a program see of it.
#include "agent/proxy/auth/tokens.h"

#include "agent/proxy/http/call/http_call.h"
#include "tests/unit/agent/proxy/http/http_site.h"
#include "tests/unit/agent/proxy/auth/token_samples.h"

namespace mesh::proxy::tokens_test {

std::shared_ptr<const TokenProvider> provider(model::ConfigEntry declared = {}, const std::string& keys = tokens::key_set()) {
  declared.kind = model::ConfigKind::JwtProvider;
  declared.name = "okta";
  auto made = make_token_provider(std::make_shared<const model::ConfigEntry>(std::move(declared)), keys);
  CAPTURE(made.ok() ? "" : made.error().message);
  REQUIRE(made.ok());
  return std::move(*made);
}

TEST_CASE("tokens that OpenSSL has signed are good by each algorithm, and none is with a bit of another") {
  const auto known = provider();
  for (const tokens::Sample& one : tokens::kSamples) {
    CAPTURE(one.algorithm);
    const std::string token = one.token;
    const auto verified = verify_token(*known, token);
    CAPTURE(verified.ok() ? "" : verified.error().message);
    REQUIRE(verified.ok());
    EXPECT(verified->claims.find("sub")->string() == "ann");
    EXPECT_EQ(verified->payload, base64url_encode(tokens::kClaims));
    const std::size_t signature = token.rfind('.') + 1;
    for (const std::size_t at : {signature, signature + 40, token.find('.') + 9}) {
      std::string other = token;
      other[at] = other[at] == 'A' ? 'B' : 'A';
      EXPECT_FALSE(verify_token(*known, other).ok());
    }
    EXPECT_FALSE(verify_token(*known, token.substr(0, signature)).ok());
  }
  EXPECT(verify_token(*known, tokens::signed_token()).ok());
}

TEST_CASE("no token gets through by a key or algorithm that is not its own") {
  const auto known = provider();
  const std::string rs256 = tokens::kSamples[0].token, es256 = tokens::kSamples[4].token;
  const auto with_header = [](const std::string& token, std::string_view header) { return base64url_encode(header) + token.substr(token.find('.')); };
  const struct {
    std::string token;
    const char* why;
  } cases[] = {
      {with_header(rs256, R"({"alg":"none"})"), "algorithm 'none'"},
      {with_header(rs256, R"({"alg":"HS256","kid":"rsa"})"), "algorithm 'HS256'"},
      {with_header(rs256, R"({"alg":"ES256","kid":"rsa"})"), "no issuer key matches"},
      {with_header(es256, R"({"alg":"RS256","kid":"p256"})"), "no issuer key matches"},
      {with_header(es256, R"({"alg":"ES256","kid":"p384"})"), "no issuer key matches"},
      {with_header(rs256, R"({"alg":"PS256","kid":"rsa"})"), "signature is invalid"},
      {tokens::signed_token(tokens::kClaims, R"({"alg":"EdDSA","kid":"rsa"})"), "no issuer key matches"},
      {tokens::signed_token(tokens::kClaims, R"({"alg":"EdDSA","kid":"ed","crit":["b64"],"b64":false})"), "crit"},
      {tokens::signed_token(tokens::kClaims, R"({"alg":"EdDSA","jwk":)" + tokens::ed25519_key("mine") + R"(,"kid":"mine"})"), "no issuer key matches"},
      {tokens::signed_token(R"({"exp":"soon"})"), "exp is text"},
      {tokens::signed_token(R"({"sub":"ann","sub":"root"})"), "duplicate key"},
  };
  for (const auto& one : cases) {
    CAPTURE(one.token);
    const auto verified = verify_token(*known, one.token);
    REQUIRE_FALSE(verified.ok());
    CAPTURE(verified.error().message);
    EXPECT(verified.error().code == Code::Unauthenticated);
    EXPECT_NE(verified.error().message.find(one.why), std::string::npos);
  }
  EXPECT(verify_token(*provider({}, ""), rs256).error().code == Code::Unavailable);
  // A key without a name serves tokens with any, and the other way round.
  EXPECT(verify_token(*known, tokens::signed_token(tokens::kClaims, R"({"alg":"EdDSA"})")).ok());
}

TEST_CASE("keys that are none are left out; a set without any is known to have none") {
  const auto declared = std::make_shared<const model::ConfigEntry>();
  const std::string ones(43, 'A');
  for (const std::string& key : {fmt::format(R"({{"kty":"EC","crv":"P-256","x":"{}","y":"{}"}})", ones, ones), std::string(R"({"kty":"EC","crv":"P-256","x":"AQAB","y":"AQAB"})"),
                                 std::string(R"({"kty":"RSA","n":"AQAB","e":"AQAB"})"), std::string(R"({"kty":"OKP","crv":"Ed25519","x":"AQAB"})")}) {
    CAPTURE(key);
    const auto made = make_token_provider(declared, R"({"keys":[)" + key + "," + std::string(tokens::kKeys) + "]}");
    REQUIRE(made.ok());
    EXPECT_EQ((*made)->faults.size(), 1u);
    EXPECT(verify_token(**made, tokens::kSamples[0].token).ok());
  }
  EXPECT(verify_token(*provider({}, R"({"keys":[]})"), tokens::kSamples[0].token).error().code == Code::Unauthenticated);
}

TEST_CASE("a good token is checked once, until other keys come; what is remembered is bounded") {
  MetricRegistry registry;
  TokenCache cache(registry.counters({.name = "checked_total", .help = "x", .labels = {"provider", "result"}}));
  const auto checked = [&](std::string_view result) {
    const std::string text = registry.prometheus_text(), series = fmt::format("checked_total{{provider=\"okta\",result=\"{}\"}} ", result);
    const std::size_t at = text.find(series);
    return at == text.npos ? 0 : std::stoi(text.substr(at + series.size()));
  };
  const auto known = provider();
  auto all = std::make_shared<const TokenProviders>();
  const std::string token = tokens::signed_token();
  for (int n = 0; n < 3; ++n) EXPECT(cache.verify(all, *known, token).ok());
  EXPECT_EQ(checked("good"), 1);
  for (int n = 0; n < 2; ++n) EXPECT_FALSE(cache.verify(all, *known, token + "A").ok());
  EXPECT_EQ(checked("refused"), 2);
  all = std::make_shared<const TokenProviders>();
  EXPECT(cache.verify(all, *known, token).ok());
  EXPECT_EQ(checked("good"), 2);
  // Others push it out, unless it is used.
  const std::size_t half = kTokenCacheBytesMax / 15'000 + 1;
  for (std::size_t n = 0; n < 3 * half; ++n) {
    EXPECT(cache.verify(all, *known, tokens::signed_token(fmt::format(R"({{"n":{},"text":"{}"}})", n, std::string(11'000, 'x')))).ok());
    if (n % 10 == 0) EXPECT(cache.verify(all, *known, token).ok());
  }
  EXPECT_EQ(checked("good"), 2 + static_cast<int>(3 * half));
  for (std::size_t n = 0; n < 3 * half; ++n) (void)cache.verify(all, *known, tokens::signed_token(fmt::format(R"({{"m":{},"text":"{}"}})", n, std::string(11'000, 'x'))));
  EXPECT(cache.verify(all, *known, token).ok());
  EXPECT_EQ(checked("good"), 3 + static_cast<int>(6 * half));
}

TEST_CASE("a request with a second token, wherever its provider's may stand, is refused") {
  MetricRegistry registry;
  TokenCache cache(registry.counters({.name = "checked_total", .help = "x", .labels = {"provider", "result"}}));
  model::ConfigEntry declared;
  declared.locations.resize(4);
  declared.locations[0].header = model::JwtHeader{"x-token", "Bearer "};
  declared.locations[1].header = model::JwtHeader{"x-token", ""};
  declared.locations[2].query_param = model::JwtNamed{"a_token"};
  declared.locations[3].cookie = model::JwtNamed{"t"};
  auto all = std::make_shared<TokenProviders>();
  all->by_name.emplace("okta", provider(declared));
  const std::shared_ptr<const TokenProviders> providers = std::move(all);
  const std::string token = tokens::signed_token();
  using Headers = std::vector<std::pair<std::string, std::string>>;
  const struct {
    Headers headers;
    std::string query;
    bool good;
  } cases[] = {
      {{{"X-Token", "Bearer " + token}}, "", true},
      {{}, "b=1&a%5Ftoken=" + token, true},
      {{{"Cookie", "s=1; t=" + token}}, "a_token=", true},
      {{{"X-Token", "Bearer " + token}, {"X_Token", "Bearer x"}}, "", false},
      {{}, "a_token=" + token + "&%61_token=x", false},
      {{{"Cookie", "t=" + token + "; t=x"}}, "", false},
      {{{"Cookie", "t=" + token}, {"Cookie", "t=x"}}, "", false},
      {{{"X-Token", "Bearer " + token}}, "a_token=x", false},
      {{{"X-Token", "Bearer " + token}, {"Cookie", "t=x"}}, "", false},
  };
  for (const auto& one : cases) {
    CAPTURE(one.query);
    CAPTURE(one.headers.size());
    const model::HttpFacts facts{"GET", "/", one.headers, one.query};
    EXPECT_EQ(RequestTokens(providers, cache, facts, {}).claims("okta").ok(), one.good);
  }
}

// db asks for a token; web calls.
struct TokenSite : HttpSite {
  explicit TokenSite(model::ConfigEntry declared = {}, std::vector<model::JwtClaim> claims = {}) {
    rule = intention("rule-1", "web", "db", model::IntentionAction::Allow);
    rule.jwt.emplace().providers = {{"Okta", std::move(claims)}};
    two.b.rules({rule}, model::IntentionAction::Allow);
    know(provider(std::move(declared)));
  }
  void know(std::shared_ptr<const TokenProvider> known) {
    auto all = std::make_shared<TokenProviders>();
    if (known->declared->forwarding) all->payload_headers = {known->declared->forwarding->header_name};
    all->by_name.emplace("okta", std::move(known));
    two.b.next.tokens = std::move(all);
    two.b.publish();
  }
  net::HttpRequest with(const std::string& token, const std::string& target = "/") { return net::http_request("GET", target, {{"Authorization", "Bearer " + token}}); }
  std::unique_ptr<net::HttpRecord> answered(net::HttpRequest head) {
    auto one = ask(std::move(head));
    REQUIRE(two.until([&] { return one->over() && caller->free(); }));
    return one;
  }
  model::Intention rule;
};

TEST_CASE("a request without a good token is answered with 401 and a challenge, one without the claims with 403") {
  TokenSite site({}, {{{"realm", "team"}, "blue"}});
  EXPECT_EQ(site.answer(site.with(tokens::signed_token())), "200 GET / ");
  EXPECT_EQ(site.answer(site.with(tokens::kSamples[4].token)), "200 GET / ");
  EXPECT_EQ(site.get("/?access_token=" + tokens::signed_token()).substr(0, 4), "200 ");
  const std::string old = tokens::signed_token(R"({"exp":1000})"), red = tokens::signed_token(R"({"realm":{"team":"red"}})");
  net::HttpRequest twice = site.with(tokens::signed_token());
  twice.headers.add("authorization", "Bearer " + red);
  const struct {
    net::HttpRequest head;
    int status;
    const char* reason;
    const char* challenge;
  } cases[] = {
      {net::http_request("GET", "/"), 401, "TOKEN_REQUIRED", "Bearer realm=\"db\""},
      {net::http_request("GET", "/", {{"Authorization", "Basic YTpi"}}), 401, "TOKEN_REQUIRED", "Bearer realm=\"db\""},
      {site.with("x"), 401, "TOKEN_REQUIRED", "Bearer realm=\"db\", error=\"invalid_token\", error_description=\"token for Okta: a signed token must have three parts\""},
      {site.with(old), 401, "TOKEN_REQUIRED", "Bearer realm=\"db\", error=\"invalid_token\", error_description=\"token for Okta: the token has expired\""},
      {std::move(twice), 401, "TOKEN_REQUIRED", "Bearer realm=\"db\", error=\"invalid_token\", error_description=\"token for Okta: the request has more than one\""},
      {site.with(red), 403, "CLAIMS_NOT_ALLOWED", "Bearer realm=\"db\", error=\"insufficient_scope\", error_description=\"the token from Okta lacks the required claim realm.team\""},
  };
  for (const auto& one : cases) {
    const auto got = site.answered(one.head);
    EXPECT_EQ(got->answer.status, one.status);
    EXPECT_EQ(got->answer.headers.get(kReasonHeader).value_or(""), one.reason);
    EXPECT_EQ(got->answer.headers.get("www-authenticate").value_or(""), one.challenge);
  }
  EXPECT_EQ(site.server.requests.size(), 3u);
  // gRPC has statuses of its own.
  const auto call = site.answered(net::http_request("POST", "/", {{"Content-Type", "application/grpc"}}));
  EXPECT_EQ(call->answer.headers.get("grpc-status").value_or(""), "16");
  // Without keys nobody can tell.
  site.know(provider({}, ""));
  EXPECT(site.answer(site.with(tokens::signed_token())).starts_with("503 "));
}

TEST_CASE("only a gateway of the provider can add claims to an ID token or extend it") {
  MetricRegistry registry;
  TokenCache cache(registry.counters({.name = "checked_total", .help = "x", .labels = {"provider", "result"}}));
  model::ConfigEntry declared;
  declared.oidc.emplace();
  declared.forwarding = model::JwtForwarding{.header_name = "x-claims"};
  const std::string expired = tokens::signed_token(R"({"sub":"ann","exp":1000})");
  const auto outcome = [&](std::string_view from, std::string_view of, const std::string& token) {
    auto all = std::make_shared<TokenProviders>();
    all->by_name.emplace("okta", provider(declared));
    all->login_gateways["okta"] = {"edge"};
    const std::shared_ptr<const TokenProviders> providers = std::move(all);
    const model::JwtHeader header = model::id_token_header(*providers->by_name.at("okta")->declared);
    const std::vector<std::pair<std::string, std::string>> headers{
        {header.name, header.value_prefix + token}, {std::string(kSessionHeader), session_header_value(of, R"({"role":"admin"})")}};
    const model::HttpFacts facts{"GET", "/", headers, "access_token=abc"};
    RequestTokens found(providers, cache, facts, {.session_from = from});
    const auto claims = found.claims("okta");
    if (!claims.ok()) return claims.error().message;
    EXPECT_EQ(found.take_use()->headers.at(0)->set.at("x-claims"), base64url_encode(json_text(**claims)));
    return (*claims)->string_at("sub") + ' ' + (*claims)->string_at("role");
  };
  EXPECT_EQ(outcome("edge", "okta", expired), "ann admin");
  EXPECT_EQ(outcome("web", "okta", tokens::signed_token(R"({"sub":"ann"})")), "ann ");
  for (const auto& [from, of] : {std::pair("web", "okta"), {"", "okta"}, {"peer/east/edge", "okta"}, {"edge", "other"}})
    EXPECT_EQ(outcome(from, of, expired), "token for okta: the token has expired");
  EXPECT_NE(outcome("edge", "okta", expired.substr(0, expired.size() - 6) + "AAAAAA").find("signature"), std::string::npos);
  declared.locations = {{.header = model::JwtHeader{"x-token", ""}}, {.query_param = model::JwtNamed{"access_token"}}};
  EXPECT_EQ(outcome("edge", "okta", expired), "ann admin");
  EXPECT_EQ(outcome("web", "okta", expired), "token for okta: the request has more than one");
}

TEST_CASE("a program gets the token where it is to, and its claims in a header that nobody else can send") {
  TokenSite hidden;
  (void)hidden.answered(hidden.with(tokens::signed_token()));
  REQUIRE_EQ(hidden.server.requests.size(), 1u);
  EXPECT_EQ(hidden.server.requests[0]->request.headers.count("authorization"), 0u);

  model::ConfigEntry declared;
  model::JwtLocation header;
  header.header = model::JwtHeader{"x-token", "", true};
  declared.locations = {header};
  declared.forwarding = model::JwtForwarding{"x-claims", true};
  TokenSite site(declared);
  (void)site.answered(net::http_request("GET", "/", {{"X-Token", tokens::signed_token()}, {"X-Claims", "forged"}, {"X_Claims", "forged"}}));
  REQUIRE_EQ(site.server.requests.size(), 1u);
  const net::HttpHeaders& got = site.server.requests[0]->request.headers;
  EXPECT_EQ(got.get("x-token").value_or(""), tokens::signed_token());
  EXPECT_EQ(got.count("x-claims"), 1u);
  EXPECT_EQ(got.count("x_claims"), 0u);
  EXPECT_EQ(got.get("x-claims").value_or(""), "eyJpc3MiOiJodHRwczovL2lzc3Vlci50ZXN0IiwiYXVkIjpbImRiIiwib3RoZXIiXSwic3ViIjoiYW5uIiwiZXhwIjo0MTAyNDQ0ODAwLCJyb2xlcyI6WyJhZG1pbiIsIndyaXRlciJdLCJyZWFsbSI6eyJ0ZWFtIjoiYmx1ZSJ9fQ==");
  site.two.b.rules({intention("rule-2", "web", "db", model::IntentionAction::Allow)}, model::IntentionAction::Deny);
  site.two.b.publish();
  (void)site.answered(net::http_request("GET", "/", {{"X-Claims", "forged"}}));
  EXPECT_EQ(site.server.requests.back()->request.headers.count("x-claims"), 0u);
}

TEST_CASE("an API key lets its consumer in, whom the program and limits of requests know; the key itself stays here") {
  model::ConfigEntry declared;
  declared.consumers = {{"acme", {to_hex(net::sha256("old")), to_hex(net::sha256("key of acme"))}}, {"bolt", {to_hex(net::sha256("b"))}}};
  declared.forwarding = model::JwtForwarding{"x-consumer", true};
  TokenSite site(declared);
  const auto with_key = [](const std::string& key) { return net::http_request("GET", "/?a=1", {{"X-API-Key", key}, {"X-Consumer", "forged"}}); };
  EXPECT_EQ(site.answer(with_key("key of acme")), "200 GET /?a=1 ");
  EXPECT_EQ(site.get("/?a=1&api%5Fkey=old&b"), "200 GET /?a=1&b ");
  EXPECT_EQ(site.get("/?api_key=b"), "200 GET / ");
  for (const std::size_t n : {0u, 1u, 2u}) {
    const net::HttpHeaders& got = site.server.requests.at(n)->request.headers;
    EXPECT_EQ(got.count("x-api-key"), 0u);
    EXPECT_EQ(got.count("x-consumer"), 1u);
    EXPECT_EQ(got.get("x-consumer").value_or(""), n == 2 ? "bolt" : "acme");
  }
  const auto refused = site.answered(with_key("key of somebody"));
  EXPECT_EQ(refused->answer.status, 401);
  EXPECT_EQ(refused->answer.headers.get("www-authenticate").value_or(""), "Key realm=\"db\", error=\"invalid_token\", error_description=\"token for Okta: no consumer has this API key\"");
  EXPECT_EQ(site.two.b.metric("meshd_proxy_tokens_checked_total", {"result=\"good\""}), 3);

  // A consumer is a caller of its own, also for one claim.
  model::RateLimitLevel level;
  level.requests_per_second = 1;
  level.per_caller = true;
  RequestLimitTable limits;
  limits.set("db", RequestLimits(level));
  site.two.b.next.request_limits = std::make_shared<const RequestLimitTable>(std::move(limits));
  LocalInstances instances = *site.two.b.next.instances;
  instances.at("db-1").has_request_limits = true;
  site.two.b.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
  site.two.b.publish();
  std::string told;
  for (int n = 0; n < 50 && !told.starts_with("429"); ++n) told = site.answer(with_key("old"));
  EXPECT_EQ(told, "429 RATE_LIMITED: db-1 accepts 1 requests per second from each caller, burst 1; acme of okta has used its share\n");
  EXPECT(site.answer(with_key("b")).starts_with("200 "));
  site.rule.jwt->providers[0].verify_claims = {{{"sub"}, "acme"}};
  site.two.b.rules({site.rule}, model::IntentionAction::Allow);
  site.two.b.publish();
  EXPECT(site.answer(with_key("b")).starts_with("403 CLAIMS_NOT_ALLOWED"));
}

TEST_CASE("a request that has begun goes on when its token expires, and ends when its keys go") {
  TokenSite site;
  MetricRegistry registry;
  TokenCache cache(registry.counters({.name = "checked_total", .help = "x", .labels = {"provider", "result"}}));
  const std::vector<std::pair<std::string, std::string>> headers = {{"authorization", "bearer " + tokens::signed_token(R"({"exp":1000})")}};
  const model::HttpFacts facts{"GET", "/", headers};
  for (const bool has_begun : {false, true})
    EXPECT_EQ(RequestTokens(site.two.b.next.tokens, cache, facts, {.has_begun = has_begun}).claims("okta").ok(), has_begun);

  site.server.handle = [](net::HttpRecord& one) {
    one.stream->answer({}, false);
    one.stream->send("first");
  };
  const auto one = site.ask(site.with(tokens::signed_token()));
  REQUIRE(site.two.until([&] { return one->body == "first"; }));
  for (const std::string& keys : {tokens::key_set(), std::string()}) {  // the latter: an agent that has just begun does not know them
    site.know(provider({}, keys));
    net::settle(site.two.loop, 5);
    EXPECT_FALSE(one->over());
  }
  site.know(provider({}, R"({"keys":[)" + std::string(tokens::kKeys) + "]}"));
  REQUIRE(site.two.until([&] { return one->over(); }));
  EXPECT(one->reset.has_value());
}

TEST_CASE("an opaque connection to a service that asks for a token is refused with the reason") {
  TwoHosts two;
  model::Intention rule = intention("rule-1", "web", "db", model::IntentionAction::Allow);
  rule.jwt.emplace().providers = {{"okta", {}}};
  two.b.rules({rule}, model::IntentionAction::Allow);
  two.b.publish();
  CallingProgram caller(two.loop, two.a.mesh_address());
  REQUIRE(two.is_reset(caller));
  EXPECT_EQ(two.b.closed("inbound", "TOKEN_REQUIRED"), 1);
}

TEST_CASE("a second token is one in whichever spelling programs would read it") {
  TokenSite site({}, {});
  const std::string good = tokens::signed_token();
  for (const char* name : {"access.token", "access+token", "Access_Token", "access_token[]"})
    EXPECT_EQ(site.get(fmt::format("/?access_token={}&{}=forged", good, name)).substr(0, 4), "401 ");
  net::HttpRequest twice = site.with(good);
  twice.headers.add("authorization", "Bearer\tforged");
  EXPECT_EQ(site.answered(std::move(twice))->answer.status, 401);
}

}  // namespace mesh::proxy::tokens_test
