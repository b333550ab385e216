#include "server/auth/issue.h"

#include <algorithm>
#include <utility>

#include "base/telemetry/log.h"
#include "model/routing/gateway.h"
#include "net/crypto/crypto.h"
#include "server/state/members.h"
#include "server/membership/server_status.h"
#include "server/fsm/state_machine.h"
#include "server/rpc/validate.h"

namespace mesh::server {

IdentityService::Issue::Issue(IdentityService& service, Wanted wanted, net::RpcReply reply)
    : service_(service), wanted_(std::move(wanted)), reply_(std::move(reply)) {}

void IdentityService::Issue::start(Bytes csr) {
  service_.parts_.ca.read_csr(std::move(csr), [this](Result<net::CsrInfo> request) {
    on_request(std::move(request));
  });
}

void IdentityService::Issue::on_request(Result<net::CsrInfo> request) {
  if (!request.ok()) return finish(std::move(request).error());
  Result<model::Command> command = make_command(*request);
  if (!command.ok()) return refuse(std::move(command).error());
  order_->request = std::move(*request);
  service_.parts_.propose(std::move(*command), [this](Result<Bytes> result) { on_recorded(result); });
}

// What records the certificate. The state may have changed while the CSR was read, so everything is asked anew.
Result<model::Command> IdentityService::Issue::make_command(const net::CsrInfo& request) {
  MESH_TRY_STATUS(service_.check_serving());
  MESH_TRY_STATUS(service_.check_can_sign());
  const State& state = service_.state();
  const model::CaRoot& root = *active_root(state.catalog().roots());
  const WallTime now = service_.parts_.clock.now();
  if (root.not_after <= now) return error(Code::Precondition, "the mesh CA has expired; run 'meshctl ca rotate' on a server");
  Ca::Order& order = order_.emplace();
  order.plan = plan_leaf(*state.catalog().cluster(), root, wanted_.subject, net::random_bytes(kSerialBytes), now,
                         state.catalog().settings().leaf_ttl);
  std::ranges::move(model::gateway_host_names(state.catalog(), wanted_.subject.service), std::back_inserter(order.plan.dns_names));
  model::Command command;
  if (wanted_.token_id.empty()) {
    model::LeafIssuedCommand body;
    body.leaf = order.plan.row;
    body.key_hash = request.key_hash;
    body.node_name = wanted_.node_name;
    body.on_demand = wanted_.on_demand;
    MESH_TRY_STATUS(check_leaf(state, body));
    command = model::make_command(std::move(body));
  } else {
    model::AdmitCommand body;
    body.token_id = wanted_.token_id;
    body.secret_hash = wanted_.secret_hash;
    body.member.node_id = wanted_.subject.node_id;
    body.member.kind = wanted_.subject.kind;
    body.member.name = wanted_.node_name;
    body.member.key_hash = request.key_hash;
    body.leaf = order.plan.row;
    body.server_address = wanted_.server_address;
    body.command_level = wanted_.command_level;
    MESH_TRY_STATUS(check_admit(state, body, std::max(state.time(), now)));
    command = model::make_command(std::move(body));
  }
  // Intentions name nodes: one that could rename itself would choose its rights.
  const model::Member* member = state.member(wanted_.subject.node_id);
  if (member != nullptr && !wanted_.node_name.empty() && !model::same_name(member->name, wanted_.node_name))
    return error(Code::Conflict, "this node has joined as {}; to rename it, run 'meshctl leave' and join again", member->name);
  MESH_TRY_STATUS(validate(command));
  return command;
}

void IdentityService::Issue::on_recorded(const Result<Bytes>& result) {
  const Status recorded = status_of(result);
  if (!recorded.ok()) return refuse(recorded.error());
  if (!is_what_it_says()) return refuse(bad_join_token());
  // The root may have been replaced since the certificate was planned.
  if (const Status can = service_.check_can_sign(); !can.ok()) return refuse(can.error());
  const auto roots = service_.state().catalog().roots();
  order_->root = *active_root(roots);
  order_->sealed_key = *service_.state().sealed_key(order_->root.id);
  order_->above = chain_above(roots, wanted_.subject, service_.state().catalog().peering_rows().size() != 0);
  service_.parts_.ca.sign(std::move(*order_), [this](Result<std::string> chain) { on_signed(std::move(chain)); });
}

// A member that joins again needs no use of its token, so nobody has compared kinds: what it once joined as is what it is.
bool IdentityService::Issue::is_what_it_says() const {
  if (wanted_.token_id.empty()) return true;
  const model::Member* member = service_.state().member(wanted_.subject.node_id);
  return member != nullptr && member->kind == wanted_.subject.kind;
}

void IdentityService::Issue::on_signed(Result<std::string> chain) {
  if (!chain.ok()) {
    LOG_ERROR("failed to sign a certificate", {"node", wanted_.subject.node_id.text()}, {"why", chain.error()});
    return finish(std::move(chain).error());
  }
  const std::string who = wanted_.subject.service.empty() ? "the node" : wanted_.subject.service;
  LOG_INFO("certificate signed", {"node", wanted_.subject.node_id.text()}, {"for", who});
  finish(answer(std::move(*chain)));
}

Result<Bytes> IdentityService::Issue::answer(std::string chain) const {
  const State& state = service_.state();
  ListOf<model::CaRoot> roots;
  for (const model::CaRoot* root : state.catalog().roots()) roots.push_back(*root);
  if (!wanted_.join) {
    model::SignResponse response;
    response.certificate = std::move(chain);
    response.roots = std::move(roots);
    response.servers = server_addresses(state);
    return encode(response);
  }
  model::JoinResponse response;
  response.cluster = *state.catalog().cluster();
  response.certificate = std::move(chain);
  response.roots = std::move(roots);
  response.servers = server_addresses(state);
  if (const model::Member* member = state.member(wanted_.subject.node_id)) response.services = member->services;
  if (const model::Server* server = state.catalog().server_on(wanted_.subject.node_id)) response.server_id = server->server_id;
  MESH_TRY_STATUS(add_secrets(response));
  return encode(response);
}

// Not at a renewal: an old CSR, which anyone may have kept, would be enough for that.
Status IdentityService::Issue::add_secrets(model::JoinResponse& response) const {
  if (wanted_.token_id.empty()) return {};
  const Ca& ca = service_.parts_.ca;
  if (wanted_.subject.kind == model::JoinKind::Server) response.ca_key = ca.key_text();
  const model::SealedKey* sealed = service_.state().sealed_key(model::kGossipKeyId);
  if (sealed == nullptr) return error(Code::Precondition, "this cluster has no gossip keys");
  MESH_TRY(keys, ca.open(*sealed).context("while decrypting the gossip keys"));
  response.gossip_keys = std::move(keys);
  return {};
}

// What a stranger may have guessed at comes late.
void IdentityService::Issue::refuse(Error why) {
  if (!wanted_.join || why.code != Code::Denied) return finish(std::move(why));
  LOG_WARN("join denied", {"node", wanted_.node_name}, {"id", wanted_.subject.node_id.text()}, {"why", why});
  // join() has compared the secret.
  const model::JoinToken* token = service_.state().join_token(wanted_.token_id);
  const WallTime now = service_.parts_.clock.now();
  const bool ended = token != nullptr && (token->uses_left == 0 || token->expires_at <= now);
  if (ended && why.cause != ErrorCause::NodeRemoved) service_.rejected_joins_.add(token->id, now);
  service_.refuse_late(std::move(reply_), "join", std::move(why));
  service_.remove(*this);
}

void IdentityService::Issue::finish(Result<Bytes> result) {
  service_.answer(std::move(reply_), wanted_.join, std::move(result));
  service_.remove(*this);
}

}  // namespace mesh::server
