#include "agent/library/access.h"
#include "agent/library/unix_peer.h"
#include "base/clock.h"
#include "base/text/base64.h"
#include "model/identity/jwt_svid.h"
#include "model/identity/workload_messages.h"
#include "net/crypto/es256.h"
#include "net/crypto/key_set.h"
#include "net/tls/key_export.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::agent::library_test {

struct NoYoungCgroups final : proxy::CgroupNow {
  [[nodiscard]] proxy::Below is_below(std::uint64_t /*id*/, const std::string& /*folder*/) const override {
    return proxy::Below::No;
  }
};

model::ServiceDefinition library_service(const std::string& name) {
  model::ServiceDefinition service;
  service.name = name;
  service.process.user = "7";
  service.library_mode = true;
  return service;
}

TEST_CASE("a caller gets an identity only from a definite rule of a service in library mode") {
  model::Node node;
  node.id = model::NodeId("aaaaaaaa-0000-4000-8000-000000000001");
  node.name = "host-a";
  LocalState local(node);
  for (const char* name : {"web", "db"})
    REQUIRE(local.add_service(library_service(name), {.source = Source::File}).ok());
  const proxy::ProcessRules rules({{"web", {}, "/web", {10}, 2, true},
                                   {"db", 7, "", {}, 1, true},
                                   {"plain", 8, "", {}, 1},
                                   {"web", 6, "", {}, 1}});
  const auto service_of = [&](const LibraryCaller& caller) {
    const auto found = library_service_of(caller, rules, NoYoungCgroups(), local);
    return found.ok() ? *found : "denied";
  };
  EXPECT_EQ(service_of({{7, 10}}), "web");
  EXPECT_EQ(service_of({{7, 11}}), "db");
  EXPECT_EQ(service_of({{7, 10}, true}), "web");
  EXPECT_EQ(service_of({{7, 11}, true}), "denied");  // a container that has db's user ID
  EXPECT_EQ(service_of({{7}}), "denied");            // it may be in web's cgroup
  EXPECT_EQ(service_of({{6, 11}}), "denied");        // the rule of an instance that was just deregistered
  EXPECT_EQ(service_of({{8, 11}}), "denied");
  EXPECT_EQ(service_of({{9, 11}}), "denied");

  model::ServiceDefinition second = library_service("web");
  second.id = "web-2";
  EXPECT(!local.add_service(second, {.source = Source::Api}).ok());
  second.process = {};
  EXPECT(!local.add_service(second, {.source = Source::File}).ok());
  second.library_mode = false;
  REQUIRE(local.add_service(second, {.source = Source::Api}).ok());
  EXPECT_EQ(service_of({{7, 10}}), "denied");
  const auto findings = library_mode_findings(local, true);
  REQUIRE_EQ(findings.size(), 2U);
  EXPECT(findings[0].fix.empty());
  EXPECT_EQ(findings[1].what, "the instance web-2 of web does not set library_mode");
}

TEST_CASE("a settings acknowledgement is found only at a frame boundary") {
  const Bytes ack("\0\0\0\4\1\0\0\0\0", 9);
  const Bytes start = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + Bytes("\0\0\x09\0\0\0\0\0\1", 9) + ack;
  Bytes received = start + ack.substr(0, 8);
  EXPECT(!remove_settings_ack(received));
  received = start + ack + "rest";
  EXPECT(remove_settings_ack(received));
  EXPECT(received == start + "rest");
}

TEST_CASE("the published key set verifies a JWT-SVID, and no token of another key") {
  const Bytes scalar(32, '\x11');
  const auto point = net::es256_public_key(scalar);
  REQUIRE(point.ok());
  model::JwtPublicKeys published;
  published.points["k"] = base64url_encode(point->substr(0, 32)) + '.' + base64url_encode(point->substr(32));
  std::vector<std::string> faults;
  const auto keys = net::KeySet::from_jwks(model::jwt_svid_key_set(published, "sig"), faults);
  REQUIRE(keys.ok());
  const std::string input =
      model::jwt_svid_signing_input({.audiences = {"vault"}}, "spiffe://a/b", "k", WallTime(seconds(1000)));
  for (const Bytes& signer : {scalar, Bytes(32, '\x12')}) {
    const std::string text = input + '.' + base64url_encode(*net::es256_sign(signer, input));
    const auto token = parse_jwt(text);
    REQUIRE(token.ok());
    EXPECT_EQ(keys->check_signature(*token).ok(), signer == scalar);
    EXPECT_EQ(json_text(token->claims), R"({"sub":"spiffe://a/b","aud":["vault"],"iat":1000,"exp":1300})");
  }
  EXPECT(!net::es256_sign(Bytes(32, '\0'), input).ok());
}

TEST_CASE("an exported chain and PKCS #8 key load again") {
  const auto root = net::Signer::make_root({"test", "a.mesh", {wall_now(), wall_now() + hours(1)}});
  REQUIRE(root.ok());
  const auto identity = net::TlsIdentity::from_pem(root->certificate_pem, root->key_pem);
  REQUIRE(identity.ok());
  const auto key = net::export_pkcs8_key(**identity);
  REQUIRE(key.ok());
  const auto chain = net::der_to_pem("CERTIFICATE", net::export_chain(**identity));
  REQUIRE(chain.ok());
  EXPECT(net::TlsIdentity::from_pem(*chain, *net::der_to_pem("PRIVATE KEY", *key)).ok());
  EXPECT(!net::der_to_pem("PRIVATE KEY", key->substr(0, 40)).ok());
}

TEST_CASE("a JWT-SVID request requires an audience") {
  EXPECT(model::decode_jwt_svid_request("\x0a\x01x").ok());
  EXPECT(!model::decode_jwt_svid_request("").ok());
  EXPECT(!model::decode_jwt_svid_request(Bytes("\x0a\x00", 2)).ok());
  EXPECT(!model::decode_jwt_svid_request("\x0a\x05x").ok());
}

}  // namespace mesh::agent::library_test
