// Tokens and the management RPCs.
#include "model/peering/protocol.h"
#include "model/peering/site_validation.h"
#include "model/peering/token.h"
#include "server/ca/root.h"
#include "server/peering/site.h"
#include "tests/sim/peering/test_site.h"
#include "tests/unit/server/server_rig.h"

namespace mesh::server {
namespace {

TEST_CASE("peering: a token survives line wrapping but not corruption") {
  const model::PeeringToken token{local_site(sim::TestSite(1).catalog(), {}), std::string(kCluster),
                                  Bytes(model::kPeeringSecretBytes, 's'), sim::kSiteEpoch};
  std::string text = format_peering_token(token);
  const std::string wrapped = "\xef\xbb\xbf" + text.substr(0, 70) + "\r\n " + text.substr(70) + "\n";
  EXPECT(model::parse_peering_token(wrapped).value() == token);
  for (std::size_t size = 0; size < text.size(); size += 37)
    EXPECT(!model::parse_peering_token(text.substr(0, size)).ok());
  text[100] = text[100] == 'A' ? 'B' : 'A';
  EXPECT(!model::parse_peering_token(text).ok());
}

TEST_CASE("peering: only a valid root of the peer replaces its roots") {
  sim::TestSite local(1);
  model::PeerSite site = local_site(sim::TestSite(2).catalog(), {});
  site.removed_nodes.emplace_back(kCluster);
  const NewRoot next = make_root(site.cluster_id, site.trust_domain, sim::kSiteEpoch).value();
  const NewRoot foreign = make_root(site.cluster_id, "other.mesh", sim::kSiteEpoch).value();
  const std::string& pem = next.row.certificate;
  model::Peering peering;
  const auto replace = [&](const std::string& root, Duration later = {}) {
    return site_with_root(local.catalog(), peering, root, sim::kSiteEpoch + later);
  };
  EXPECT(!replace(pem).ok());
  peering.remote = site;
  site.roots = {pem};
  EXPECT(replace(pem).value().site == site);
  for (const std::string& bad : {std::string("text"), pem + pem, pem + next.key_pem, foreign.row.certificate})
    EXPECT(!replace(bad).ok());
  EXPECT(!replace(pem, kRootLife + hours(1)).ok());
  peering.status.state = model::PeeringState::Terminated;
  EXPECT(!replace(pem).ok());
}

TEST_CASE("peering: gateway addresses") {
  for (const char* valid : {"192.0.2.1:8304", "[2001:db8::1]:1", "gateway.example.com:65535"})
    EXPECT(model::is_peer_address(valid));
  for (const char* invalid :
       {"", ":1", "host", "host:0", "host:65536", "host:1x", "::1:80", "[]:1", "/run/x:1"})
    EXPECT(!model::is_peer_address(invalid));
}

TEST_CASE("peering: a server issues a token, rejects its own token and deletes the peering") {
  const TempDir dir = TempDir::make().value();
  ServerRig rig(new_cluster(dir));
  const auto catalog = [&] { return rig.server->state().catalog(); };
  const auto write = [&](std::string_view path, const model::PeeringWriteRequest& request) {
    return rig.call<model::PeeringWriteResponse>(path, request);
  };
  EXPECT(write(model::kPeeringUpdatePath, {.name = "west"}).error().code == Code::NotFound);
  EXPECT(write(model::kPeeringTokenPath, {.name = "west", .ttl = seconds(-1)}).error().code == Code::Invalid);

  // The token waits for a gateway, which appears only once the peering exists.
  std::optional<Result<Bytes>> response;
  const auto call = rig.channel->call(
      {model::kPeeringTokenPath}, encode(model::PeeringWriteRequest{.name = "west"}),
      rig.loop.now() + kPatience, [&](Result<Bytes> result) { response = std::move(result); });
  REQUIRE(rig.wait([&] { return catalog().peering("west") != nullptr; }));
  const model::MeshGateway gateway{.node_id = catalog().servers().front()->node_id,
                                   .address = "127.0.0.1:8304"};
  REQUIRE(rig.apply(model::MeshGatewayPutCommand{gateway}).value().applied);
  REQUIRE(rig.wait([&] { return response.has_value(); }));
  const std::string text = decode<model::PeeringWriteResponse>(response->value()).value().peering_token;
  const model::PeeringToken token = model::parse_peering_token(text).value();
  EXPECT(token.site.gateways == std::vector{gateway.address});

  const model::PeerSite joining = local_site(sim::TestSite(1).catalog(), {});
  for (const Bytes& secret : {token.secret, Bytes(), catalog().peering("west")->token_hash}) {
    const Bytes request = encode(model::PeerEstablishRequest{secret, joining});
    EXPECT(establish_command(catalog(), *catalog().peering("west"), request).ok() ==
           (secret == token.secret));
  }
  EXPECT(write(model::kPeeringEstablishPath, {.name = "self", .peering_token = text}).error().code ==
         Code::Conflict);
  const model::PeeringReadRequest read{.name = "west"};
  EXPECT(rig.call<model::PeeringStatusResponse>(model::kPeeringStatusPath, read).value().peerings.size() ==
         1);
  EXPECT(rig.call<model::PeeringBarrierResponse>(model::kPeeringBarrierPath, read).error().code ==
         Code::Unavailable);

  // Default allow does not let an anonymous caller create or end trust.
  for (const std::string_view path : {model::kPeeringTokenPath, model::kPeeringDeletePath})
    EXPECT(write(path, {.token = std::string(model::kAnonymousSecret), .name = "north"}).error().code ==
           Code::Denied);
  EXPECT(write(model::kPeerGoodbyePath, {}).error().code == Code::Unsupported);
  for (int i = 0; i < 2; ++i) EXPECT(write(model::kPeeringDeletePath, {.name = "west"}).ok());
  EXPECT(catalog().peerings().empty());
}

}  // namespace
}  // namespace mesh::server
