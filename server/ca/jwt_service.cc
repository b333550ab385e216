#include "server/ca/jwt_service.h"

#include <algorithm>

#include "base/text/base64.h"
#include "model/identity/spiffe.h"
#include "model/names.h"
#include "model/releases.h"
#include "net/crypto/crypto.h"
#include "net/crypto/digest.h"
#include "net/crypto/es256.h"
#include "net/loop/loop.h"
#include "server/state/levels.h"
#include "server/state/members.h"

namespace mesh::server {
namespace {

constexpr DecodeLimits kJwtRequestMax{.size_max = std::size_t{16} * 1024,
                                      .memory_max = std::size_t{256} * 1024};

}  // namespace

JwtService::JwtService(ServiceParts parts)
    : parts_(std::move(parts)),
      queue_(parts_.loop.ref(), net::WorkerPool::cpu(),
             {.what = "JWT-SVID requests", .capacity = kJwtSignaturesQueuedMax, .window = 8}) {}

JwtService::~JwtService() { net::wipe(scalar_); }

void JwtService::serve(RpcService& rpc) {
  rpc.add<model::JwtSignRequest>({model::kJwtSignPath, Wish::Sign, retry_safe, rpc.leader(), kJwtRequestMax},
                                 this, &JwtService::sign);
  rpc.add<NoMessage>({model::kJwtKeysPath,
                      {Wish::ReadCatalog, Freshness::Current},
                      retry_safe,
                      rpc.leader(),
                      kJwtRequestMax},
                     this, &JwtService::keys);
}

Status JwtService::load_key() {
  const State& state = parts_.state();
  if (!parts_.host.serves() || state.catalog().cluster() == nullptr)
    return error(Code::Unavailable, "this server is not the leader");
  if (!cluster_supports(state, model::kJwtSvidLevel))
    return error(Code::Precondition, "JWT-SVIDs require command level {}; upgrade all servers",
                 model::kJwtSvidLevel);
  const auto roots = state.catalog().roots();
  std::erase_if(public_keys_.points, [&roots](const auto& key) {
    return std::none_of(roots.begin(), roots.end(),
                        [&key](const auto* root) { return root->id == key.first; });
  });
  const model::CaRoot* root = active_root(roots);
  const model::SealedKey* sealed = root == nullptr ? nullptr : state.sealed_key(root->id);
  if (sealed == nullptr || !parts_.ca.has_key())
    return error(Code::Precondition, "this server cannot sign JWT-SVIDs: it has no root or no ca.key");
  if (root->id == key_id_) return {};

  MESH_TRY(root_key, parts_.ca.open(*sealed));
  Bytes scalar = net::hmac_sha256(parts_.ca.key_text(), "meshd-jwt-svid-1 " + root_key);
  net::wipe(root_key);
  MESH_TRY(point, net::es256_public_key(scalar).context("while deriving the JWT-SVID key"));
  public_keys_.points[root->id] = base64url_encode(point.substr(0, net::kEs256CoordinateBytes)) + '.' +
                                  base64url_encode(point.substr(net::kEs256CoordinateBytes));
  net::wipe(scalar_);
  scalar_ = std::move(scalar);
  key_id_ = root->id;
  return {};
}

Result<std::string> JwtService::signing_input(const Request<model::JwtSignRequest>& request) {
  const model::JwtSignRequest& message = request.message;
  MESH_TRY_STATUS(load_key());
  MESH_TRY_STATUS(model::check_jwt_audiences(message.audiences));
  if (!message.issuer.empty() && !model::is_jwt_issuer(message.issuer))
    return error(Code::Invalid, "the issuer is not a valid URL");
  if (!model::is_mesh_name(message.service))
    return error(Code::Invalid, "the service name is not a mesh name");
  const bool local = request.peer.kind == net::RpcPeer::Kind::Local;
  const model::NodeId node = local ? message.node_id : model::NodeId(request.peer.id);
  MESH_TRY_STATUS(check_may_have_leaf(parts_.state(), node, message.service, false));

  if (const MonoTime now = parts_.loop.now(); now >= window_end_) {
    signed_in_window_.clear();
    window_end_ = now + seconds(1);
  }
  if (++signed_in_window_[{node.text(), model::fold_name(message.service)}] > kJwtSignaturesPerSecond)
    return error(Code::Overloaded, "{} requests more than {} JWT-SVIDs per second; reuse each token",
                 message.service, kJwtSignaturesPerSecond);

  const model::Cluster& cluster = *parts_.state().catalog().cluster();
  const model::SpiffeId id{model::SpiffeId::Kind::Service, model::trust_domain(cluster.id, cluster.domain),
                           cluster.datacenter, message.service};
  return model::jwt_svid_signing_input(message, id.uri(), key_id_, parts_.clock.now());
}

void JwtService::sign(const Request<model::JwtSignRequest>& request, net::RpcReply reply) {
  Result<std::string> input = signing_input(request);
  if (!input.ok()) return reply.finish(std::move(input).error());
  auto ticket = queue_.reserve(request.peer.id);
  if (!ticket.ok()) return reply.finish(std::move(ticket).error());
  auto job = [text = std::move(*input), scalar = scalar_]() -> Result<Bytes> {
    MESH_TRY(signature, net::es256_sign(scalar, text));
    return encode(model::JwtSignResponse{.jwt = text + '.' + base64url_encode(signature)});
  };
  queue_.submit(
      std::move(*ticket), std::move(job),
      [pending = std::move(reply)](Result<Bytes> response) mutable { pending.finish(std::move(response)); });
}

void JwtService::keys(const Request<NoMessage>& /*request*/, net::RpcReply reply) {
  if (const Status loaded = load_key(); !loaded.ok()) return reply.finish(loaded.error());
  reply.finish(encode(public_keys_));
}

}  // namespace mesh::server
