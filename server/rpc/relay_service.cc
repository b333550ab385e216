#include "server/rpc/relay_service.h"

namespace mesh::server {

struct RelayService::Listener final : net::RpcServerStreamObserver {
  Listener(RelayService& owner, std::string node, std::unique_ptr<net::RpcServerStream> opened)
      : service(owner), node_id(std::move(node)), stream(std::move(opened)) {}

  // An agent can complete only the requests that were sent to it.
  void on_message(ByteView message) override {
    const auto response = decode<model::RelayResponse>(message, {.size_max = 2 * model::kRelayBodyBytesMax});
    if (!response.ok()) return;
    const auto found = service.pending_.find(response->id);
    if (found != service.pending_.end() && found->second.listener == this)
      service.finish(response->id, Bytes(message));
  }
  void on_writable() override { writable = true; }
  void on_closed() override { service.remove(*this); }

  RelayService& service;
  std::string node_id;
  bool writable = true;
  std::unique_ptr<net::RpcServerStream> stream;
};

RelayService::RelayService(ServiceParts parts) : parts_(std::move(parts)) {}

RelayService::~RelayService() = default;

void RelayService::serve(RpcService& rpc) {
  const DecodeLimits limits{.size_max = model::kRelayRequestBytesMax};
  rpc.add<NoMessage>(
      {model::kRelayListenPath, {Wish::ReadCatalog, Freshness::Recheck}, retry_safe, rpc.any_server()}, this,
      &RelayService::listen);
  rpc.add<model::RelayRequest>(
      {model::kRelayPath, {Wish::ReadCatalog, Freshness::Recheck}, retry_unsafe, rpc.any_server(), limits},
      this, &RelayService::relay);
  rpc.add<model::RelayRequest>(
      {model::kRelayDeliverPath, Wish::Forward, retry_unsafe, rpc.any_server(), limits}, this,
      &RelayService::deliver);
}

const std::string& RelayService::node_id_of(const Caller& caller) const {
  return caller.node_id.empty() ? parts_.node_id : caller.node_id;
}

void RelayService::listen(Request<NoMessage>& request, PendingStream pending) {
  auto stream = pending.take();
  if (stream == nullptr) return;
  const std::string& node_id = node_id_of(request.caller);
  auto& streams = listeners_[node_id];
  Listener& added = *streams.emplace_back(std::make_unique<Listener>(*this, node_id, std::move(stream)));
  if (streams.size() > kRelayStreamsPerNodeMax) remove(*streams.front());
  added.stream->set_observer(&added);
}

void RelayService::remove(const Listener& listener) {
  std::vector<std::uint64_t> lost;
  for (const auto& [id, pending] : pending_)
    if (pending.listener == &listener) lost.push_back(id);
  for (const std::uint64_t id : lost) fail_unreachable(id);
  const auto node = listeners_.find(listener.node_id);
  node->second.remove_if([&listener](const auto& each) { return each.get() == &listener; });
  if (node->second.empty()) listeners_.erase(node);
}

void RelayService::relay(Request<model::RelayRequest>& request, net::RpcReply reply) {
  model::RelayRequest& message = request.message;
  const std::string_view secret = secret_for(request.peer, message.token);
  const auto token = find_token(parts_.state(), secret);
  message.viewer =
      token ? model::Viewer{token->accessor_id, token->management} : model::Viewer{{}, secret.empty()};
  message.token.clear();
  const model::Member* origin = parts_.state().member(node_id_of(request.caller));
  message.origin = origin == nullptr ? node_id_of(request.caller) : origin->name;
  start(request, std::move(reply), true);
}

void RelayService::deliver(Request<model::RelayRequest>& request, net::RpcReply reply) {
  start(request, std::move(reply), false);
}

void RelayService::start(Request<model::RelayRequest>& request, net::RpcReply reply, bool try_peers) {
  model::RelayRequest& message = request.message;
  const model::Node* node = parts_.state().catalog().node_by_name(message.node);
  const model::Member* member = node == nullptr ? nullptr : parts_.state().member(node->id);
  if (member == nullptr || member->revoked_at)
    return reply.finish(
        error(Code::NotFound, "no agent is named \"{}\"; see 'meshctl members'", message.node));
  FairQuota::Slot slot = quota_.acquire(message.origin);
  if (slot == nullptr)
    return reply.finish(error(Code::Overloaded, "too many requests to other nodes; retry later"));
  const std::uint64_t id = message.id = ++last_id_;
  Pending& pending =
      pending_.emplace(id, Pending{std::move(reply), std::move(slot), node->name}).first->second;
  pending.reply.on_cancelled([this, id] { pending_.erase(id); });
  const auto local = listeners_.find(node->id.text());
  if (local == listeners_.end() || !local->second.back()->writable)
    return try_peers ? send_to_peers(message, request.deadline) : fail_unreachable(id);
  Listener& listener = *local->second.back();
  pending.listener = &listener;
  listener.writable = listener.stream->send(std::make_shared<const Bytes>(encode(message)));
}

// Only the server that holds the target's stream succeeds.
void RelayService::send_to_peers(const model::RelayRequest& message, MonoTime deadline) {
  const auto on_reply = [this, id = message.id](Result<Bytes> result) {
    if (result.ok()) return finish(id, std::move(result));
    Pending& pending = pending_.at(id);
    if (++pending.failures == pending.calls.size()) fail_unreachable(id);
  };
  deadline = std::min(deadline, parts_.loop.now() + model::kRelayTimeout);
  auto& calls = pending_.at(message.id).calls;
  for (const model::Server* peer : parts_.state().catalog().servers()) {
    if (peer->node_id.text() == parts_.node_id) continue;
    if (net::RpcChannel* channel = parts_.transport.channel_to(raft::ServerId(peer->server_id)))
      calls.push_back(channel->call({model::kRelayDeliverPath}, encode(message), deadline, on_reply));
  }
  if (calls.empty()) fail_unreachable(message.id);
}

void RelayService::fail_unreachable(std::uint64_t id) {
  finish(id, error(Code::Unavailable,
                   "cannot reach node {}: its agent is down or has lost its server, or one of them needs an "
                   "upgrade; run the command on that host",
                   pending_.at(id).node));
}

void RelayService::finish(std::uint64_t id, Result<Bytes> result) {
  pending_.extract(id).mapped().reply.finish(std::move(result));
}

}  // namespace mesh::server
