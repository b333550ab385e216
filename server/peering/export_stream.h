// ExportStream: runs an Exporter on a peer's watch stream. Thread: peering.
#pragma once

#include "base/token_bucket.h"
#include "server/peering/context.h"
#include "server/peering/exporter.h"

namespace mesh::server {

inline constexpr std::size_t kPeerProbesPerSecondMax = 100;

class ExportStream final : private net::RpcServerStreamObserver {
 public:
  ExportStream(PeeringContext& context, net::RpcChannel& raft, const model::PeerWatchRequest& request,
               std::unique_ptr<net::RpcServerStream> stream);

  void step(const Projection& projection);
  [[nodiscard]] bool closed() const { return stream_ == nullptr; }

 private:
  void on_message(ByteView message) override;
  void on_writable() override;
  void on_closed() override { stream_.reset(); }
  void start_read();
  void fail(const Error& why);

  PeeringContext& context_;
  net::RpcChannel& raft_;
  Exporter exporter_;
  std::uint64_t probe_ = 0;  // received and not yet confirmed
  bool writable_ = true;
  TokenBucket reads_{seconds(1)};
  std::unique_ptr<net::RpcCall> read_;
  std::unique_ptr<net::RpcServerStream> stream_;
};

}  // namespace mesh::server
