#include "model/acl/auth_method_json.h"
#include "server/auth/jwt_verifier.h"
#include "server/auth/oidc_secrets.h"
#include "tests/unit/server/join_rig.h"

namespace mesh::server::oidc_service_test {

model::AclObject method_with(std::string secret) {
  return {.kind = model::AclKind::AuthMethod,
          .name = "corp",
          .method = model::AuthMethod{.type = "oidc",
                                      .config = {.discovery_url = "https://id.invalid",
                                                 .client_id = "mesh",
                                                 .client_secret = std::move(secret)}}};
}

TEST_CASE("a client secret is stored encrypted, for one provider and cluster") {
  Fixture f;
  const Ca ca(f.rig.loop.ref(), CaKey::make()), other(f.rig.loop.ref(), CaKey::make());
  model::AclObject object = method_with("s3cret");
  model::keep_written_config(parse_json(R"({"config":{"oidc_client_secret":"s3cret"}})").value(),
                             *object.method);
  REQUIRE(seal_client_secret(ca, f.rig.server->state().catalog(), object).ok());
  EXPECT(encode(object).find("s3cret") == Bytes::npos);
  EXPECT_EQ(open_client_secret(ca, *object.method).value(), "s3cret");
  EXPECT(!open_client_secret(other, *object.method).ok());
  object.method->config.discovery_url = "https://other.invalid";
  EXPECT(!seal_client_secret(ca, f.rig.server->state().catalog(), object).ok());
}

TEST_CASE("a server without ca.key stores no client secret and starts no login") {
  net::Loop loop("test");
  const Ca ca(loop.ref(), std::nullopt);
  model::AclObject object = method_with("s3cret");
  EXPECT(outcome_of(open_client_secret(ca, *object.method)) == Code::Precondition);
  EXPECT(outcome_of(seal_client_secret(ca, model::Catalog(), object)) == Code::Precondition);
  EXPECT(outcome_of(OidcLoginKey::generate(ca)) == Code::Precondition);
}

TEST_CASE("an oidc auth method rejects the settings that it would not enforce") {
  model::AclObject object = method_with("");
  object.method->config.issuer = "https://other.invalid";
  EXPECT(error_text(model::rules_of(object, "dc1")).find("valid only with Type jwt") != std::string::npos);
  object = method_with(std::string(model::kOidcSecretBytesMax + 1, 's'));
  EXPECT(error_text(model::rules_of(object, "dc1")).find("OIDCClientSecret: exceeds") != std::string::npos);
}

TEST_CASE("a JWT that was verified for an earlier version of its auth method admits no host") {
  model::AclObject object = method_with("");
  object.id = "m";
  model::Catalog catalog;
  const Bytes key = model::acl_key(object.kind, object.id);
  REQUIRE(catalog.change({model::kTableAcl, key, encode(object)}, 1).ok());
  const VerifiedJwt jwt{catalog.acl_object(object.kind, object.id), parse_json("{}").value()};
  object.method->config.client_id = "other";
  REQUIRE(catalog.change({model::kTableAcl, key, encode(object)}, 2).ok());
  EXPECT(error_text(check_bound_node(catalog, jwt, "host-a")).starts_with("the auth method changed"));
}

TEST_CASE("an oidc auth method needs level 4 on servers and agents") {
  const model::AclObject object = method_with("");
  const model::ChangeSet saved{.rows = {{model::kTableAcl, "key", encode(object)}}};
  EXPECT_EQ(model::make_command(model::AclPutCommand{.object = object}).level, 4U);
  EXPECT_EQ(model::make_command(model::MigrateCommand{.items = {{.acl = object}}}).level, 4U);
  EXPECT_EQ(model::make_command(model::RestoreCommand{.rows = encode(saved)}).level, 4U);
  Fixture f;
  auto older = f.rig.join_request(f.rig.ticket());
  older.command_level = 3;
  REQUIRE(f.rig.join(older).ok());
  EXPECT(outcome_of(f.rig.apply(model::AclPutCommand{.object = object})) == Code::Unsupported);
}

TEST_CASE("a state opens only unchanged and with the same ca.key") {
  Fixture f;
  const Ca ca(f.rig.loop.ref(), CaKey::make()), other(f.rig.loop.ref(), CaKey::make());
  const OidcLoginKey key = OidcLoginKey::generate(ca).value();
  const OidcState state{.method_id = "m", .device_code = "d"};
  const std::string sealed = key.seal(state);
  EXPECT(OidcLoginKey::of_state(ca, sealed)->open(sealed).value() == state);
  EXPECT_EQ(OidcLoginKey::of_state(ca, sealed)->token_id(), key.token_id());
  EXPECT(OidcLoginKey::generate(ca)->verifier() != key.verifier());
  EXPECT(!OidcLoginKey::of_state(other, sealed)->open(sealed).ok());
  for (std::size_t size = 0; size < sealed.size(); ++size)
    EXPECT(!OidcLoginKey::of_state(ca, sealed.substr(0, size))->open(sealed.substr(0, size)).ok());
}

TEST_CASE("a login fails once its state has expired or its auth method has changed") {
  Fixture f;
  const model::CommandResult written = f.rig.apply(model::AclPutCommand{.object = method_with("")}).value();
  const Ca ca(f.rig.loop.ref(), read_ca_key(f.dir.file("server")).value());
  const auto failure = [&](WallTime expires_at, std::uint64_t index) {
    const std::string state = OidcLoginKey::generate(ca)->seal({written.id, index, expires_at});
    const model::OidcLoginRequest request{
        .step = model::OidcStep::Callback, .method = "corp", .state = state};
    return f.rig.call<model::OidcLoginResponse>(model::kOidcLoginPath, request).error().message;
  };
  EXPECT(failure(WallTime(hours(1)), written.index).find("started over 10m") != std::string::npos);
  EXPECT(failure(WallTime::max(), written.index - 1).find("has changed") != std::string::npos);
}

TEST_CASE("a callback needs an oidc auth method and a code") {
  Fixture f;
  const model::CommandResult written = f.rig.apply(model::AclPutCommand{.object = method_with("")}).value();
  const Ca ca(f.rig.loop.ref(), read_ca_key(f.dir.file("server")).value());
  const std::string state = OidcLoginKey::generate(ca)->seal({.method_id = written.id,
                                                              .method_index = written.index,
                                                              .expires_at = WallTime::max(),
                                                              .client_nonce_hash = net::sha256("")});
  const auto failure = [&](const char* method) {
    const model::OidcLoginRequest request{
        .step = model::OidcStep::Callback, .method = method, .state = state};
    return error_text(f.rig.call<model::OidcLoginResponse>(model::kOidcLoginPath, request));
  };
  EXPECT(failure("other").find("no such auth method") != std::string::npos);
  EXPECT(failure("corp").find("Code is missing") != std::string::npos);
}

TEST_CASE("a user is named by an address only if the provider has not marked it unverified") {
  const auto name = [](const char* claims) { return model::user_name_of(parse_json(claims).value()); };
  EXPECT_EQ(name(R"({"sub":"1","preferred_username":"al","email":"a@x"})"), "a@x");
  EXPECT_EQ(name(R"({"sub":"1","preferred_username":"al","email":"a@x","email_verified":false})"), "al");
  EXPECT_EQ(name(R"({"sub":"1","preferred_username":"a@x","email_verified":"false"})"), "1");
  EXPECT_EQ(name(R"({"sub":"1","email":"a\nb"})"), "1");
  EXPECT_EQ(name(R"({"email":"a@x","email_verified":false})"), "");
}

}  // namespace mesh::server::oidc_service_test
