// Join tokens that name an auth method.
#include "base/text/base64.h"
#include "net/crypto/es256.h"
#include "tests/unit/server/join_rig.h"

namespace mesh::server::bound_join_test {

constexpr char kIssuerKey = 1;

std::string jwt_for(std::string_view node, char key = kIssuerKey, Duration life = hours(1)) {
  const auto expiry =
      std::chrono::duration_cast<std::chrono::seconds>((wall_now() + life).time_since_epoch());
  const std::string text = base64url_encode(R"({"alg":"ES256"})") + "." +
                           base64url_encode(fmt::format(R"({{"node":"{}","exp":{}}})", node, expiry.count()));
  return text + "." + base64url_encode(net::es256_sign(Bytes(32, key), text).value());
}

void trust_issuer(JoinRig& rig) {
  const std::string pem = fmt::format(
      "-----BEGIN PUBLIC KEY-----\nMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAE\n{}\n-----END PUBLIC KEY-----\n",
      base64_encode(net::es256_public_key(Bytes(32, kIssuerKey)).value()));
  const model::AuthMethod method{.type = "jwt",
                                 .config = {.public_keys = {pem}, .values = {{"node", "node"}}}};
  const model::BindingRule rule{.type = model::BindType::Node, .name = "${value.node}.join"};
  for (const model::AclObject& object :
       {model::AclObject{.kind = model::AclKind::AuthMethod, .name = "nodes", .method = method},
        model::AclObject{.kind = model::AclKind::BindingRule, .auth_method = "nodes", .binding = rule}})
    REQUIRE_EQ(rig.apply(model::AclPutCommand{.object = object}).value().message, "");
}

TEST_CASE("a bound join token admits a host only with a valid JWT for its name") {
  Fixture f;
  EXPECT(outcome_of(f.rig.create_token({.auth_method = "nodes"})) == Code::Invalid);
  trust_issuer(f.rig);
  EXPECT(outcome_of(f.rig.create_token({.kind = model::JoinKind::Server, .auth_method = "nodes"})) ==
         Code::Invalid);
  const auto created = f.rig.create_token({.life = model::kBoundJoinTokenLifeMax, .auth_method = "nodes"});
  REQUIRE_EQ(created.value().token.auth_method, "nodes");
  model::JoinRequest request = f.rig.join_request(model::JoinTicket::parse(created->text).value());
  for (const std::string& bearer : {std::string(), std::string("x.y.z"), jwt_for("host-b"),
                                    jwt_for("host-a", 2), jwt_for("host-a", kIssuerKey, hours(-1))}) {
    request.bearer = bearer;
    EXPECT(outcome_of(f.rig.join(request)) == Code::Precondition);
  }
  EXPECT(f.rig.server->state().member(kNode) == nullptr);
  request.bearer = jwt_for("host-a");
  EXPECT(f.rig.join(request).ok());
  request.bearer.clear();  // a repeated join gets the gossip keys again
  EXPECT(outcome_of(f.rig.join(request)) == Code::Precondition);
}

TEST_CASE("a bound join token needs level 4, also in a restore") {
  const auto restore_level = [](const model::JoinToken& token) {
    const model::ChangeSet saved{.rows = {{model::kTableJoinTokens, "id", encode(token)}}};
    return model::make_command(model::RestoreCommand{.rows = encode(saved)}).level;
  };
  const model::JoinToken bound{.auth_method = "nodes"};
  EXPECT_EQ(model::make_command(model::JoinTokenPutCommand{.token = bound}).level, 4U);
  EXPECT_EQ(restore_level(bound), 4U);
  EXPECT(restore_level({}) < 4U);
}

}  // namespace mesh::server::bound_join_test
