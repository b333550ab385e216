#include "server/forwarding/forward_service.h"

#include "server/forwarding/requests.h"

namespace mesh::server {
namespace {

class SiblingReplySink final : public net::RpcReplySink {
 public:
  explicit SiblingReplySink(net::RpcReply reply) : reply_(std::move(reply)) {}
  void finish(Result<Bytes> result) override { reply_.finish(std::move(result)); }
  void set_on_cancelled(UniqueFunction<void()> fn) override { reply_.on_cancelled(std::move(fn)); }
  [[nodiscard]] bool room() const override { return reply_.room(); }

 private:
  net::RpcReply reply_;
};

}  // namespace

void ForwardService::serve(RpcService& rpc) {
  // Current, because a server that has lost its leader may still know a revoked token.
  rpc.add<model::SiblingRequest>({model::kSiblingPath,
                                  {Wish::ReadCatalog, Freshness::Current},
                                  retry_unsafe,
                                  rpc.any_server(),
                                  model::kSiblingDecodeLimits},
                                 this, &ForwardService::send);
  peers_.handle({model::kPeerForwardPath}, std::bind_front(&ForwardService::receive, this));
}

void ForwardService::send(Request<model::SiblingRequest>& request, net::RpcReply reply) {
  auto encoded = outbound_request(parts_.state(), request.peer, request.message);
  if (!encoded.ok()) return reply.finish(encoded.error());
  const std::string alias = parts_.state().catalog().peering(request.message.peer)->name;
  const std::string& node = request.peer.id;
  Limits& limits = limits_[alias];
  FairQuota::Slot slot = limits.bytes.has_room(node) ? limits.requests.acquire(node) : nullptr;
  if (slot == nullptr)
    return reply.finish(error(Code::Overloaded, "too many pending requests to {}; retry later", alias));
  FairQuota::Slot bytes = limits.bytes.charge(node, std::max(encoded->size(), request.message.body.size()));
  std::optional<Bytes> sent;
  if (request.message.path == model::kKvReadPath || request.message.path == model::kPolicyReadPath)
    sent = *encoded;
  const std::uint64_t id = ++last_id_;
  reply.on_cancelled([this, id] { outbound_.erase(id); });
  const MonoTime deadline = std::min(request.deadline, parts_.loop.now() + model::kSiblingRequestTimeMax);
  auto call = peers_.call(alias, {model::kPeerForwardPath}, std::move(*encoded), deadline,
                          [this, id](Result<Bytes> result) { finish(id, std::move(result)); });
  outbound_.emplace(id, Outbound{request.peer, std::move(request.message), std::move(sent), std::move(reply),
                                 std::move(slot), std::move(bytes), std::move(call)});
}

void ForwardService::finish(std::uint64_t id, Result<Bytes> result) {
  const auto node = outbound_.extract(id);
  if (node.empty()) return;
  Outbound& done = node.mapped();
  if (!result.ok()) return done.reply.finish(sibling_error(done.request.peer, result.error()));
  if (done.sent) {
    // A blocking query must not outlast its permissions. The agent retries with the new ones.
    const auto current = outbound_request(parts_.state(), done.caller, done.request);
    if (!current.ok()) return done.reply.finish(current.error());
    if (*current != *done.sent) result = error(Code::Unavailable, "the token's permissions have changed");
  }
  done.reply.finish(std::move(result));
}

void ForwardService::receive(const model::Peering& peering, const net::RpcRequest& request,
                             net::RpcReply reply) {
  const MonoTime start = parts_.loop.now();
  const std::string alias = peering.name;
  if (start < limits_[alias].inbound.ready_at())
    return reply.finish(error(Code::Overloaded, "this peer has exceeded its request rate; retry later"));
  auto inbound = inbound_request(parts_.state().catalog(), peering, request.body);
  if (inbound.ok()) {
    const MonoTime deadline = std::min(request.deadline, start + model::kSiblingRequestTimeMax);
    methods_.dispatch(inbound->path,
                      {{net::RpcPeer::Kind::Sibling, peering.id}, std::move(inbound->body), deadline},
                      std::make_unique<SiblingReplySink>(std::move(reply)));
  } else {
    reply.finish(inbound.error());
  }
  // Requests that are expensive to check, including rejected ones, get at most a fifth of the Raft loop.
  const Duration time = 5 * (parts_.loop.now() - start);
  limits_[alias].inbound.charge(start, inbound.ok() ? std::max(time, inbound->cost) : time);
}

void ForwardService::on_changes(const model::ChangeSet& changes) {
  const auto is_peering = [](const model::RowChange& row) { return row.table_id == model::kTablePeerings; };
  if (!limits_.empty() && std::ranges::any_of(changes.rows, is_peering)) on_peerings();
}

// Ends the blocking queries to peers that have failed or are no longer siblings.
void ForwardService::on_peerings() {
  const model::Catalog& catalog = parts_.state().catalog();
  std::erase_if(limits_, [&](const auto& entry) { return catalog.peering(entry.first) == nullptr; });
  for (auto next = outbound_.begin(); next != outbound_.end();) {
    const auto& [id, pending] = *next++;
    const model::Peering* peering = catalog.peering(pending.request.peer);
    if (const Status usable = model::check_sibling(peering, pending.request.peer); !usable.ok())
      finish(id, usable.error());
    else if (peering->status.state == model::PeeringState::Failing)
      finish(id, error(Code::Unavailable, "the peering is failing"));
  }
}

}  // namespace mesh::server
