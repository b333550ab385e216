#include "server/auth/identity_service.h"

#include <algorithm>
#include <utility>

#include "base/telemetry/log.h"
#include "model/acl/oidc_login.h"
#include "base/uuid.h"
#include "model/identity/join_ticket.h"
#include "model/names.h"
#include "net/crypto/crypto.h"
#include "net/crypto/random_uuid.h"
#include "server/auth/issue.h"
#include "server/state/agent_levels.h"
#include "server/state/levels.h"
#include "server/state/members.h"
#include "server/membership/server_status.h"
#include "server/rpc/validate.h"

namespace mesh::server {

namespace {

constexpr DecodeLimits kJoinMax{.size_max = IdentityService::kJoinRequestBytesMax, .memory_max = 16 * IdentityService::kJoinRequestBytesMax};

Status check_csr(ByteView csr) {
  if (!csr.empty() && csr.size() <= IdentityService::kCsrBytesMax) return {};
  return error(Code::Invalid, "the certificate signing request must be 1 to {} bytes long", IdentityService::kCsrBytesMax);
}

}  // namespace

IdentityService::IdentityService(ServiceParts parts, Duration refusal_delay) : parts_(std::move(parts)), refusals_(parts_.loop, refusal_delay) {
  if (parts_.metrics == nullptr) return;
  requests_ = parts_.metrics->counters({.name = "meshd_identity_requests_total",
                                        .help = "Join and certificate requests, by result: signed, wrong_secret or an error code.",
                                        .labels = {"call", "result"}});
  under_way_ = parts_.metrics->gauge({"meshd_identity_requests_under_way", "Certificate requests in flight"});
}

IdentityService::~IdentityService() = default;

void IdentityService::serve(RpcService& rpc) {
  // No caller is known until the cluster's first rows exist, so a denial would be premature.
  const auto rejected = [this](const Error& why) { return check_serving().ok() ? why : check_serving().error(); };
  const auto counted = [this, rejected](std::string_view call) {
    return [this, rejected, call](const Error& why) {
      requests_.with({call, code_name(rejected(why).code)}).add();
      return rejected(why);
    };
  };
  // The token in a TokenCheck is the subject of the request, not the caller's credential.
  const auto any_member = [](const State& current, const AnyRequest& request) {
    return authorized(current, request.peer, {}, Wish::CheckToken);
  };
  rpc.add<model::JoinRequest>(
      {model::kJoinPath, Wish::Join, retry_safe, rpc.leader(), kJoinMax, counted("join")},
      this, &IdentityService::join);
  rpc.add<model::SignRequest>(
      {model::kSignPath, Wish::Sign, retry_safe, rpc.leader(), kJoinMax, counted("sign")},
      this, &IdentityService::sign);
  rpc.add<model::TokenCheckRequest>(
      {model::kTokenCheckPath, {any_member, Freshness::Local}, retry_safe, rpc.leader(), kJoinMax, rejected},
      this, &IdentityService::token_check);
  rpc.add<model::JoinTokenCreateRequest>(
      {model::kJoinTokenCreatePath, Wish::ManageTokens, retry_unsafe, rpc.leader(), kJoinMax, rejected},
      this, &IdentityService::join_token_create);
  rpc.add<model::JoinTokenListRequest>(
      {model::kJoinTokenListPath, Wish::ManageTokens, retry_safe, rpc.leader(), kJoinMax, rejected},
      this, &IdentityService::join_token_list);
}

Status IdentityService::check_serving() const {
  if (parts_.host.serves() && state().catalog().cluster() != nullptr) return {};
  return error(Code::Unavailable, "this server is not the leader");
}

Status IdentityService::check_can_sign() const {
  const model::CaRoot* root = active_root(state().catalog().roots());
  if (root != nullptr && state().sealed_key(root->id) != nullptr && parts_.ca.has_key()) return {};
  return error(Code::Precondition, "this server cannot sign certificates: it has no {}",
               parts_.ca.has_key() ? "root" : "ca.key in its data directory");
}

// --- certificates

void IdentityService::join(const Request<model::JoinRequest>& request, net::RpcReply reply) {
  const model::JoinRequest& message = request.message;
  const Status valid = check_join(message);
  if (!valid.ok()) return answer(std::move(reply), true, valid.error());
  if (!may_know(message)) {
    LOG_WARN("join denied: invalid join token", {"node", message.node_name}, {"id", message.node_id.text()});
    return refuse_late(std::move(reply), "join", bad_join_token());
  }
  if (const Status known = check_joins_level(state(), message.kind, message.command_level); !known.ok()) return answer(std::move(reply), true, known.error());
  const model::Member* member = state().member(message.node_id);
  Wanted wanted;
  wanted.join = true;
  wanted.subject.node_id = message.node_id;
  wanted.subject.kind = message.token_id.empty() ? member->kind : message.kind;
  wanted.node_name = message.node_name;
  wanted.token_id = message.token_id;
  wanted.secret_hash = net::sha256(message.secret);
  wanted.server_address = message.server_address;
  wanted.command_level = message.command_level;
  if (const model::JoinToken* token = state().join_token(message.token_id); token != nullptr && !token->auth_method.empty())
    return join_with_jwt(std::move(wanted), token->auth_method, message, std::move(reply));
  issue(std::move(wanted), message.csr, std::move(reply));
}

void IdentityService::join_with_jwt(Wanted wanted, const std::string& method, const model::JoinRequest& request, net::RpcReply reply) {
  if (request.bearer.empty())
    return answer(std::move(reply), true, error(Code::Precondition, "this join token also requires a JWT of the auth method {}", method));
  auto admit = [this, method, subject = std::move(wanted), csr = request.csr, to = std::move(reply)](const Result<VerifiedJwt>& jwt) mutable {
    const Status bound = jwt.ok() ? check_bound_node(state().catalog(), *jwt, subject.node_name) : Status(jwt.error());
    if (bound.ok()) return issue(std::move(subject), std::move(csr), std::move(to));
    LOG_WARN("join denied: the JWT was not accepted", {"node", subject.node_name}, {"method", method}, {"why", bound.error()});
    const bool temporary = bound.error().code == Code::Overloaded || bound.error().code == Code::Unavailable;
    answer(std::move(to), true, temporary ? bound.error() : error(Code::Precondition, "the auth method {0} did not accept the JWT: {1}; compare its claims with GET /v1/acl/auth-method/{0}", method, bound.error().message));
  };
  verifier_.verify(method, request.bearer, std::move(admit));
}

Status IdentityService::check_join(const model::JoinRequest& request) const {
  if (request.version != model::kJoinVersion) {
    return error(Code::Unsupported, "unsupported join protocol version {}; this server supports version {}", request.version, model::kJoinVersion);
  }
  MESH_TRY_STATUS(check_serving());
  MESH_TRY_STATUS(check_can_sign());
  const model::Cluster& cluster = *state().catalog().cluster();
  if (request.cluster_id != cluster.id) {
    return error(Code::Precondition, "the join token was issued for another cluster");
  }
  if (!model::same_name(request.datacenter, cluster.datacenter)) {
    return error(Code::Precondition, "the join token was issued for another datacenter");
  }
  if (!Uuid::parse(request.node_id).ok()) return error(Code::Invalid, "the node ID is not a valid UUID");
  const std::string_view fault = model::name_fault(request.node_name);
  if (!fault.empty()) return error(Code::Invalid, "the node name \"{}\" {}", request.node_name, fault);
  // The name appears in headers that identify callers. A member without a token keeps the name that it has.
  if (!request.token_id.empty() && !model::is_agent_name(request.node_name))
    return error(Code::Invalid, "\"{}\" is not a valid node name; {}", request.node_name, model::kAgentNameRule);
  return check_csr(request.csr);
}

// Whether arithmetic is due to this caller: it shows a token's secret, or names a member (whose key the CSR has to be
// signed with). The rest is decided when the key is known.
bool IdentityService::may_know(const model::JoinRequest& request) const {
  if (request.token_id.empty()) {
    const model::Member* member = state().member(request.node_id);
    return member != nullptr && !member->revoked_at;
  }
  const model::JoinToken* token = state().join_token(request.token_id);
  return token != nullptr && net::equal_constant_time(token->secret_hash, net::sha256(request.secret));
}

void IdentityService::sign(const Request<model::SignRequest>& request, net::RpcReply reply) {
  const auto wanted = [&]() -> Result<Wanted> {
    const model::SignRequest& message = request.message;
    MESH_TRY_STATUS(check_serving());
    const bool local = request.peer.kind == net::RpcPeer::Kind::Local;
    if (!local && !message.node_id.empty() && message.node_id.text() != request.peer.id) {
      return error(Code::Denied, "a node may request only its own certificates");
    }
    Wanted out;
    out.subject.node_id = local ? message.node_id : model::NodeId(request.peer.id);
    out.subject.service = message.service;
    out.node_name = message.node_name;
    out.on_demand = message.on_demand && cluster_supports(state(), model::kExtendedCatalogLevel);
    MESH_TRY_STATUS(check_can_sign());
    MESH_TRY_STATUS(check_may_have_leaf(state(), out.subject.node_id, out.subject.service, out.on_demand));
    out.subject.kind = state().member(out.subject.node_id)->kind;
    MESH_TRY_STATUS(check_csr(message.csr));
    return out;
  };
  Result<Wanted> checked = wanted();
  if (!checked.ok()) return answer(std::move(reply), false, std::move(checked).error());
  issue(std::move(*checked), request.message.csr, std::move(reply));
}

void IdentityService::issue(Wanted wanted, Bytes csr, net::RpcReply reply) {
  if (issuing_.size() >= kIssuingMax) {
    return answer(std::move(reply), wanted.join,
                  error(Code::Overloaded, "too many certificate requests in flight (limit {}); retry later", kIssuingMax));
  }
  issuing_.push_back(std::make_unique<Issue>(*this, std::move(wanted), std::move(reply)));
  under_way_.set(static_cast<double>(issuing_.size()));
  issuing_.back()->start(std::move(csr));
}

void IdentityService::answer(net::RpcReply reply, bool join, Result<Bytes> result) {
  requests_.with({join ? "join" : "sign", result.ok() ? "signed" : code_name(result.error().code)}).add();
  reply.finish(std::move(result));
}

void IdentityService::refuse_late(net::RpcReply reply, std::string_view call, Error why) {
  requests_.with({call, "wrong_secret"}).add();
  refusals_.refuse(std::move(reply), std::move(why));
}

void IdentityService::remove(Issue& issue) {
  const auto place = std::find_if(issuing_.begin(), issuing_.end(), [&](const auto& each) { return each.get() == &issue; });
  if (place == issuing_.end()) return;
  parts_.loop.destroy_later(std::move(*place));
  issuing_.erase(place);
  under_way_.set(static_cast<double>(issuing_.size()));
}

// --- tokens

void IdentityService::token_check(const Request<model::TokenCheckRequest>& request, net::RpcReply reply) {
  if (const Status serving = check_serving(); !serving.ok()) return reply.finish(serving.error());
  const auto found = find_token(state(), request.message.token);
  if (!found) return refuse_late(std::move(reply), "token_check", model::acl_not_found());
  reply.finish(encode(*found));
}

Result<model::JoinTicket> IdentityService::new_ticket(model::JoinKind kind) const {
  MESH_TRY_STATUS(check_can_sign());
  const model::Cluster& cluster = *state().catalog().cluster();
  const model::CaRoot& root = *active_root(state().catalog().roots());
  MESH_TRY(chain, net::read_certificates(root.certificate).context("while reading the root"));
  model::JoinTicket ticket;
  ticket.cluster_id = cluster.id;
  ticket.datacenter = cluster.datacenter;
  ticket.domain = cluster.domain;
  ticket.kind = kind;
  ticket.servers = server_addresses(state());
  ticket.servers.resize(std::min(ticket.servers.size(), model::kJoinTicketServersMax));
  ticket.ca_key_hash = chain.front().key_hash;
  ticket.token_id = net::random_uuid();
  ticket.secret = net::random_bytes(model::kJoinSecretBytes);
  return ticket;
}

void IdentityService::join_token_create(const Request<model::JoinTokenCreateRequest>& request, net::RpcReply reply) {
  struct Made {
    model::JoinTicket ticket;
    model::JoinTokenPutCommand put;
  };
  const auto make = [&]() -> Result<Made> {
    const model::JoinTokenCreateRequest& message = request.message;
    MESH_TRY_STATUS(check_serving());
    const bool bound = !message.auth_method.empty();
    const Duration life_max = bound ? model::kBoundJoinTokenLifeMax : model::kJoinTokenLifeMax;
    if (message.life < Duration::zero() || message.life > life_max) {
      return error(Code::Invalid, "a join token's lifetime must be at most {} days", life_max / hours(24));
    }
    const model::AclObjectPtr method = bound ? state().catalog().acl_named(model::AclKind::AuthMethod, message.auth_method) : nullptr;
    if (bound && (method == nullptr || model::is_oidc_method(*method)))
      return error(Code::Invalid, "there is no auth method {:?} of type jwt", message.auth_method);
    MESH_TRY(ticket, new_ticket(message.kind));
    model::JoinTokenPutCommand put;
    put.token.id = ticket.token_id;
    put.token.secret_hash = net::sha256(ticket.secret);
    put.token.kind = message.kind;
    put.token.services = message.services.empty() ? std::vector<std::string>{"*"} : message.services;
    put.token.uses_left = std::max(message.uses, std::uint32_t{1});
    put.token.expires_at = parts_.clock.now() + (message.life == Duration::zero() ? model::kJoinTokenLifeDefault : message.life);
    put.token.description = message.description;
    put.token.ephemeral = message.ephemeral;
    put.token.auth_method = message.auth_method;
    MESH_TRY_STATUS(check_level(state(), model::make_command(put)));
    MESH_TRY_STATUS(validate(model::make_command(put)));
    return Made{std::move(ticket), std::move(put)};
  };
  Result<Made> made = make();
  if (!made.ok()) return reply.finish(std::move(made).error());
  model::JoinTokenCreateResponse response;
  response.text = made->ticket.text();
  response.token.id = made->ticket.token_id;
  parts_.propose(model::make_command(std::move(made->put)),
                 [this, reply = std::move(reply), response = std::move(response), root = to_hex(made->ticket.ca_key_hash)](Result<Bytes> result) mutable {
                   const Status recorded = status_of(result);
                   if (!recorded.ok()) return reply.finish(recorded.error());
                   if (active_root(state().catalog().roots())->key_id != root)
                     return reply.finish(error(Code::Conflict, "the CA was rotated during the request; create the token again"));
                   if (const model::JoinToken* token = state().join_token(response.token.id)) response.token = *token;
                   response.token.secret_hash.clear();
                   reply.finish(encode(response));
                 });
}

void IdentityService::join_token_list(const Request<model::JoinTokenListRequest>& /*request*/, net::RpcReply reply) {
  if (const Status serving = check_serving(); !serving.ok()) return reply.finish(serving.error());
  model::JoinTokenListResponse response;
  state().join_tokens().each({}, [&](const Bytes&, const model::JoinToken& token) {
    response.tokens.push_back(token);
    response.tokens.back().secret_hash.clear();
  });
  state().members().each({}, [&](const Bytes&, const model::Member& member) {
    if (!member.revoked_at && !member.token_id.empty()) response.hosts.push_back({member.name, member.token_id});
    if (!member.revoked_at) response.members.push_back({member.name, member.services});
  });
  reply.finish(encode(response));
}

}  // namespace mesh::server
