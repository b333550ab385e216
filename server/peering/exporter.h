// Exporter: the sending end of one watch stream. It queues at most one change; for a slow reader, later
// changes merge into the next one. No I/O.
#pragma once

#include <deque>

#include "model/peering/peer_messages.h"
#include "server/peering/projection.h"

namespace mesh::server {

inline constexpr std::size_t kPeerUpdateBytes = std::size_t{32} << 10;

class Exporter {
 public:
  explicit Exporter(const model::PeerWatchRequest& request) : request_(request) {}

  // A consistent read that began after this probe arrived has completed. Nothing is sent before the first
  // one, so a server that is behind or has no leader cannot take the importer back in time.
  void confirm(std::uint64_t probe) { confirmed_ = probe; }
  // `projection` must be at least as new as the last confirmed read.
  [[nodiscard]] std::optional<model::PeerUpdate> next(const Projection& projection);

 private:
  void queue_change(const Projection& projection);

  model::PeerWatchRequest request_;
  std::uint64_t confirmed_ = 0;
  std::deque<model::PeerUpdate> queue_;
  // What the importer will have once the queue is sent.
  SiteRows rows_;
  model::PeerSite site_;
  std::uint64_t probe_ = 0;
};

}  // namespace mesh::server
