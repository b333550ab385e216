#include "server/auth/gateway_key_service.h"

#include "tests/unit/server/join_rig.h"

namespace mesh::server::gateway_key_service_test {

TEST_CASE("a server without ca.key neither stores nor opens an inline key") {
  net::Loop loop("test");
  const Ca ca(loop.ref(), std::nullopt);
  model::ConfigEntry entry{.kind = model::ConfigKind::InlineCertificate, .name = "shop", .private_key = "k"};
  EXPECT(outcome_of(seal_secrets(ca, model::Catalog(), entry)) == Code::Precondition);
  EXPECT(outcome_of(open_secret(ca, entry, "sealed")) == Code::Precondition);
}

TEST_CASE("an inline key goes only to a host whose gateway uses it") {
  Fixture f;
  const auto joined = f.rig.join(f.rig.join_request(f.rig.ticket({"edge"})));
  REQUIRE(joined.ok());
  REQUIRE(f.rig.join(f.rig.join_request(f.rig.ticket({"web"}), kOther, "host-b")).ok());
  const auto put = [&](const model::ConfigEntry& entry) {
    const auto result = f.rig.apply(model::ConfigPutCommand{.entry = entry});
    REQUIRE(result.ok());
    REQUIRE_EQ(result->message, "");
  };
  for (const char* name : {"shop", "unused"})
    put({.kind = model::ConfigKind::InlineCertificate,
         .name = name,
         .certificate = joined->certificate,
         .private_key = f.rig.key});
  const model::GatewayListener listener{
      .name = "tls", .port = 443, .tls = {.certificates = {{.kind = "inline-certificate", .name = "shop"}}}};
  const model::GatewayListener from_files{
      .name = "files", .port = 444, .tls = {.certificates = {{.name = "unused"}}}};
  put({.kind = model::ConfigKind::ApiGateway, .name = "edge", .listeners = {listener, from_files}});

  const auto declare = [&](std::string_view node, std::string name, const model::Ingress& ingress) {
    model::RegisterCommand body = registration(std::move(name), "edge");
    body.node.id = model::NodeId(std::string(node));
    body.services.front().ingress = {ingress};
    REQUIRE(f.rig.apply(body).ok());
  };
  const auto fetch = [&](std::string_view node, std::string name) {
    f.rig.act_as({Kind::Agent, std::string(node)});
    const model::GatewayKeyRequest request{std::move(name), model::NodeId(std::string(kNode))};
    auto response = f.rig.call<model::GatewayKeyResponse>(model::kGatewayKeyPath, request);
    f.rig.act_as({});
    return response;
  };
  REQUIRE(f.rig.register_as_agent("edge").ok());
  EXPECT(outcome_of(fetch(kNode, "shop")) == Code::Denied);  // the name alone is not enough
  declare(kNode, "host-a", {.gateway = "0.0.0.0"});
  EXPECT_EQ(fetch(kNode, "shop").value().private_key, f.rig.key);
  EXPECT(outcome_of(fetch(kNode, "unused")) == Code::Denied);
  declare(kOther, "host-b", {.gateway = "0.0.0.0"});
  EXPECT(outcome_of(fetch(kOther, "shop")) == Code::Denied);  // its join token does not allow edge
  declare(kNode, "host-a", {.gateway = "0.0.0.0", .certificates = {{"shop", {"/shop.crt", "/shop.key"}}}});
  EXPECT(outcome_of(fetch(kNode, "shop")) == Code::Denied);  // it has its own files
}

}  // namespace mesh::server::gateway_key_service_test
