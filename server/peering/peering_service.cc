#include "server/peering/peering_service.h"

#include "model/peering/peer_messages.h"
#include "server/peering/peer_metrics.h"
#include "server/peering/peering_thread.h"
#include "server/peering/site.h"

namespace mesh::server {
namespace {

constexpr Duration kThreadStartRetry = seconds(1);

// Delivers an error in the next loop iteration, as any other call would.
class FailedThreadCall final : public net::RpcCall {
 public:
  FailedThreadCall(net::Loop& loop, Error failure, net::RpcChannel::OnReply on_reply)
      : timer_(loop,
               [why = std::move(failure), reply = std::move(on_reply)]() mutable { reply(std::move(why)); }) {
    timer_.start_after(Duration::zero());
  }

 private:
  net::Timer timer_;
};

}  // namespace

PeeringService::PeeringService(ServiceParts parts)
    : parts_(std::move(parts)), listener_(parts_.loop, methods_), review_(parts_.loop, [this] { review(); }) {
  const PeerMetrics declared(parts_.metrics, "");
}

PeeringService::~PeeringService() = default;

void PeeringService::serve(RpcService& rpc) {
  methods_.handle({kPeeringReadPath}, std::bind_front(&PeeringService::read, this));
  methods_.handle({kPeeringProposePath}, std::bind_front(&PeeringService::propose, this));
  // These two reach the leader with the peering's ID as the caller's ID, which forwarding drops for the kind
  // Joining. The RPC port does not serve them, so only this cluster's servers can make such a call.
  const auto at_leader = [&](std::string_view path, Destination::Handler local) {
    methods_.handle({path}, [routed = rpc.leader().route(path, std::move(local), retry_safe)](
                                net::RpcRequest request, net::RpcReply reply) {
      request.peer.kind = net::RpcPeer::Kind::Agent;
      routed(std::move(request), std::move(reply));
    });
  };
  at_leader(model::kPeerEstablishPath, std::bind_front(&PeeringService::establish, this));
  at_leader(model::kPeerGoodbyePath, std::bind_front(&PeeringService::goodbye, this));
  peer_methods_.push_back(model::kPeerGoodbyePath);
}

void PeeringService::handle(net::RpcMethod method, Handler handler) {
  CHECK(thread_ == nullptr, "{} was registered after the peering thread started", method.path);
  peer_methods_.push_back(method.path);
  methods_.handle(method, [this, run = std::move(handler)](net::RpcRequest request, net::RpcReply reply) {
    const model::Peering* peering = peering_with_id(catalog(), std::exchange(request.peer.id, {}));
    if (peering == nullptr || !peering->is_trusted())
      return reply.finish(error(Code::Denied, "the peering has ended"));
    run(*peering, std::move(request), std::move(reply));
  });
}

std::unique_ptr<net::RpcCall> PeeringService::call(std::string_view alias, net::RpcMethod method,
                                                   Bytes request, MonoTime deadline,
                                                   net::RpcChannel::OnReply on_reply) {
  model::ForwardRequest envelope;
  envelope.caller_id = alias;
  envelope.path = method.path;
  envelope.body = std::move(request);
  return call_thread({kPeeringCallPath}, encode(envelope), deadline, parts_.loop.now(), std::move(on_reply));
}

// --- the thread

void PeeringService::set_identity(std::shared_ptr<const net::TlsIdentity> identity,
                                  std::shared_ptr<const net::TrustBundle> trust) {
  identity_ = std::move(identity);
  trust_ = std::move(trust);
  publish();
}

void PeeringService::accept(federation::InboundControl connection) {
  if (thread_ != nullptr) thread_->accept(std::move(connection));
}

std::unique_ptr<net::RpcCall> PeeringService::call_thread(net::RpcMethod method, Bytes request,
                                                          MonoTime deadline, MonoTime until,
                                                          net::RpcChannel::OnReply on_reply) {
  needed_until_ = std::max({needed_until_, until, parts_.loop.now() + seconds(1)});
  if (const Status started = start_thread(); !started.ok())
    return std::make_unique<FailedThreadCall>(parts_.loop, started.error(), std::move(on_reply));
  if (catalog().peering_rows().size() == 0) review_.start_at(needed_until_);
  return thread_->channel().call(method, std::move(request), deadline, std::move(on_reply));
}

void PeeringService::on_changes(const model::ChangeSet& changes) {
  if (thread_ == nullptr || catalog().peering_rows().size() == 0) return schedule_review();
  if (std::ranges::any_of(changes.rows, model::is_catalog_table, &model::RowChange::table_id)) publish();
}

std::uint64_t PeeringService::leader_term() const {
  return parts_.host.serves() ? parts_.host.core().term().value() : 0;
}

void PeeringService::schedule_review() {
  publish();
  if (thread_ != nullptr || catalog().peering_rows().size() != 0) review_.start_after(Duration::zero());
}

void PeeringService::review() {
  if (catalog().peering_rows().size() == 0) {
    if (parts_.loop.now() < needed_until_) return review_.start_at(needed_until_);
    return thread_.reset();
  }
  if (const Status started = start_thread(); !started.ok()) {
    LOG_ERROR("cannot start peering; retrying", {"error", started.error()});
    return review_.start_after(kThreadStartRetry);
  }
  publish();
  // No event reports that a new leader has applied its log.
  if (parts_.host.is_leader() && !parts_.host.serves()) review_.start_after(LeaderCalls::kLookAgain);
}

Status PeeringService::start_thread() {
  if (thread_ != nullptr) return {};
  MESH_TRY(thread, PeeringThread::start(parts_.loop, listener_, peer_methods_, parts_.metrics));
  thread_ = std::move(thread);
  publish();
  return {};
}

void PeeringService::publish() {
  if (thread_ != nullptr) thread_->publish({catalog(), leader_term(), identity_, trust_});
}

// --- requests from the thread

void PeeringService::read(const net::RpcRequest& request, net::RpcReply reply) {
  parts_.calls.read(model::ReadMode::Consistent, request.deadline,
                    [done = std::move(reply)](const Result<raft::Index>& index) mutable {
                      if (!index.ok()) return done.finish(index.error());
                      done.finish(Bytes());
                    });
}

void PeeringService::propose(const net::RpcRequest& request, net::RpcReply reply) {
  if (request.peer.id != std::to_string(leader_term()))
    return reply.finish(error(Code::Unavailable, "the leader has changed"));
  auto command = decode<model::Command>(request.body);
  if (!command.ok()) return reply.finish(command.error());
  commit(std::move(*command), std::move(reply));
}

void PeeringService::establish(const net::RpcRequest& request, net::RpcReply reply) {
  const model::Peering* peering = peering_with_id(catalog(), request.peer.id);
  if (peering == nullptr) return reply.finish(error(Code::Denied, "the token's peering was deleted"));
  auto body = establish_command(catalog(), *peering, request.body);
  if (!body.ok()) return reply.finish(body.error());
  // A spent or expired token must not cause a write.
  const auto use = model::check_peering_token(*peering, *body, wall_now());
  if (!use.ok()) return reply.finish(use.error());
  Bytes site = encode(local_site(catalog(), peering->settings));
  if (*use == model::PeeringTokenUse::Repeated) return reply.finish(std::move(site));
  model::Command command = model::make_command(std::move(*body));
  command.by = "peer " + peering->name;
  commit(std::move(command), std::move(reply), std::move(site));
}

void PeeringService::goodbye(const net::RpcRequest& request, net::RpcReply reply) {
  const model::Peering* peering = peering_with_id(catalog(), request.peer.id);
  if (peering == nullptr || !peering->is_trusted()) return reply.finish(Bytes());
  model::PeeringStatus status;
  status.state = model::PeeringState::Terminated;
  status.stale_since = std::chrono::floor<milliseconds>(wall_now());
  status.error = "the peer deleted the peering";
  model::Command command =
      model::make_command(model::PeeringUpdateCommand{peering->name, peering->id, std::nullopt, status});
  command.by = "peer " + peering->name;
  commit(std::move(command), std::move(reply));
}

// Raft's errors become Unavailable, so that a full log is not mistaken for an exceeded quota.
void PeeringService::commit(model::Command command, net::RpcReply reply, Bytes response) {
  parts_.propose(std::move(command),
                 [done = std::move(reply), body = std::move(response)](const Result<Bytes>& result) mutable {
                   if (!result.ok()) return done.finish(Error(Code::Unavailable, result.error().message));
                   if (const Status status = status_of(result); !status.ok())
                     return done.finish(status.error());
                   done.finish(std::move(body));
                 });
}

}  // namespace mesh::server
