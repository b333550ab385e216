#include "server/auth/token_secret_service.h"

#include <filesystem>

#include "tests/unit/server/join_rig.h"

namespace mesh::server::token_secret_service_test {

constexpr char kSecret[] = "5ec4e700-0000-4000-8000-000000000001";

model::AclPutCommand token_with(const std::string& secret) {
  return {.object = {.secret_hash = net::sha256(secret)}, .secret = secret};
}

void make_readable(ServerRig& rig) {
  REQUIRE(rig.apply(model::AclSecretsCommand{model::SecretStorage::Readable}).value().applied);
}

Result<model::TokenSecretsResponse> read_secret(ServerRig& rig, const std::string& accessor,
                                                std::string token = "") {
  const model::TokenSecretsRequest request{{model::token_secret_owner(accessor)}, std::move(token)};
  return rig.call<model::TokenSecretsResponse>(model::kTokenSecretsPath, request);
}

TEST_CASE("no command keeps a plaintext secret or a caller's ciphertext") {
  Fixture f;
  const Ca ca(f.rig.loop.ref(), CaKey::make());
  const Bytes hash = net::sha256(kSecret);
  model::AclPutCommand token = token_with(kSecret);
  token.sealed_secret = "forged";
  const model::PreparedQuery query{.token_hash = hash};
  const model::MigrateCommand batch{
      .items = {{.acl = token.object, .secret = kSecret}, {.query = query, .secret = kSecret}}};
  for (const bool readable : {false, true}) {
    if (readable) make_readable(f.rig);
    for (model::Command command : {model::make_command(token), model::make_command(batch),
                                   model::make_command(model::QueryPutCommand{query, kSecret})}) {
      REQUIRE(seal_token_secrets(ca, f.rig.server->state().catalog(), command).ok());
      const Bytes entry = model::encode_command(command);
      EXPECT(entry.find(kSecret) == Bytes::npos);
      EXPECT(entry.find("forged") == Bytes::npos);
      EXPECT_EQ(model::level_of(command) == model::kTokenSecretsLevel, readable);
    }
  }
}

TEST_CASE("the leader reveals a secret only to acl:write") {
  Fixture f;
  REQUIRE(f.rig.join(f.rig.join_request(f.rig.ticket())).ok());
  const std::string earlier = f.rig.apply(token_with("earlier")).value().id;
  make_readable(f.rig);
  const std::string id = f.rig.apply(token_with(kSecret)).value().id;
  f.rig.act_as({Kind::Agent, std::string(kNode)});
  EXPECT(outcome_of(read_secret(f.rig, id)) == Code::Denied);
  EXPECT(outcome_of(read_secret(f.rig, id, kSecret)) == Code::Denied);
  EXPECT(outcome_of(f.rig.apply(model::AclSecretsCommand{model::SecretStorage::Hashed})) == Code::Denied);
  const auto revealed = read_secret(f.rig, id, f.made.management_token).value().secrets;
  REQUIRE_EQ(revealed.size(), 1U);
  EXPECT_EQ(revealed.front().secret, kSecret);
  EXPECT(read_secret(f.rig, earlier, f.made.management_token).value().secrets.empty());
}

TEST_CASE("a secret must match its hash and fit the limit, and the setting needs a value") {
  Fixture f;
  make_readable(f.rig);
  model::AclPutCommand mismatch = token_with(kSecret);
  mismatch.secret = "another";
  EXPECT(outcome_of(f.rig.apply(mismatch)) == Code::Invalid);
  const std::string too_long(model::kTokenSecretBytesMax + 1, 's');
  EXPECT(outcome_of(f.rig.apply(token_with(too_long))) == Code::Invalid);
  EXPECT(outcome_of(f.rig.apply(model::AclSecretsCommand{})) == Code::Invalid);
}

TEST_CASE("a leader with a wrong or missing ca.key reports an error, and can still erase the secrets") {
  const TempDir dir = TempDir::make().value();
  const std::string data_dir = new_cluster(dir);
  std::string id;
  {
    ServerRig rig(data_dir);
    make_readable(rig);
    id = rig.apply(token_with(kSecret)).value().id;
  }
  REQUIRE(write_ca_key(data_dir, CaKey::make()).ok());
  {
    ServerRig rig(data_dir);
    EXPECT(outcome_of(read_secret(rig, id)) == Code::Corrupt);
  }
  REQUIRE(std::filesystem::remove(data_dir + "/ca.key"));
  ServerRig rig(data_dir);
  EXPECT(outcome_of(read_secret(rig, id)) == Code::Precondition);
  EXPECT(outcome_of(rig.apply(token_with("another"))) == Code::Precondition);
  REQUIRE(rig.apply(model::AclSecretsCommand{model::SecretStorage::Hashed}).value().applied);
  EXPECT(read_secret(rig, id).value().secrets.empty());
  EXPECT(rig.apply(token_with("another")).value().applied);
}

TEST_CASE("one request reads a limited number of secrets") {
  Fixture f;
  model::TokenSecretsRequest request;
  request.owners.resize(model::kTokenSecretsPerRequest + 1);
  const auto response = f.rig.call<model::TokenSecretsResponse>(model::kTokenSecretsPath, request);
  EXPECT(error_text(response).starts_with("one request can read at most"));
}

}  // namespace mesh::server::token_secret_service_test
