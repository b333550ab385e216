// ClusterService: Status, LeaderStatus and Transfer. It also keeps the Raft transport's peers in sync with
// the state and disconnects removed servers.
#pragma once

#include "server/rpc/service_parts.h"

namespace mesh::server {

class ClusterService final : public Service {
 public:
  ClusterService(ServiceParts parts, const model::Autopilot& autopilot, std::uint64_t kv_bytes_max)
      : parts_(std::move(parts)), autopilot_(autopilot), kv_bytes_max_(kv_bytes_max) {}

  void serve(RpcService& rpc) override;
  void on_changes(const model::ChangeSet& changes) override;
  void on_loaded() override;
  // Another server reports that this one was removed, which the local state never shows.
  void told_removed() { told_removed_ = true; }

 private:
  [[nodiscard]] bool removed(const net::RpcPeer& peer) const;
  [[nodiscard]] Result<model::StatusResponse> status(const Request<model::StatusRequest>& request) const;
  void transfer(const Request<model::TransferRequest>& request, net::RpcReply reply) const;

  ServiceParts parts_;
  model::Autopilot autopilot_;  // applies unless the cluster has stored its own
  std::uint64_t kv_bytes_max_;
  bool told_removed_ = false;
};

}  // namespace mesh::server
