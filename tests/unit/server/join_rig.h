// A whole server under default deny, and hosts that want to join it; for tests.
#pragma once

#include <string>
#include <vector>

#include "base/clock.h"
#include "model/identity/join_ticket.h"
#include "model/identity/spiffe.h"
#include "net/crypto/crypto.h"
#include "net/tls/identity.h"
#include "tests/test.h"
#include "tests/unit/server/server_rig.h"

namespace mesh::server {

using Kind = net::RpcPeer::Kind;

inline constexpr std::string_view kNode = "11111111-0000-4000-8000-000000000000";
inline constexpr std::string_view kOther = "22222222-0000-4000-8000-000000000000";

// A server under default deny, and a host that wants to join it.
class JoinRig : public ServerRig {
 public:
  JoinRig(const std::string& data_dir, CreatedCluster created, const ServerOptions& options = {})
      : ServerRig(data_dir, kKvBytesMax, options), made(std::move(created)) {}

  Result<model::JoinTokenCreateResponse> create_token(model::JoinTokenCreateRequest request) {
    return call<model::JoinTokenCreateResponse>(model::kJoinTokenCreatePath, request);
  }
  model::JoinTicket ticket(std::vector<std::string> services = {}, std::uint32_t uses = 0,
                           model::JoinKind kind = model::JoinKind::Agent) {
    model::JoinTokenCreateRequest request;
    request.services = std::move(services);
    request.uses = uses;
    request.kind = kind;
    const auto response = create_token(request);
    if (!response.ok()) FAIL(response.error().message);
    return model::JoinTicket::parse(response->text).value();
  }
  model::JoinRequest join_request(const model::JoinTicket& ticket, std::string_view node = kNode,
                                  std::string name = "host-a") {
    model::JoinRequest request;
    request.version = model::kJoinVersion;
    request.cluster_id = ticket.cluster_id;
    request.datacenter = ticket.datacenter;
    request.token_id = ticket.token_id;
    request.secret = ticket.secret;
    request.kind = ticket.kind;
    if (ticket.kind == model::JoinKind::Server) request.server_address = "10.0.0.2:8300";
    request.node_id = model::NodeId(std::string(node));
    request.node_name = std::move(name);
    request.csr = csr;
    request.command_level = model::kCommandLevel;
    return request;
  }
  Result<model::JoinResponse> join(const model::JoinRequest& request) {
    act_as({Kind::Joining, ""});
    auto response = call<model::JoinResponse>(model::kJoinPath, request);
    act_as({});
    return response;
  }
  Result<model::SignResponse> sign(std::string service, std::string_view node = kNode, std::string_view asked_for = "") {
    model::SignRequest request;
    request.service = std::move(service);
    request.node_id = model::NodeId(std::string(asked_for));
    request.csr = csr;
    act_as({Kind::Agent, std::string(node)});
    auto response = call<model::SignResponse>(model::kSignPath, request);
    act_as({});
    return response;
  }
  Result<model::CommandResult> register_as_agent(std::string service, std::string_view node = kNode,
                                                 std::string name = "host-a") {
    model::RegisterCommand body = registration(std::move(name), std::move(service));
    body.node.id = model::NodeId(std::string(node));
    act_as({Kind::Agent, std::string(node)});
    auto result = apply(body);
    act_as({});
    return result;
  }
  Result<net::CertificateInfo> verified(const std::string& chain) {
    const auto trust = net::TrustBundle::from_pem({made.root.certificate});
    REQUIRE(trust.ok());
    return (*trust)->verify(chain, wall_now());
  }

  CreatedCluster made;
  Bytes key = net::make_key_pem();
  Bytes csr = net::make_csr(key).value();
};

struct Fixture {
  explicit Fixture(const ServerOptions& options = {}) : rig(dir.file("server"), made, options) {}
  TempDir dir = TempDir::make().value();
  CreatedCluster made = make_cluster(dir.file("server"), false);
  JoinRig rig;
  std::string domain = model::trust_domain(made.cluster_id, "mesh");
};

}  // namespace mesh::server
