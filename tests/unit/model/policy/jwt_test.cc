// Tokens and key sets as text, and the configuration that names them. Signatures: tests/unit/agent/proxy/auth/tokens_test.cc.

#include "base/text/base64.h"
#include "base/text/jwt.h"
#include "base/schema/message_json.h"
#include "model/policy/authorize.h"
#include "model/routing/config_entry.h"
#include "tests/test.h"

namespace mesh::model::jwt_test {

constexpr const char* kPoint = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo";  // RFC 8037 appendix A

std::string token(std::string_view header, std::string_view claims) { return base64url_encode(header) + "." + base64url_encode(claims) + ".c2ln"; }

template <class T>
std::string fault_of(const Result<T>& result) {
  return result.ok() ? "" : result.error().message;
}

TEST_CASE("a token is refused for what two readers could understand differently, and for what nobody should take") {
  const struct {
    std::string text;
    const char* why;  // part of it
  } cases[] = {
      {token(R"({"alg":"EdDSA","kid":"a","typ":"at+jwt"})", R"({"sub":"ann"})"), ""},
      {token(R"({"alg":"none"})", "{}"), "algorithm 'none'"},
      {token(R"({"alg":"None"})", "{}"), "algorithm 'None'"},
      {token(R"({"alg":"HS256"})", "{}"), "algorithm 'HS256'"},
      {token(R"({"alg":"rs256"})", "{}"), "algorithm 'rs256'"},
      {token(R"({"alg":["RS256"]})", "{}"), "alg is a list"},
      {token(R"({"typ":"JWT"})", "{}"), "algorithm ''"},
      {token(R"({"alg":"RS256","alg":"none"})", "{}"), "duplicate key"},
      {token(R"({"alg":"RS256","\u0061lg":"none"})", "{}"), "duplicate key"},
      {token(R"({"alg":"RS256","crit":["exp"],"exp":1})", "{}"), "crit"},
      {token(R"({"alg":"RS256","kid":7})", "{}"), "kid is number 7"},
      {token(R"({"alg":"RS256"})", R"({"sub":"ann","sub":"bob"})"), "duplicate key"},
      {token(R"({"alg":"RS256"})", R"({"a":{"sub":1,"sub":2}})"), "duplicate key"},
      {token(R"({"alg":"RS256"})", "[]"), "a list instead of an object"},
      {token(R"({"alg":"RS256"})", "{} {}"), "token claims"},
      {token(R"({"alg":"RS256"})", std::string(40, '[')), "nested"},
      {"", "three parts"},
      {"a.b", "three parts"},
      {"a.b.c.d.e", "three parts"},
      {token(R"({"alg":"RS256"})", "{}") + "=", "token signature"},
      {token(R"({"alg":"RS256"})", "{}") + "\n", "token signature"},
      {" " + token(R"({"alg":"RS256"})", "{}"), "token header"},
      {token(R"({"alg":"RS256"})", "{}").replace(0, 1, "+"), "token header"},
      {token(R"({"alg":"RS256"})", std::string(kJwtBytesMax, ' ')), "exceeds"},
  };
  for (const auto& one : cases) {
    CAPTURE(one.text.substr(0, 100));
    const std::string fault = fault_of(parse_jwt(one.text));
    CAPTURE(fault);
    EXPECT_EQ(fault.empty(), *one.why == '\0');
    EXPECT_NE(fault.find(one.why), fault.npos);
  }
  const std::string text = token(R"({"alg":"ES384","kid":"k"})", R"({"sub":"ann"})");
  const auto read = parse_jwt(text);
  REQUIRE(read.ok());
  EXPECT(read->algorithm == JwtAlgorithm::Es384);
  EXPECT_EQ(read->key_id, "k");
  EXPECT_EQ(read->signature, "sig");
  EXPECT_EQ(std::string(read->signed_part) + ".c2ln", text);
  EXPECT(read->claims.find("sub")->string() == "ann");
}

TEST_CASE("a key set gives the keys for signatures; those that are malformed, private or twice there are left out and told") {
  const std::string good = fmt::format(R"({{"kty":"OKP","crv":"Ed25519","kid":"a","x":"{}"}})", kPoint);
  const struct {
    std::string keys;
    std::size_t count;
    const char* why;
  } cases[] = {
      {good, 1, ""},
      {good + R"(,{"kty":"oct","k":"c2VjcmV0"},{"kty":"RSA","use":"enc","n":"AQAB","e":"AQAB"},{"kty":"RSA","alg":"RSA-OAEP"},{"kty":"EC","crv":"secp256k1"},{"kty":"RSA","key_ops":["encrypt"]})", 1, ""},
      {good + R"(,{"kty":"RSA","kid":"a","n":"AQAB","e":"AQAB"})", 2, ""},
      {good + "," + good, 1, "keys[1]: duplicate kid"},
      {R"({"kty":"RSA","e":"AQAB"},)" + good, 1, "keys[0]: n is missing"},
      {"", 0, ""},
      {R"({"kty":"oct","k":"c2VjcmV0"})", 0, ""},
      {R"({"kty":"RSA","e":"AQAB"})", 0, "n is missing"},
      {R"({"kty":"RSA","n":"AQ==","e":"AQAB"})", 0, "keys[0]: n"},
      {R"({"kty":"EC","crv":"P-256","x":"AQAB","y":7})", 0, "y is number 7"},
      {R"({"kty":"RSA","alg":"ES256","n":"AQAB","e":"AQAB"})", 0, "does not match the key type"},
      {R"({"kty":"OKP","crv":"Ed25519","x":"AQAB","d":"AQAB"})", 0, "private key"},
      {R"({"kty":"RSA","kty":"EC"})", 0, "duplicate key"},
      {R"({"x":"AQAB"})", 0, "kty is missing"},
      {"7", 0, "number 7 instead"},
  };
  for (const auto& one : cases) {
    CAPTURE(one.keys);
    std::vector<std::string> faults;
    const auto keys = parse_jwks(R"({"keys":[)" + one.keys + "]}", faults);
    if (!keys.ok()) faults.push_back(fault_of(keys));
    EXPECT_EQ(keys.ok() ? keys->size() : 0, one.count);
    EXPECT_EQ(faults.size(), *one.why == '\0' ? 0u : 1u);
    if (!faults.empty()) EXPECT_NE(faults.front().find(one.why), std::string::npos);
  }
  std::vector<std::string> faults;
  EXPECT_FALSE(parse_jwks("{}", faults).ok());
  EXPECT_FALSE(parse_jwks(R"({"keys":{}})", faults).ok());
}

TEST_CASE("a key serves the algorithms of its type, or the one that it names") {
  const JsonWebKey rsa{"", JwtKeyType::Rsa}, fixed{"", JwtKeyType::Rsa, JwtAlgorithm::Rs512}, p256{"", JwtKeyType::P256};
  EXPECT(rsa.serves(JwtAlgorithm::Rs256));
  EXPECT(rsa.serves(JwtAlgorithm::Ps256));
  EXPECT_FALSE(rsa.serves(JwtAlgorithm::Es256));
  EXPECT(fixed.serves(JwtAlgorithm::Rs512));
  EXPECT_FALSE(fixed.serves(JwtAlgorithm::Rs256));
  EXPECT(p256.serves(JwtAlgorithm::Es256));
  EXPECT_FALSE(p256.serves(JwtAlgorithm::Es384));
  EXPECT_FALSE(p256.serves(JwtAlgorithm::EdDsa));
}

TEST_CASE("a token counts from nbf to exp, with a leeway at both ends, for its issuer and audience") {
  const struct {
    const char* claims;
    std::int64_t now;
    bool good;
  } times[] = {{"{}", 0, true},
               {R"({"exp":1000})", 1029, true},
               {R"({"exp":1000})", 1030, false},
               {R"({"exp":1000.5})", 1030, true},
               {R"({"nbf":1000})", 969, false},
               {R"({"nbf":1000})", 970, true},
               {R"({"exp":1e300})", 4'000'000'000, true},
               {R"({"exp":-5})", 31, false}};
  for (const auto& one : times) {
    CAPTURE(one.claims);
    const auto read = times_of(*parse_json(one.claims), seconds(30));
    REQUIRE(read.ok());
    EXPECT_EQ(check_times(*read, WallTime(seconds(one.now))).ok(), one.good);
  }
  EXPECT_FALSE(times_of(*parse_json(R"({"exp":"1000"})"), {}).ok());
  EXPECT_FALSE(times_of(*parse_json(R"({"nbf":null})"), {}).ok());

  ConfigEntry provider;
  provider.issuer = "me";
  provider.audiences = {"db", "web"};
  const auto good = [&](const char* claims) { return check_issuer(*parse_json(claims), provider.issuer, provider.audiences).ok(); };
  EXPECT(good(R"({"iss":"me","aud":"db"})"));
  EXPECT(good(R"({"iss":"me","aud":["x","web"]})"));
  for (const char* claims : {"{}", R"({"iss":"you","aud":"db"})", R"({"iss":["me"],"aud":"db"})", R"({"iss":"me","aud":"x"})", R"({"iss":"me","aud":[]})", R"({"iss":"me"})"}) {
    CAPTURE(claims);
    EXPECT_FALSE(good(claims));
  }
}

// Tokens that are good, by provider; what else is asked for is missing, or cannot be told.
struct Tokens final : TokenFacts {
  Result<const JsonValue*> claims(std::string_view provider) override {
    if (provider == "dark") return error(Code::Unavailable, "no keys");
    const auto found = good.find(std::string(provider));
    if (found == good.end()) return error(Code::NotFound, "a token from {} is required", provider);
    return &found->second;
  }
  std::map<std::string, JsonValue> good;
};

TEST_CASE("an intention and its permissions ask for tokens and claims; who has none is told so, and the default does not help") {
  const auto rule = [](const char* json) {
    auto read = from_json<Intention>(*parse_json(json));
    CAPTURE(read.ok() ? "" : read.error().message);
    REQUIRE(read.ok());
    read->id = "r";
    read->source = "web";
    read->destination = "db";
    return std::move(*read);
  };
  const Intention whole = rule(R"({"Action":"allow","JWT":{"Providers":[{"Name":"okta"},{"Name":"other","VerifyClaims":[{"Path":["realm","team"],"Value":"blue"}]}]}})");
  const Intention by_path = rule(R"({"Permissions":[
      {"Action":"allow","HTTP":{"PathPrefix":"/admin/"},"JWT":{"Providers":[{"Name":"okta","VerifyClaims":[{"Path":["roles"],"Value":"admin"}]}]}},
      {"Action":"deny","HTTP":{"PathExact":"/secret"}},
      {"Action":"allow","HTTP":{"PathPrefix":"/"}}]})");
  const Intention dark = rule(R"({"Action":"allow","jwt":{"providers":[{"name":"dark","verify_claims":[]}]}})");
  const char* const admin = R"({"roles":["x","admin"]})";
  const struct {
    const Intention* rule;
    const char* provider;  // that has a token with these claims
    const char* claims;
    const char* path;
    ReasonCode reason;
  } cases[] = {
      {&whole, "", "{}", "/", ReasonCode::TokenRequired},
      {&whole, "okta", "{}", "/", ReasonCode::Connected},
      {&whole, "other", "{}", "/", ReasonCode::ClaimsNotAllowed},
      {&whole, "other", R"({"realm":{"team":"blue"}})", "/", ReasonCode::Connected},
      {&whole, "other", R"({"realm":"blue"})", "/", ReasonCode::ClaimsNotAllowed},
      {&whole, "stranger", "{}", "/", ReasonCode::TokenRequired},
      {&by_path, "okta", admin, "/admin/a", ReasonCode::Connected},
      {&by_path, "okta", R"({"roles":"admin"})", "/admin/a", ReasonCode::Connected},
      {&by_path, "okta", R"({"roles":["user"]})", "/admin/a", ReasonCode::ClaimsNotAllowed},
      {&by_path, "", "{}", "/admin/a", ReasonCode::TokenRequired},
      {&by_path, "", "{}", "/secret", ReasonCode::DeniedByIntention},
      {&by_path, "", "{}", "/public/a", ReasonCode::Connected},
      {&dark, "", "{}", "/", ReasonCode::NoTokenKeys},
  };
  for (const auto& one : cases) {
    CAPTURE(one.path);
    CAPTURE(one.claims);
    const IntentionRules rules({one.rule}, IntentionAction::Allow);
    Tokens tokens;
    if (*one.provider != '\0') tokens.good.emplace(one.provider, *parse_json(one.claims));
    const HttpFacts request{"GET", one.path, {}, {}, &tokens};
    const Decision decision = rules.decide("web", "db", &request);
    EXPECT_EQ(enum_text(decision.reason), enum_text(one.reason));
    EXPECT_EQ(decision.allowed, one.reason == ReasonCode::Connected);
  }
  // An opaque connection has no token.
  const Decision opaque = IntentionRules({&whole}, IntentionAction::Allow).decide("web", "db");
  EXPECT_FALSE(opaque.allowed);
  EXPECT(opaque.by_request);
  EXPECT(opaque.reason == ReasonCode::TokenRequired);
}

TEST_CASE("a jwt-provider is checked when it is written, all faults at once, in Consul's spelling and ours") {
  const std::string keys = base64_encode(fmt::format(R"({{"keys":[{{"kty":"OKP","crv":"Ed25519","x":"{}"}}]}})", kPoint));
  const std::string json = fmt::format(R"({{"Kind":"jwt-provider","Name":"okta","Issuer":"me","JSONWebKeySet":{{"Local":{{"JWKS":"{}"}}}},
      "Locations":[{{"Header":{{"Name":"X-Token","Forward":true}}}},{{"Cookie":{{"Name":"t"}}}}],"CacheConfig":{{"Size":100}}}})", keys);
  const auto consuls = from_json<ConfigEntry>(*parse_json(json));
  REQUIRE(consuls.ok());
  EXPECT(config_entry_faults(*consuls).empty());
  EXPECT_EQ(locations_of(*consuls).size(), 2u);
  const auto ours = from_json<ConfigEntry>(*parse_json(R"({"kind":"jwt-provider","name":"okta","json_web_key_set":{"remote":{"uri":"https://id.example/keys","cache_duration":"10m"}}})"));
  REQUIRE(ours.ok());
  EXPECT(config_entry_faults(*ours).empty());
  EXPECT_EQ(ours->json_web_key_set->remote->cache_duration, minutes(10));
  EXPECT_EQ(locations_of(*ours).front().header->value_prefix, "Bearer ");

  const auto bad = from_json<ConfigEntry>(*parse_json(R"({"Kind":"jwt-provider","Name":"okta","Protocol":"http","JSONWebKeySet":{"Local":{"JWKS":"e30="},"Remote":null},
      "Locations":[{},{"Header":{"Name":"a b"}}],"Forwarding":{"HeaderName":"Content-Length"},"ClockSkewSeconds":9999})"));
  REQUIRE(bad.ok());
  const std::vector<std::string> faults = config_entry_faults(*bad);
  CAPTURE(fmt::format("{}", fmt::join(faults, "\n")));
  EXPECT_EQ(faults.size(), 6u);
}

TEST_CASE("a jwt-provider may have consumers with API keys instead of who signs, each key once") {
  const std::string hash(64, 'a');
  ConfigEntry partners;
  partners.kind = ConfigKind::JwtProvider;
  partners.name = "partners";
  partners.consumers = {{"acme", {hash, std::string(64, 'b')}}, {"bolt", {}}};
  EXPECT(config_entry_faults(partners).empty());
  EXPECT_EQ(locations_of(partners).front().header->name, "x-api-key");
  partners.consumers.push_back({"ACME", {hash, "secret"}});
  partners.issuer = "me";
  partners.locations.emplace_back().cookie = JwtNamed{"k"};
  const std::vector<std::string> faults = config_entry_faults(partners);
  CAPTURE(fmt::format("{}", fmt::join(faults, "\n")));
  EXPECT_EQ(faults.size(), 5u);
  EXPECT_EQ(fmt::format("{}", fmt::join(faults, "")).find("secret"), std::string::npos);
}

}  // namespace mesh::model::jwt_test
