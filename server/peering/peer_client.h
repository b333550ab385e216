// PeerClient: this server's calls to one trusted peer and, on the leader, the watch stream that feeds the
// Importer. Thread: peering.
#pragma once

#include "base/token_bucket.h"
#include "net/loop/timer.h"
#include "server/peering/call_relay.h"
#include "server/peering/importer.h"
#include "server/peering/peer_connection.h"
#include "server/peering/peer_metrics.h"

namespace mesh::server {

class PeerClient final : private net::RpcStreamObserver {
 public:
  PeerClient(PeeringContext& context, const federation::PeerTrustPtr& trust, PeerMetrics metrics);

  void set_trust(federation::PeerTrustPtr trust) { connection_.set_trust(std::move(trust)); }
  // Null on a follower. The previous importer is not used again.
  void set_importer(Importer* importer);
  void step(const model::Peering& peering);

  void call(std::string_view path, net::RpcRequest request, net::RpcReply reply);
  void barrier(MonoTime deadline, net::RpcReply reply);

 private:
  struct Barrier {
    std::uint64_t probe;
    MonoTime deadline;
    net::RpcReply reply;
  };

  void on_message(ByteView message) override;
  void on_end(Status status) override;
  void open_stream(const Result<net::RpcChannel*>& channel);
  void drop_stream();
  void finish_barriers(const model::Peering& peering);

  PeeringContext& context_;
  std::string alias_;
  PeerMetrics metrics_;
  PeerConnection connection_;
  CallRelay relay_;
  Importer* importer_ = nullptr;
  bool connecting_ = false;
  bool failed_ = false;  // the next stream uses a new connection
  std::unique_ptr<net::RpcStream> stream_;
  std::deque<Barrier> barriers_;
  TokenBucket reading_{milliseconds(200)};
  TokenBucket logging_;
  net::Timer resume_;
};

}  // namespace mesh::server
