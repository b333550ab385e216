// Sends agents' requests to siblings, and passes siblings' requests to this server's RPC methods.
#pragma once

#include "base/byte_quota.h"
#include "base/token_bucket.h"
#include "model/peering/forwarding.h"
#include "server/peering/peer_channels.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

class ForwardService final : public Service {
 public:
  ForwardService(ServiceParts parts, PeerChannels& peers, net::RpcServer& methods)
      : parts_(std::move(parts)), peers_(peers), methods_(methods) {}

  void serve(RpcService& rpc) override;
  void on_changes(const model::ChangeSet& changes) override;
  void on_loaded() override { on_peerings(); }
  void on_state_lost() override { outbound_.clear(); }

 private:
  struct Outbound {
    net::RpcPeer caller;
    model::SiblingRequest request;
    std::optional<Bytes> sent;  // for reads only
    net::RpcReply reply;
    FairQuota::Slot slot, bytes;
    std::unique_ptr<net::RpcCall> call = nullptr;
  };
  struct Limits {
    TokenBucket inbound{seconds(1)};
    // Outbound, shared among our nodes. The remainder of the channel is reserved for barriers.
    FairQuota requests{kPeerRequestsPendingMax * 3 / 4};
    ByteQuota bytes{kPeerRequestBytesPendingMax * 3 / 4};
  };

  void send(Request<model::SiblingRequest>& request, net::RpcReply reply);
  void finish(std::uint64_t id, Result<Bytes> result);
  void receive(const model::Peering& peering, const net::RpcRequest& request, net::RpcReply reply);
  void on_peerings();

  ServiceParts parts_;
  PeerChannels& peers_;
  net::RpcServer& methods_;
  std::map<std::string, Limits> limits_;  // by alias
  std::map<std::uint64_t, Outbound> outbound_;
  std::uint64_t last_id_ = 0;
};

}  // namespace mesh::server
