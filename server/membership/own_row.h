// OwnRow: a server whose RPC address is another one than its row says (the configuration was changed) tells it to the
// cluster, as a command that only itself may give.
//
// Thread: the raft loop. It looks every kLookEvery. Ownership: the RpcServer outlives it.
#pragma once

#include <memory>
#include <string>

#include "base/rng.h"
#include "net/loop/callback_scope.h"
#include "net/loop/timer.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

class OwnRow final : public Service {
 public:
  static constexpr Duration kLookEvery = seconds(1);
  static constexpr Duration kTellTimeout = seconds(5);

  // address: ADDRESS:PORT, as others reach this server. seed: of request ids.
  OwnRow(ServiceParts parts, net::RpcServer& rpc, std::string address, std::uint64_t seed);

 private:
  class Sink;

  void look();
  void tell(std::uint64_t server_id);

  ServiceParts parts_;
  net::RpcServer& rpc_;  // its Apply reaches the leader
  std::string address_;
  Rng rng_;
  bool under_way_ = false;
  net::CallbackScope callbacks_;
  net::Timer timer_;
};

}  // namespace mesh::server
