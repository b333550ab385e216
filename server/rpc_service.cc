#include "server/rpc_service.h"

#include <algorithm>
#include <utility>

#include "base/clock.h"
#include "model/rpc/protocol.h"
#include "net/crypto/crypto.h"
#include "server/state/levels.h"
#include "server/state/members.h"
#include "server/rpc/policy_change.h"
#include "server/consensus/raft_peers.h"
#include "server/membership/server_status.h"
#include "server/rpc/validate.h"

namespace mesh::server {

namespace {

using CommandTimeStep = milliseconds;  // the row of command time is written once in it at most
constexpr Duration kAnswerTime = milliseconds(100);  // for an answer to come before its deadline
constexpr Duration kSaveBeginTime = seconds(7);      // for a leader to say how far the state must be

// The state machine applies it once, however often it comes.
bool has_request_id(const Bytes& request) {
  const Result<model::ApplyRequest> message = decode<model::ApplyRequest>(request, {.size_max = net::kRpcMessageBytesMax});
  return message.ok() && !message->command.request_id.empty();
}

std::string_view datacenter_of(const State& state) { return state.catalog().cluster() == nullptr ? std::string_view() : state.catalog().cluster()->datacenter; }

// A stream that waits for permission; its client may leave meanwhile.
struct WaitingStream final : net::RpcServerStreamObserver {
  explicit WaitingStream(std::unique_ptr<net::RpcServerStream> of) : stream(std::move(of)) { stream->set_observer(this); }
  void on_writable() override {}
  void on_closed() override { closed = true; }
  std::unique_ptr<net::RpcServerStream> stream;
  bool closed = false;
};

// through: the server that passes the call on.
net::RpcPeer caller_in(const model::ForwardRequest& request, const std::string& through) {
  using PeerKind = net::RpcPeer::Kind;
  switch (request.caller_kind) {
    case model::ForwardKind::Local:
      return {PeerKind::Local, through};
    case model::ForwardKind::Agent:
      return {PeerKind::Agent, request.caller_id, request.caller_key};
    case model::ForwardKind::Server:
      return {PeerKind::Server, request.caller_id, request.caller_key};
    case model::ForwardKind::Joining:
      break;
  }
  return {PeerKind::Joining, ""};
}

}  // namespace

RpcService::RpcService(Parts parts, Options options)
    : parts_(parts),
      options_(std::move(options)),
      watches_(parts.loop, {[this] {
                              return std::max(parts_.host.core().applied().value(),
                                              parts_.machine.state().catalog().index());
                            },
                            [this] { return parts_.host.leader_contact(); }, options_.on_stream_end}, options_.metrics),
      kv_reads_(
          parts.loop, [this]() -> const State& { return parts_.machine.state(); },
          [this](model::KvReadResponse& response) {
            response.known_leader = parts_.host.core().leader() != raft::kNoServer;
            response.last_contact = parts_.host.leader_contact();
          }),
      identity_(service_parts(), options_.refusal_delay),
      keyring_(service_parts()),
      authority_(service_parts(), parts_.transport),
      calls_({parts_.loop, parts_.host, parts_.transport, options_.metrics, options_.hold_max}),
      duty_(service_parts(), options_.membership),
      health_(service_parts(), options_.health),
      reaper_(service_parts(), options_.membership, health_.node_health(), duty_),
      sessions_(service_parts()),
      canaries_(service_parts()),
      flows_(service_parts()),
      rates_(service_parts()),
      logins_(service_parts()),
      rollout_(service_parts()),
      kv_limit_(options_.kv_bytes_max, options_.metrics),
      saves_(parts_.loop) {
  on_loaded(parts_.machine.state());
  parts_.machine.set_observer(this);
}

RpcService::~RpcService() { parts_.machine.set_observer(nullptr); }

ServiceParts RpcService::service_parts() {
  return {parts_.loop, parts_.host, parts_.machine, parts_.ca,
          [this](model::Command command, RaftHost::OnResult on_result) { propose(std::move(command), std::move(on_result)); },
          options_.node_id, options_.metrics};
}

void RpcService::serve(net::RpcServer& server) {
  const auto unary = [&](std::string_view path, void (RpcService::*handler)(net::RpcRequest, net::RpcReply)) {
    server.handle({path}, [this, handler](net::RpcRequest request, net::RpcReply reply) {
      (this->*handler)(std::move(request), std::move(reply));
    });
  };
  calls_.handle(
      server, model::kApplyPath,
      [this](net::RpcRequest request, net::RpcReply reply) { apply(std::move(request), std::move(reply)); }, has_request_id);
  calls_.handle(
      server, model::kLeaderStatusPath,
      [this](net::RpcRequest request, net::RpcReply reply) { status(std::move(request), std::move(reply)); },
      [](const Bytes&) { return true; });
  calls_.handle(
      server, model::kTransferPath,
      [this](net::RpcRequest request, net::RpcReply reply) { transfer(std::move(request), std::move(reply)); },
      [](const Bytes&) { return false; });
  unary(model::kBarrierPath, &RpcService::barrier);
  unary(model::kKvReadPath, &RpcService::kv_read);
  unary(model::kHistoryPath, &RpcService::history);
  unary(model::kStatusPath, &RpcService::status);
  unary(model::kForwardPath, &RpcService::forward);
  identity_.serve(server, calls_);
  keyring_.serve(server, calls_);
  authority_.serve(server, calls_);
  sessions_.serve(server, calls_);
  canaries_.serve(server, calls_);
  flows_.serve(server, calls_);
  rates_.serve(server, calls_);
  logins_.serve(server, calls_);
  rollout_.serve(server, calls_);
  parts_.transport.serve(server);
  server.handle_stream({model::kWatchPath},
                       [this](net::RpcRequest request, std::unique_ptr<net::RpcServerStream> stream) {
                         watch(std::move(request), std::move(stream));
                       });
  server.handle_stream({model::kSavePath},
                       [this](net::RpcRequest request, std::unique_ptr<net::RpcServerStream> stream) {
                         save(std::move(request), std::move(stream));
                       });
}

// --- who may

// Before anything is decoded: who has not joined costs nothing here.
template <class M>
Result<M> RpcService::read_member_request(const net::RpcRequest& request) const {
  if (request.peer.kind == net::RpcPeer::Kind::Joining) return error(Code::Denied, "a host that has not joined may only join");
  return read_request<M>(request, {.size_max = net::kRpcMessageBytesMax});
}

Status RpcService::allow(const net::RpcRequest& request, std::string_view token, Wish wish) const {
  const State& state = parts_.machine.state();
  MESH_TRY(caller, caller_of(state, request.peer, token));
  return authorize(caller, wish);
}

void RpcService::allow_fresh(const net::RpcRequest& request, const std::string& token, Wish wish, UniqueFunction<void(Status)> then) {
  const bool lost = parts_.host.core().state_lost();
  const Status allowed = lost ? Status(error(Code::Unavailable, "this server's state is damaged and is being replaced")) : allow(request, token, wish);
  const bool behind = parts_.host.far_behind();
  if ((allowed.ok() && !behind) || parts_.host.serves()) return then(allowed);
  calls_.read(model::ReadMode::Default, request.deadline,
              [this, caller = net::RpcRequest{request.peer, {}, request.deadline}, token, wish, allowed, behind, then = std::move(then)](
                  const Result<raft::Index>& index) mutable {
                if (index.ok()) return then(allow(caller, token, wish));
                then(behind ? Status(index.error()) : allowed);
              });
}

Status RpcService::allow_write(const net::RpcRequest& request, const model::ApplyRequest& message) const {
  if (!model::is_whole(message.command)) return error(Code::Invalid, "a command without its body");
  const State& state = parts_.machine.state();
  MESH_TRY(caller, caller_of(state, request.peer, message.token));
  MESH_TRY_STATUS(authorize(std::move(caller), state, message.command));
  MESH_TRY_STATUS(validate(message.command));  // last: regular expressions cost time, which not everybody may take
  MESH_TRY_STATUS(check_level(state, message.command));
  MESH_TRY_STATUS(retries_.check(parts_.loop.now(), message.tried_for, parts_.host.core().last().index.value()));
  return kv_limit_.check(state.kv(), message.command);
}

// --- writes

void RpcService::apply(net::RpcRequest request, net::RpcReply reply) {
  Result<model::ApplyRequest> message = read_member_request<model::ApplyRequest>(request);
  if (!message.ok()) return reply.finish(std::move(message).error());
  lower_to_level(parts_.machine.state(), message->command);
  if (auto& removal = message->command.member_revoke) {
    const Status resolved = resolve_member_name(parts_.machine.state(), *removal);
    if (!resolved.ok()) return reply.finish(resolved.error());
  }
  const Status allowed = allow_write(request, *message);
  if (!allowed.ok()) return reply.finish(allowed.error());
  if (const Status ready = prepare_rule(parts_.machine.state(), message->command); !ready.ok()) return reply.finish(ready.error());
  if (auto& put = message->command.acl_put) put->object.rules = model::rules_of(put->object, datacenter_of(parts_.machine.state())).value();
  if (message->command.kind == model::CommandKind::MemberRevoke) {
    return revoke(std::move(message->command), request.deadline, std::move(reply));
  }
  const std::optional<PolicyChange> policy = policy_change_in(request, *message);
  // An agent waits for the index of its write; one that changed nothing brings no delta.
  const bool watched = message->command.kind != model::CommandKind::Kv;
  propose(std::move(message->command),
          [this, watched, policy, reply = std::move(reply)](Result<Bytes> result) mutable {
            if (policy) log_policy_change(*policy, result);
            reply.finish(std::move(result));
            if (watched) watches_.announce(parts_.machine.state().catalog().index());
          });
}

std::optional<PolicyChange> RpcService::policy_change_in(const net::RpcRequest& request, model::ApplyRequest& message) const {
  if (message.command.kv) return std::nullopt;
  const State& state = parts_.machine.state();
  const Result<Caller> caller = caller_of(state, request.peer, message.token);
  if (!caller.ok()) return std::nullopt;  // allow_write has found it good
  return take_policy_change(state, *caller, options_.node_id, wall_now(), message.command);
}

// A leader that is to go hands over first: the call is repeated at the next one.
void RpcService::revoke(model::Command command, MonoTime deadline, net::RpcReply reply) {
  const State& state = parts_.machine.state();
  const model::NodeId node = command.member_revoke->node_id;
  const model::Server* server = state.catalog().server_on(node);
  if (server == nullptr) return end_membership(std::move(command), nullptr, std::move(reply));  // of an agent, or again
  if (const Status last = check_not_last_server(state, node); !last.ok()) return reply.finish(last.error());
  const raft::ServerId id(server->server_id);
  if (const Status possible = duty_.check_removal(id); !possible.ok()) return reply.finish(possible.error());
  if (id == parts_.host.core().self()) {
    return parts_.host.hand_over([reply = std::move(reply)](const Status& status) mutable {
      reply.finish(error(Code::Unavailable, "this server leads and hands over before it leaves{}{}", status.ok() ? "" : ": ",
                         status.ok() ? "" : status.error().message));
    });
  }
  duty_.take_out(id, deadline - kAnswerTime,
                 [this, command = std::move(command), reply = std::move(reply)](Result<MembershipDuty::Leaving> out) mutable {
                   if (!out.ok()) return reply.finish(std::move(out).error());
                   end_membership(std::move(command), std::move(*out), std::move(reply));
                 });
}

// `leaving` lives until the row has gone, or it is certain that it has not.
void RpcService::end_membership(model::Command command, MembershipDuty::Leaving leaving, net::RpcReply reply) {
  propose(std::move(command), [this, leaving = std::move(leaving), reply = std::move(reply)](Result<Bytes> result) mutable {
    reply.finish(std::move(result));
    watches_.announce(parts_.machine.state().catalog().index());
  });
}

void RpcService::on_state_lost() {
  watches_.on_loaded({});
  kv_reads_.on_state_lost();
}

void RpcService::on_role() {
  calls_.on_role();
  health_.on_role();
  reaper_.on_role();
  sessions_.on_role();
  canaries_.on_role();
  flows_.on_role();
  rates_.on_role();
  if (options_.keeps_membership) duty_.on_role();
}

void RpcService::propose(model::Command command, RaftHost::OnResult on_result) {
  command.level = model::level_of(command);  // not as an agent of another release has it
  command.time = std::chrono::floor<CommandTimeStep>(wall_now());
  command.random = net::random_bytes(model::kCommandRandomBytes);  // session and query IDs act as secrets
  parts_.host.propose(model::encode_command(command), std::move(on_result));
}

// --- reads

void RpcService::barrier(net::RpcRequest request, net::RpcReply reply) {
  Result<model::BarrierRequest> message = read_member_request<model::BarrierRequest>(request);
  if (!message.ok()) return reply.finish(std::move(message).error());
  allow_fresh(request, {}, Wish::ReadCatalog,
              [this, mode = message->mode, deadline = request.deadline, reply = std::move(reply)](const Status& allowed) mutable {
                if (!allowed.ok()) return reply.finish(allowed.error());
                calls_.read(mode, deadline, [this, reply = std::move(reply)](Result<raft::Index> index) mutable {
                  if (!index.ok()) return reply.finish(std::move(index).error());
                  model::BarrierResponse response;
                  response.index =
                      watches_.changed_at();  // at most *index: what lies between changed nothing that agents hold
                  reply.finish(encode(response));
                });
              });
}

void RpcService::kv_read(net::RpcRequest request, net::RpcReply reply) {
  Result<model::KvReadRequest> message = read_member_request<model::KvReadRequest>(request);
  if (!message.ok()) return reply.finish(std::move(message).error());
  message->token = std::string(secret_for(request.peer, message->token));
  allow_fresh(request, {}, Wish::ReadCatalog,
              [this, asked = std::move(*message), node_id = request.peer.id, deadline = request.deadline, reply = std::move(reply)](const Status& allowed) mutable {
                if (!allowed.ok()) return reply.finish(allowed.error());
                const model::ReadMode mode = asked.mode;
                calls_.read(mode, deadline,
                            [this, asked = std::move(asked), node_id = std::move(node_id), reply = std::move(reply)](Result<raft::Index> index) mutable {
                              if (!index.ok()) return reply.finish(std::move(index).error());
                              kv_reads_.read(std::move(asked), std::move(reply), node_id);
                            });
              });
}

void RpcService::history(net::RpcRequest request, net::RpcReply reply) {
  Result<model::HistoryRequest> asked = read_member_request<model::HistoryRequest>(request);
  if (!asked.ok()) return reply.finish(std::move(asked).error());
  const MonoTime deadline = request.deadline;
  calls_.read(model::ReadMode::Default, deadline, [this, request = std::move(request), asked = std::move(*asked), reply = std::move(reply)](const Result<raft::Index>& index) mutable {
    const Status allowed = index.ok() ? allow(request, {}, Wish::ReadCatalog) : index.error();
    if (!allowed.ok()) return reply.finish(allowed.error());
    reply.finish(encode(parts_.machine.state().history().page(asked)));
  });
}

void RpcService::status(net::RpcRequest request, net::RpcReply reply) {
  const Result<model::StatusRequest> message = read_member_request<model::StatusRequest>(request);
  if (!message.ok()) return reply.finish(message.error());
  const State& state = parts_.machine.state();
  model::StatusResponse response;
  const model::Member* asking = state.member(request.peer.id);
  response.removed = (asking != nullptr && asking->revoked_at.has_value()) || (told_removed_ && request.peer.kind == net::RpcPeer::Kind::Local);
  if (response.removed) return reply.finish(encode(response));
  const Status allowed = allow(request, {}, Wish::ReadCatalog);
  if (!allowed.ok()) return reply.finish(allowed.error());
  const raft::Core& core = parts_.host.core();
  response.leader = server_address(state, core.leader());
  if (response.leader.empty()) response.leader = parts_.transport.address_of(core.leader());  // not told yet, or no rows yet
  response.peers = voter_addresses(state, core.configuration());
  response.servers = server_statuses(state, core, parts_.loop.now());
  const model::Cluster* cluster = state.catalog().cluster();
  if (cluster != nullptr) response.cluster_id = cluster->id;
  response.autopilot = cluster != nullptr && cluster->autopilot ? *cluster->autopilot : options_.membership.autopilot;
  response.term = core.term().value();
  response.commit_index = core.commit().value();
  response.applied_index = core.applied().value();
  response.state_hash = fmt::format("{:016x}", state.hash());
  response.kv_bytes = state.kv().bytes();
  response.kv_bytes_max = kv_limit_.bytes_max();
  response.time = wall_now();
  reply.finish(encode(response));
}

void RpcService::watch(net::RpcRequest request, std::unique_ptr<net::RpcServerStream> stream) {
  Result<model::WatchRequest> message = read_member_request<model::WatchRequest>(request);
  if (!message.ok()) return stream->end(message.error());
  if (!request.peer.id.empty()) message->node_id = request.peer.id;  // proven, not claimed
  allow_fresh(request, {}, Wish::ReadCatalog,
              [this, asked = std::move(*message), waiting = std::make_unique<WaitingStream>(std::move(stream))](const Status& allowed) mutable {
                waiting->stream->set_observer(nullptr);
                if (waiting->closed) return;
                if (!allowed.ok()) return waiting->stream->end(allowed.error());
                watches_.subscribe(asked, std::move(waiting->stream));
              });
}

void RpcService::save(net::RpcRequest request, std::unique_ptr<net::RpcServerStream> stream) {
  Result<model::SaveRequest> asked = read_member_request<model::SaveRequest>(request);
  if (!asked.ok()) return stream->end(asked.error());
  auto begin = [this, mode = asked->mode, waiting = std::make_unique<WaitingStream>(std::move(stream))](const Status& ready) mutable {
    waiting->stream->set_observer(nullptr);
    if (waiting->closed) return;
    if (!ready.ok()) return waiting->stream->end(ready.error());
    model::SaveOpening opening;
    opening.index = parts_.machine.state().catalog().index();
    opening.known_leader = parts_.host.core().leader() != raft::kNoServer;
    if (mode == model::ReadMode::Stale) opening.last_contact = parts_.host.leader_contact();
    saves_.begin(parts_.machine.state(), opening, std::move(waiting->stream));
  };
  const MonoTime deadline = parts_.loop.now() + kSaveBeginTime;
  allow_fresh(request, asked->token, Wish::SaveState,
              [this, mode = asked->mode, deadline, begin = std::move(begin)](const Status& allowed) mutable {
                if (!allowed.ok()) return begin(allowed);
                calls_.read(mode, deadline, [begin = std::move(begin)](const Result<raft::Index>& index) mutable {
                  begin(index.ok() ? Status() : Status(index.error()));
                });
              });
}

// --- leadership

void RpcService::transfer(net::RpcRequest request, net::RpcReply reply) {
  const Result<model::TransferRequest> asked = read_member_request<model::TransferRequest>(request);
  if (!asked.ok()) return reply.finish(asked.error());
  const Status allowed = allow(request, asked->token, Wish::LeadCluster);
  if (!allowed.ok()) return reply.finish(allowed.error());
  const State& state = parts_.machine.state();
  const Result<raft::ServerId> target = find_server(state, asked->server);
  if (!target.ok()) return reply.finish(target.error());
  if (*target != parts_.host.core().self() && parts_.host.core().configuration().voters.size() == 1)
    return reply.finish(error(Code::Precondition, "this server is the only one that votes: there is nobody to hand over to"));
  model::TransferResponse response;
  const model::Server* self = state.servers().find(model::server_key(parts_.host.core().self().value()));
  if (self != nullptr) response.before = self->name;
  if (*target == parts_.host.core().self()) return reply.finish(encode(response));  // it leads already
  parts_.host.hand_over_to(*target, [response = std::move(response), reply = std::move(reply)](const Status& status) mutable {
    if (status.ok()) reply.finish(encode(response));
    else reply.finish(status.error());
  });
}

// --- for others

void RpcService::forward(net::RpcRequest request, net::RpcReply reply) {
  Result<model::ForwardRequest> message = read_member_request<model::ForwardRequest>(request);
  if (!message.ok()) return reply.finish(std::move(message).error());
  const Status allowed = allow(request, {}, Wish::Forward);
  if (!allowed.ok()) return reply.finish(allowed.error());
  if (message->path == model::kForwardPath) return reply.finish(error(Code::Invalid, "a call is forwarded once"));
  calls_.answer_forwarded(message->path, {caller_in(*message, request.peer.id), std::move(message->body), request.deadline}, std::move(reply));
}

// --- state

void RpcService::on_changes(const model::ChangeSet& changes, const State& state) {
  watches_.on_changes(changes, state.catalog());
  kv_reads_.on_changes(changes);
  sessions_.on_changes(changes);
  canaries_.on_changes(changes);
  kv_limit_.show(state.kv());
  retries_.note(parts_.loop.now(), state.catalog().index());
  drop_removed_members(changes, state);
  const bool moved = std::any_of(changes.rows.begin(), changes.rows.end(),
                                 [](const model::RowChange& row) { return row.table_id == model::kTableServers; });
  if (moved) parts_.transport.set_peers(raft_peers(state));
  health_.on_changes(changes);
}

void RpcService::drop_removed_members(const model::ChangeSet& changes, const State& state) {
  for (const model::RowChange& row : changes.rows) {
    if (row.table_id != model::kTableMembers) continue;
    const model::Member* member = state.member(row.key);
    if (member == nullptr || !member->revoked_at) continue;
    watches_.drop(row.key);
    parts_.transport.drop(row.key);
  }
}

void RpcService::on_loaded(const State& state) {
  watches_.on_loaded(state.catalog());  // all watch streams end and are decided anew
  kv_reads_.on_loaded();
  sessions_.on_loaded();
  canaries_.on_loaded();
  kv_limit_.show(state.kv());
  parts_.transport.set_peers(raft_peers(state));
  state.members().each({}, [this](const Bytes& node_id, const model::Member& member) {
    if (member.revoked_at) parts_.transport.drop(node_id);
  });
}

}  // namespace mesh::server
