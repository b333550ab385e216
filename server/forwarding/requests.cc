#include "server/forwarding/requests.h"

#include "base/ascii.h"
#include "base/text/base64.h"
#include "base/token_bucket.h"
#include "model/acl/permit.h"
#include "model/rpc/txn.h"
#include "net/crypto/crypto.h"
#include "server/forwarding/policy_rows.h"

namespace mesh::server {
namespace {

constexpr std::size_t kSiblingErrorBytes = 1024;

Error method_not_forwarded() { return error(Code::Denied, "this method is never forwarded"); }

// The origin's check. The target repeats it with state that only it has, such as the node of a session.
struct OriginCheck {
  Status operator()(const model::ApplyRequest& request) {
    MESH_TRY_STATUS(model::check_forwardable(request.command));
    if (request.command.kv()) only = model::AclResource::Key;
    return model::permit(rights, imported, request.command);
  }
  Status operator()(const model::KvReadRequest& request) {
    if (request.subject == model::KvSubject::Keys) only = model::AclResource::Key;
    return model::permit(rights, imported, request);
  }
  Status operator()(const model::SessionRenewRequest& /*request*/) {
    only = model::AclResource::Session;
    return rights.require({*only, model::AclAccess::Write, {}, model::Need::Of::Some});
  }
  Status operator()(const model::FireEventRequest& request) {
    only = model::AclResource::Event;
    return rights.require(to_write(*only, request.name));
  }
  Status operator()(const model::PolicyReadRequest& request) { return permit_policy_read(rights, request); }

  const model::Catalog& imported;
  model::Rights rights;
  std::optional<model::AclResource> only;  // set if the request needs no other rules
};

Result<model::Delegation> delegation_of(const Caller& caller, std::string_view alias) {
  const model::AclObject* token = caller.rights.token();
  if (token != nullptr && token->local)
    return error(Code::Denied, "Permission denied: a local token is not valid in datacenter \"{}\"", alias);
  model::Delegation delegation;
  delegation.authenticated = token == nullptr || token->id != model::kAnonymousAccessor;
  delegation.unrestricted = caller.rights.is_unrestricted();
  if (delegation.authenticated) delegation.rules = caller.rights.in_datacenter(alias).rules();
  return delegation;
}

template <class M>
Result<Bytes> delegate_request(const State& state, const net::RpcPeer& from,
                               const model::SiblingRequest& request) {
  MESH_TRY(inner, decode<M>(request.body, model::kSiblingDecodeLimits));
  MESH_TRY(caller, authorized(state, from, inner.token, Wish::ReadCatalog));
  MESH_TRY(delegation, delegation_of(caller, state.catalog().peering(request.peer)->name));
  OriginCheck check{state.catalog().stored_import(request.peer), {}, {}};
  if (delegation.authenticated && !delegation.unrestricted)
    check.rights = model::Rights::of_rules(delegation.rules);
  MESH_TRY_STATUS(check(inner));
  if (check.only)
    std::erase_if(delegation.rules, [&](const model::AclRule& rule) { return rule.resource != check.only; });
  inner.token = base64_encode(encode(delegation));
  model::SiblingRequest outbound;
  outbound.path = request.path;
  outbound.body = encode(inner);
  return encode(outbound);
}

Status admit_sibling_write(const model::Catalog& catalog, const model::Peering& peering,
                           InboundRequest& request) {
  MESH_TRY(write, decode<model::ApplyRequest>(request.body, model::kSiblingDecodeLimits));
  model::Command& command = write.command;
  MESH_TRY_STATUS(model::check_forwardable(command));
  if (command.txn()) MESH_TRY_STATUS(model::check_shape(*command.txn()));
  // A peer must not obtain the stored result of another caller's write by repeating its ID.
  if (!command.request_id.empty())
    command.request_id = net::sha256(peering.id + command.request_id).substr(0, model::kRequestIdBytes);
  write.tried_for = std::clamp(write.tried_for, Duration{}, model::kSiblingRequestTimeMax);
  std::size_t operations = command.txn() ? command.txn()->ops.size() : 1;
  if (auto* registration = command.registration()) {
    registration->node.datacenter = catalog.cluster()->datacenter;
    set_owner(*registration, model::Owner::Catalog);
    operations += registration->services.size() + registration->checks.size();
  }
  if (const auto* batch = command.intention_batch())
    operations = batch->writes.size() + batch->deletions.size();
  if (command.deregistration()) command.deregistration()->withdraw = true;
  request.cost += TokenBucket::cost(std::max<std::size_t>(operations, 1), kSiblingWritesPerSecondMax);
  request.body = encode(write);
  return {};
}

// A decoded transaction is much larger than its encoding, so a blocking query must not hold one.
Status admit_sibling_read(InboundRequest& request) {
  MESH_TRY(read, decode<model::KvReadRequest>(request.body, model::kSiblingDecodeLimits));
  if (read.txn.ops.empty()) return {};
  if (read.min_index != 0) return error(Code::Invalid, "a transaction cannot be a blocking query");
  request.cost += TokenBucket::cost(read.txn.ops.size(), kSiblingWritesPerSecondMax);
  return model::check_shape(read.txn);
}

}  // namespace

Result<Bytes> outbound_request(const State& state, const net::RpcPeer& caller,
                               const model::SiblingRequest& request) {
  using namespace model;
  MESH_TRY_STATUS(check_sibling(state.catalog().peering(request.peer), request.peer));
  const std::string& path = request.path;
  if (path == kApplyPath) return delegate_request<ApplyRequest>(state, caller, request);
  if (path == kKvReadPath) return delegate_request<KvReadRequest>(state, caller, request);
  if (path == kSessionRenewPath) return delegate_request<SessionRenewRequest>(state, caller, request);
  if (path == kPolicyReadPath) return delegate_request<PolicyReadRequest>(state, caller, request);
  if (path == kFireEventPath) return delegate_request<FireEventRequest>(state, caller, request);
  return method_not_forwarded();
}

Result<InboundRequest> inbound_request(const model::Catalog& catalog, const model::Peering& peering,
                                       ByteView encoded) {
  MESH_TRY_STATUS(model::check_sibling(&peering, peering.name));
  MESH_TRY(outer, decode<model::SiblingRequest>(encoded, model::kSiblingDecodeLimits));
  if (!outer.peer.empty()) return error(Code::Denied, "requests are not forwarded to a third cluster");
  InboundRequest request{std::move(outer.path), std::move(outer.body),
                         TokenBucket::cost(encoded.size(), kSiblingBytesPerSecondMax)};
  if (request.path == model::kApplyPath) {
    MESH_TRY_STATUS(admit_sibling_write(catalog, peering, request));
  } else if (request.path == model::kKvReadPath) {
    MESH_TRY_STATUS(admit_sibling_read(request));
  } else if (request.path == model::kFireEventPath) {
    request.cost += TokenBucket::cost(1, kSiblingEventsPerSecondMax);
  } else if (request.path != model::kSessionRenewPath && request.path != model::kPolicyReadPath) {
    return method_not_forwarded();
  }
  return request;
}

Error sibling_error(std::string_view alias, const Error& failure) {
  const std::string text = printable_text(failure.message.substr(0, kSiblingErrorBytes));
  // Agents retry Unavailable, which would deliver the request after the partition.
  if (failure.code == Code::Unavailable || failure.code == Code::Cancelled)
    return error(Code::Precondition, "No path to datacenter \"{}\": {}", alias, text);
  return failure.reworded("{} (in datacenter \"{}\")", text, alias);
}

}  // namespace mesh::server
