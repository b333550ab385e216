#include "server/ca/person_service.h"

#include "base/telemetry/log.h"
#include "model/policy/signed_in.h"
#include "net/crypto/crypto.h"
#include "server/rpc/authorize.h"
#include "server/state/members.h"

namespace mesh::server {
namespace {

constexpr DecodeLimits kPersonSignMax{.size_max = std::size_t{8} * 1024,
                                      .memory_max = std::size_t{64} * 1024};

}  // namespace

void PersonService::serve(RpcService& rpc) {
  rpc.add<model::PersonSignRequest>(
      {model::kPersonSignPath, Wish::Sign, retry_safe, rpc.leader(), kPersonSignMax}, this,
      &PersonService::sign);
}

Result<Ca::Order> PersonService::order_for(const model::NodeId& node, const std::string& secret) const {
  const State& state = parts_.state();
  const model::Catalog& catalog = state.catalog();
  if (!parts_.host.serves() || catalog.cluster() == nullptr)
    return error(Code::Unavailable, "this server is not the leader");
  MESH_TRY_STATUS(check_may_have_leaf(state, node, {}, false));
  if (catalog.forwarders().find(node.text()) == nullptr)
    return error(Code::Denied,
                 "{0} may not forward connections; an operator can run 'meshctl people enable {0}'",
                 state.member(node)->name);
  const WallTime now = parts_.clock.now();
  const auto token = find_token(state, secret);
  const model::Principal* person = token ? model::person_of_token(catalog, token->accessor_id, now) : nullptr;
  if (person == nullptr)
    return error(Code::Denied, "the token has ended, or is not a person's; run 'meshctl login'");
  const auto roots = catalog.roots();
  const model::CaRoot* root = active_root(roots);
  const model::SealedKey* sealed = root == nullptr ? nullptr : state.sealed_key(root->id);
  if (sealed == nullptr || !parts_.ca.has_key() || root->not_after <= now)
    return error(Code::Precondition, "the leader cannot sign certificates; see 'meshctl ca status'");

  const model::Cluster& cluster = *catalog.cluster();
  const model::ClusterName name{model::trust_domain(cluster.id, cluster.domain), cluster.datacenter};
  const LeafSubject host{.node_id = node, .service = {}};
  Ca::Order order{*root,
                  *sealed,
                  {},
                  plan_leaf(cluster, *root, host, net::random_bytes(kSerialBytes), now),
                  chain_above(roots, host)};
  order.plan.row.uri = model::person_uri(person->id, name);
  order.plan.row.not_after =
      std::min<WallTime>(std::chrono::floor<seconds>(now + model::kPersonCertificateLife), root->not_after);
  order.plan.dns_names = {model::node_dns_name(node.text(), name.datacenter, name.trust_domain)};
  LOG_INFO("signing a person's certificate", {"person", person->name}, {"token", token->accessor_id},
           {"node", state.member(node)->name}, {"serial", order.plan.row.serial});
  return order;
}

void PersonService::sign(const Request<model::PersonSignRequest>& request, net::RpcReply reply) {
  const bool local = request.peer.kind == net::RpcPeer::Kind::Local;
  const model::NodeId node = local ? model::NodeId(parts_.node_id) : model::NodeId(request.peer.id);
  if (++pending_[node] > kPersonSignaturesPendingMax)
    return finish(node, reply,
                  error(Code::Overloaded, "this host has too many pending requests for certificates"));
  auto order = order_for(node, request.message.secret);
  if (!order.ok()) return finish(node, reply, std::move(order).error());
  auto on_request = [this, node, wanted = std::move(*order),
                     pending = std::move(reply)](Result<net::CsrInfo> csr) mutable {
    if (!csr.ok()) return finish(node, pending, std::move(csr).error());
    wanted.request = std::move(*csr);
    auto on_signed = [this, node, root = wanted.root.id,
                      waiting = std::move(pending)](Result<std::string> chain) mutable {
      if (!chain.ok()) return finish(node, waiting, std::move(chain).error());
      finish(node, waiting,
             encode(model::PersonSignResponse{.certificate = std::move(*chain), .root_id = root}));
    };
    parts_.ca.sign(std::move(wanted), std::move(on_signed));
  };
  parts_.ca.read_csr(request.message.csr, std::move(on_request));
}

void PersonService::finish(const model::NodeId& node, net::RpcReply& reply, Result<Bytes> response) {
  if (--pending_[node] == 0) pending_.erase(node);
  reply.finish(std::move(response));
}

}  // namespace mesh::server
