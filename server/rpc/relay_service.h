// Relays diagnostic requests between agents (model/rpc/relay.h). Each agent keeps one stream to its server.
// The first server authenticates the caller, and the target agent authorizes it. No leader is needed.
//
// Thread: the raft loop.
#pragma once

#include <list>

#include "base/fair_quota.h"
#include "model/rpc/relay.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

inline constexpr std::size_t kRelaysPendingMax = 256;
inline constexpr std::size_t kRelayStreamsPerNodeMax = 4;  // processes overlap during a restart

class RelayService final : public Service {
 public:
  explicit RelayService(ServiceParts parts);
  ~RelayService() override;

  void serve(RpcService& rpc) override;

 private:
  struct Listener;
  struct Pending {
    net::RpcReply reply;
    FairQuota::Slot slot;
    std::string node;
    const Listener* listener = nullptr;  // null if other servers have the request
    std::vector<std::unique_ptr<net::RpcCall>> calls{};
    std::size_t failures = 0;
  };

  void listen(Request<NoMessage>& request, PendingStream pending);
  void relay(Request<model::RelayRequest>& request, net::RpcReply reply);
  void deliver(Request<model::RelayRequest>& request, net::RpcReply reply);
  void start(Request<model::RelayRequest>& request, net::RpcReply reply, bool try_peers);
  void send_to_peers(const model::RelayRequest& message, MonoTime deadline);
  void finish(std::uint64_t id, Result<Bytes> result);
  void fail_unreachable(std::uint64_t id);
  void remove(const Listener& listener);
  [[nodiscard]] const std::string& node_id_of(const Caller& caller) const;

  ServiceParts parts_;
  std::map<std::string, std::list<std::unique_ptr<Listener>>> listeners_;  // by node ID, newest last
  std::map<std::uint64_t, Pending> pending_;
  std::uint64_t last_id_ = 0;
  FairQuota quota_{kRelaysPendingMax};
};

}  // namespace mesh::server
