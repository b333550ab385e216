#include "server/ca/ca_service.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "base/clock.h"
#include "base/telemetry/log.h"
#include "model/identity/spiffe.h"
#include "server/ca/certificate_list.h"
#include "server/ca/leaf_plan.h"
#include "server/state/levels.h"
#include "server/ca/root_use.h"
#include "server/rpc/validate.h"

namespace mesh::server {

namespace {

constexpr std::size_t kRequestBytesMax = 64 * 1024;
constexpr DecodeLimits kCaMax{.size_max = kRequestBytesMax, .memory_max = 16 * kRequestBytesMax};
constexpr std::size_t kNamesTold = 5;

Result<Caller> authorize_ca(const State& state, const net::RpcPeer& peer, const model::CaRequest& message) {
  const bool reads = message.op == model::CaOp::Status;
  return authorized(state, peer, message.token, reads ? Wish::ReadCatalog : Wish::ManageRoots);
}

bool changes_no_root(const Bytes& request) {
  const auto message = decode<model::CaRequest>(request, kCaMax);
  if (!message.ok()) return false;
  return message->op == model::CaOp::Status || message->op == model::CaOp::Drill || message->op == model::CaOp::Request;
}

// A replaced root is dropped when a certificate is issued, which an expired active root prevents.
const model::CaRoot* stranded_root(const State& state, WallTime now) {
  const auto roots = state.catalog().roots();
  for (const model::CaRoot* root : roots)
    if (!root->active && root->trusted_until <= now && active_root(roots)->not_after <= now) return root;
  return nullptr;
}

}  // namespace

void CaService::serve(RpcService& rpc) {
  rpc.add<model::CertificatesRequest>(
      {model::kCertificatesPath, Wish::ReadCatalog, retry_safe, rpc.leader(), kCaMax},
      this, &CaService::certificates);
  rpc.add<model::CaRequest>(
      {model::kCaPath, {authorize_ca, Freshness::Local}, changes_no_root, rpc.leader(), kCaMax},
      this, &CaService::handle);
}

// read(state, now) returns the response.
template <class Message, class Read>
void CaService::read_off_loop(const Request<Message>& request, net::RpcReply reply, Read read) {
  auto ticket = reads_.reserve(request.caller.node_id);
  if (!ticket.ok()) return reply.finish(ticket.error());
  reads_.submit(
      std::move(*ticket), [read = std::move(read), state = parts_.state(), now = wall_now()] { return encode(read(state, now)); },
      [reply = std::move(reply)](Bytes response) mutable { reply.finish(std::move(response)); },
      [this, deadline = request.deadline] { return parts_.loop.now() < deadline; });
}

// The response to an operation that has succeeded, so it is never rejected.
void CaService::report_roots(net::RpcReply reply, model::CaOp op) {
  auto job = [op, state = parts_.state(), now = wall_now()] {
    model::CaResponse response = root_use(state, now);
    if (op == model::CaOp::Drill) response.risks = root_risks(state, now);
    return encode(response);
  };
  reads_.run(std::move(job), [reply = std::move(reply)](Bytes response) mutable { reply.finish(std::move(response)); });
}

void CaService::certificates(const Request<model::CertificatesRequest>& request, net::RpcReply reply) {
  read_off_loop(request, std::move(reply), [query = request.message](const State& state, WallTime now) { return list_certificates(state, query, now); });
}

void CaService::handle(const Request<model::CaRequest>& request, net::RpcReply reply) {
  if (parts_.state().catalog().cluster() == nullptr)
    return reply.finish(error(Code::Unavailable, "the cluster is not initialized yet"));
  const model::CaRequest& asked = request.message;
  std::string by = request.peer.id.empty() ? "this server" : request.peer.id;
  if (asked.op == model::CaOp::Rotate || asked.op == model::CaOp::Adopt) return rotate(asked, std::move(by), std::move(reply));
  if (asked.op == model::CaOp::Request) return make_request(std::move(reply));
  if (asked.op == model::CaOp::Drill) return drill(std::move(reply));
  if (asked.op == model::CaOp::Status) return read_off_loop(request, std::move(reply), &root_use);
  revoke(request, std::move(by), std::move(reply));
}

// --- rotate

Result<Ca::Replacement> CaService::replacement() const {
  if (making_) return error(Code::Conflict, "a CA rotation is already in progress");
  const State& state = parts_.state();
  const auto roots = state.catalog().roots();
  const model::CaRoot* signing = active_root(roots);
  const model::SealedKey* sealed = signing == nullptr ? nullptr : state.sealed_key(signing->id);
  if (sealed == nullptr || !parts_.ca.has_key())
    return error(Code::Precondition, "this server cannot sign certificates: it has no {}", parts_.ca.has_key() ? "root" : "ca.key in its data directory");
  if (roots.size() > 1)
    return error(Code::Precondition, "the previous root is still trusted; revoke it or wait until it is retired (see 'meshctl ca status')");
  MESH_TRY_STATUS(check_level(state, model::make_command(model::RootReplaceCommand{})));
  const model::Cluster& cluster = *state.catalog().cluster();
  return Ca::Replacement{*signing, *sealed, model::trust_domain(cluster.id, cluster.domain)};
}

void CaService::make_request(net::RpcReply reply) {
  if (making_) return reply.finish(error(Code::Conflict, "another key is being generated; retry later"));
  if (!parts_.ca.has_key()) return reply.finish(error(Code::Precondition, "this server has no ca.key in its data directory"));
  making_ = true;
  parts_.ca.make_request([this, reply = std::move(reply)](Result<Ca::Request> made) mutable {
    making_ = false;
    if (!made.ok()) return reply.finish(std::move(made).error());
    model::CaResponse response;
    response.csr = std::move(made->csr);
    response.sealed_key = std::move(made->sealed_key);
    reply.finish(encode(response));
  });
}

void CaService::rotate(const model::CaRequest& asked, std::string by, net::RpcReply reply) {
  if (const model::CaRoot* stranded = stranded_root(parts_.state(), parts_.clock.now())) {
    return parts_.propose(model::make_command(model::RootRevokeCommand{stranded->id}),
                          [this, asked, by = std::move(by), reply = std::move(reply)](const Result<Bytes>& result) mutable {
                            if (const Status dropped = status_of(result); !dropped.ok()) return reply.finish(dropped.error());
                            rotate(asked, std::move(by), std::move(reply));
                          });
  }
  Result<Ca::Replacement> wanted = replacement();
  if (!wanted.ok()) return reply.finish(std::move(wanted).error());
  if (asked.op == model::CaOp::Adopt) wanted->given = net::Signer::Root{asked.certificate, asked.key};
  making_ = true;
  parts_.ca.make_root(std::move(*wanted), [this, by = std::move(by), reply = std::move(reply)](Result<model::RootReplaceCommand> made) mutable {
    making_ = false;
    if (!made.ok()) return reply.finish(std::move(made).error());
    change(model::make_command(std::move(*made)), std::move(by), std::move(reply));
  });
}

void CaService::drill(net::RpcReply reply) {
  Result<Ca::Replacement> wanted = replacement();
  if (!wanted.ok()) return reply.finish(std::move(wanted).error());
  wanted->trust_domain = "drill." + wanted->trust_domain;
  making_ = true;
  parts_.ca.rehearse(std::move(*wanted), [this, reply = std::move(reply)](const Result<std::string>& made) mutable {
    making_ = false;
    if (!made.ok()) return reply.finish(made.error());
    report_roots(std::move(reply), model::CaOp::Drill);
  });
}

// --- revoke

void CaService::revoke(const Request<model::CaRequest>& request, std::string by, net::RpcReply reply) {
  auto ticket = reads_.reserve("revocations");  // a share of its own, which no host's readers can use
  if (!ticket.ok()) return reply.finish(ticket.error());
  auto decide = [this, asked = request.message, deadline = request.deadline, roots_index = parts_.state().catalog().roots_index(),
                 by = std::move(by), reply = std::move(reply)](const model::CaResponse& use) mutable {
    if (parts_.loop.now() >= deadline) return;  // the operator has seen a timeout
    if (parts_.state().catalog().roots_index() != roots_index)
      return reply.finish(error(Code::Conflict, "the trusted roots changed during the request; see 'meshctl ca status'"));
    Result<model::RootRevokeCommand> command = revocation(asked, use);
    if (!command.ok()) return reply.finish(std::move(command).error());
    change(model::make_command(std::move(*command)), std::move(by), std::move(reply));
  };
  reads_.submit(std::move(*ticket), [state = parts_.state(), now = wall_now()] { return root_use(state, now); }, std::move(decide));
}

Result<model::RootRevokeCommand> CaService::revocation(const model::CaRequest& asked, const model::CaResponse& use) const {
  std::vector<const model::RootUse*> named;
  for (const model::RootUse& root : use.roots)
    if (!asked.root.empty() && root.id.starts_with(asked.root)) named.push_back(&root);
  if (named.empty()) return error(Code::NotFound, "no trusted root matches \"{}\"; see 'meshctl ca status'", asked.root.substr(0, 64));
  if (named.size() > 1) return error(Code::Invalid, "more than one root ID begins with {}; specify a longer prefix", asked.root);
  if (named.front()->state == model::RootState::Signing) return error(Code::Precondition, "cannot revoke the active root; run 'meshctl ca rotate' first");
  MESH_TRY_STATUS(check_servers_follow());
  std::vector<std::string> late;
  for (const model::RootLaggard& each : use.behind)
    if (late.size() < kNamesTold) late.push_back(each.name);
  if (!late.empty() && !asked.force)
    return error(Code::Precondition, "this would disconnect {} of {} hosts that do not use the new root yet ({}); see 'meshctl ca status', or use --force",
                 use.behind.size(), parts_.state().members().size(), fmt::join(late, ", "));
  const model::RootRevokeCommand command{named.front()->id};
  MESH_TRY_STATUS(check_level(parts_.state(), model::make_command(command)));
  return command;
}

// Without them there is no quorum, and nobody to give them another certificate. What was signed may still be on its way, or never have been written: what they show counts.
Status CaService::check_servers_follow() const {
  const State& state = parts_.state();
  std::vector<std::string> late = servers_behind(state, wall_now());
  const std::string& root = active_root(state.catalog().roots())->key_id;
  for (const model::Server* server : state.catalog().servers())
    if (!parts_.transport.shows(raft::ServerId(server->server_id), root)) late.push_back(server->name);
  if (late.empty()) return {};
  std::sort(late.begin(), late.end());
  late.erase(std::unique(late.begin(), late.end()), late.end());
  return error(Code::Precondition, "this would disconnect servers, which is not allowed even with --force: no certificate from "
               "the new root has been presented by {}; wait, or remove the server with 'meshctl cluster "
               "remove'", fmt::join(late, ", "));
}

void CaService::change(model::Command command, std::string by, net::RpcReply reply) {
  if (const Status valid = validate(command); !valid.ok()) return reply.finish(valid.error());
  const std::string what(enum_text(command.kind));
  parts_.propose(std::move(command), [this, what, by = std::move(by), reply = std::move(reply)](const Result<Bytes>& result) mutable {
    const Status done = status_of(result);
    if (!done.ok()) return reply.finish(done.error());
    const auto roots = parts_.state().catalog().roots();
    LOG_WARN("the certificate authority was changed", {"what", what}, {"signs", active_root(roots)->id}, {"roots", roots.size()}, {"asked_by", by});
    report_roots(std::move(reply), model::CaOp::Status);
  });
}

}  // namespace mesh::server
