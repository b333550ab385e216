// The data plane's part of a graceful replacement: Proxy::retire in the old process, Proxy::adopt in the new.
#include <algorithm>

#include "agent/proxy/proxy.h"
#include "agent/proxy/worker.h"

namespace mesh::proxy {
namespace {

// A client's next request waits until its connection is found idle. Each scan visits all connections.
constexpr Duration kRetireScanInterval = milliseconds(20);
constexpr Duration kRetireScanPerConnection = microseconds(5);

}  // namespace

void Proxy::retire(const net::LoopRef& where, UniqueFunction<void(std::vector<HandedConnection>)> on_movable,
                   UniqueFunction<void()> on_empty) {
  struct Progress {  // used on `where` only
    std::size_t busy_workers;
    UniqueFunction<void(std::vector<HandedConnection>)> on_movable;
    UniqueFunction<void()> on_empty;
  };
  const auto progress =
      std::make_shared<Progress>(Progress{workers_.size(), std::move(on_movable), std::move(on_empty)});
  const auto forward = [progress, where](std::vector<HandedConnection> batch, bool last) {
    (void)where.post([progress, last, moved = std::move(batch)]() mutable {
      if (!moved.empty()) progress->on_movable(std::move(moved));
      if (last && --progress->busy_workers == 0) progress->on_empty();
    });
  };
  for (const auto& worker : workers_) post(worker, [forward](Worker& each) { each.retire(forward); });
}

void Proxy::retire_by(MonoTime deadline) {
  for (const auto& worker : workers_) post(worker, [deadline](Worker& each) { each.hold_all(deadline); });
}

void Proxy::adopt(std::vector<HandedConnection> connections) {
  std::vector<std::vector<HandedConnection>> shares(workers_.size());
  for (HandedConnection& connection : connections)
    shares[adopted_++ % shares.size()].push_back(std::move(connection));
  for (std::size_t n = 0; n < shares.size(); ++n)
    post(workers_[n], [share = std::move(shares[n])](Worker& worker) mutable {
      for (HandedConnection& connection : share) worker.take_over(std::move(connection));
    });
}

void Worker::retire(OnMovable on_movable) {
  stop_listening();
  on_movable_ = std::move(on_movable);
  hold_all(kNever);
  move_settled();
}

void Worker::move_settled() {
  const bool expired = loop_.now() >= hand_over_by_;
  std::vector<HandedConnection> batch;
  for (Connection* connection : open_connections()) {
    if (!expired && !connection->settled()) continue;
    if (auto handed = connection->hand_over()) batch.push_back(std::move(*handed));
    // This does not affect sockets that were just handed over.
    connection->cut({model::ReasonCode::Draining, "the agent was replaced", {}});
  }
  const bool last = connections_.empty() && (expired || http().close_idle());
  if (last || !batch.empty()) on_movable_(std::move(batch), last);
  if (!last)
    retire_timer_.start_after(kRetireScanInterval +
                              kRetireScanPerConnection * static_cast<int>(connections_.size()));
}

// The policy may have changed since the other process last checked the connection.
void Worker::recheck_adopted(Connection& connection) const {
  const Identities& identities = *snapshot_->identities;
  const Bytes* root = connection.peer_root();
  std::vector<Bytes> revoked;
  if (root != nullptr && !root->empty() && identities.trust != nullptr &&
      !has_root(*identities.trust, *root) &&
      std::count(identities.ended_roots.begin(), identities.ended_roots.end(), *root) == 0)
    revoked.push_back(*root);
  connection.recheck_peer(revoked);
  connection.recheck();
}

}  // namespace mesh::proxy
