#include "server/peering/call_relay.h"

#include "server/peering/peer_channels.h"

namespace mesh::server {

CallRelay::Id CallRelay::add(std::string_view path, net::RpcRequest request, net::RpcReply reply) {
  const Id id = ++last_;
  const std::size_t bytes = request.body.size();
  if (entries_.size() >= kPeerRequestsPendingMax || bytes_ + bytes > kPeerRequestBytesPendingMax) {
    reply.finish(error(Code::Overloaded, "too many pending requests between these clusters; retry later"));
    return id;
  }
  reply.on_cancelled([this, id] { finish(id, error(Code::Cancelled, "the request was cancelled")); });
  bytes_ += bytes;
  entries_.emplace(id, Entry{path, std::move(request), bytes, std::move(reply), nullptr});
  return id;
}

void CallRelay::send(Id id, net::RpcChannel& channel) {
  const auto found = entries_.find(id);
  if (found == entries_.end()) return;
  Entry& entry = found->second;
  entry.call = channel.call({entry.path}, std::move(entry.request.body), entry.request.deadline,
                            [this, id](Result<Bytes> result) { finish(id, std::move(result)); });
}

void CallRelay::finish(Id id, Result<Bytes> result) {
  const auto node = entries_.extract(id);
  if (node.empty()) return;
  Entry& entry = node.mapped();
  bytes_ -= entry.bytes;
  // Timeout, because the caller does not learn the outcome.
  if (!entry.reply.room())
    result = error(Code::Timeout, "the response was dropped: the caller reads too slowly");
  entry.reply.finish(std::move(result));
}

}  // namespace mesh::server
