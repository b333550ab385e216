#include "server/rpc/api_read_service.h"

namespace mesh::server {

// Observes the local agent's stream; `acknowledgments` observes the remote agent's.
struct ApiReadService::Pipe final : net::RpcStreamObserver {
  struct Acknowledgments final : net::RpcServerStreamObserver {
    explicit Acknowledgments(Pipe& owner) : pipe(owner) {}

    void on_message(ByteView /*message*/) override {
      if (pipe.unacknowledged == 0) return pipe.on_end(error(Code::Invalid, "unexpected acknowledgment"));
      --pipe.unacknowledged;
      pipe.local->send(net::share({}));
    }
    void on_writable() override {}
    void on_closed() override { pipe.service.pipes_.erase(pipe.position); }

    Pipe& pipe;
  };

  explicit Pipe(ApiReadService& owner) : service(owner) {}

  void on_message(ByteView message) override {
    if (service.source_.status().state_lost)
      return on_end(error(Code::Unavailable, "the server is reloading its state"));
    // The node may have been removed while its query was blocked.
    const auto caller = authorized(service.source_.state(), peer, {}, Wish::ReadCatalog);
    if (!caller.ok()) return on_end(caller.error());
    ++unacknowledged;
    if (!remote->send(net::share(Bytes(message))))
      on_end(error(Code::Overloaded, "the agent is not reading the response"));
  }

  void on_end(Status status) override {
    remote->end(std::move(status));
    service.pipes_.erase(position);
  }

  ApiReadService& service;
  std::list<Pipe>::iterator position;
  net::RpcPeer peer;
  FairQuota::Slot slot, bytes;
  std::size_t unacknowledged = 0;
  Acknowledgments acknowledgments{*this};
  std::unique_ptr<net::RpcServerStream> remote;
  std::unique_ptr<net::RpcStream> local;
};

ApiReadService::ApiReadService(const StateSource& source, std::string node_id,
                               std::unique_ptr<net::RpcChannel> local_agent)
    : source_(source), node_id_(std::move(node_id)), local_agent_(std::move(local_agent)) {}

ApiReadService::~ApiReadService() = default;

// Members may replicate all of this data, so the viewer in a request only narrows the response.
void ApiReadService::serve(RpcService& rpc) {
  const DecodeLimits limits{model::kApiReadRequestBytesMax, 2 * model::kApiReadRequestBytesMax};
  rpc.add<model::ApiReadRequest>(
      {model::kApiReadPath, {Wish::ReadCatalog, Freshness::Recheck}, retry_safe, rpc.any_server(), limits},
      this, &ApiReadService::start);
  rpc.add<model::FireEventRequest>({model::kFireEventPath,
                                    {Wish::ServeSibling, Freshness::Recheck},
                                    retry_unsafe,
                                    rpc.any_server(),
                                    limits},
                                   this, &ApiReadService::fire_event);
}

void ApiReadService::fire_event(Request<model::FireEventRequest>& request, net::RpcReply reply) {
  const Status permitted =
      request.caller.rights.require(to_write(model::AclResource::Event, request.message.name));
  if (!permitted.ok()) return reply.finish(permitted.error());
  net::RpcRequest local{{}, encode(request.message), request.deadline};
  events_.send(events_.add(model::kFireEventPath, std::move(local), std::move(reply)), *local_agent_);
}

void ApiReadService::on_changes(const model::ChangeSet& changes) {
  if (std::ranges::any_of(changes.rows, model::is_catalog_table, &model::RowChange::table_id))
    changed_at_ = changes.index;
}

void ApiReadService::start(Request<model::ApiReadRequest>& request, PendingStream pending) {
  const model::Member* member = request.caller.member;
  const std::string& node = request.message.origin = member == nullptr ? node_id_ : member->name;
  const bool has_room = quota_.held_by(node) < model::kApiReadsPerNodeMax && request_bytes_.has_room(node);
  FairQuota::Slot slot = has_room ? quota_.acquire(node) : nullptr;
  if (slot == nullptr)
    return pending.finish(
        error(Code::Overloaded, "too many forwarded reads from node {}; retry later", node));
  auto stream = pending.take();
  if (stream == nullptr) return;
  // The local agent would learn of later entries, such as KV writes, only with its next heartbeat.
  std::uint64_t& index = request.message.index;
  if (index <= source_.status().applied) index = std::min(index, changed_at_);
  Bytes encoded = encode(request.message);
  Pipe& pipe = pipes_.emplace_front(*this);
  pipe.position = pipes_.begin();
  pipe.peer = request.peer;
  pipe.slot = std::move(slot);
  pipe.bytes = request_bytes_.charge(node, encoded.size());
  pipe.local = local_agent_->open({model::kApiReadPath}, std::move(encoded), pipe);
  pipe.remote = std::move(stream);
  pipe.remote->set_observer(&pipe.acknowledgments);
}

}  // namespace mesh::server
