// Maintains the ServerNotice that this server's watch heartbeats carry (docs/internals/formats/watch.md).
//
// Thread: the raft loop, except for the function that source() returns.
#pragma once

#include <functional>
#include <map>
#include <memory>

#include "base/monitor.h"
#include "model/policy/rollout.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

class NoticeService final : public Service {
 public:
  explicit NoticeService(ServiceParts parts) : parts_(std::move(parts)) {}

  void serve(RpcService& rpc) override;
  void on_role() override { update_leader(); }
  void on_changes(const model::ChangeSet& changes) override;
  void on_loaded() override { update_leader(); }

  // For WatchHub::Source. It may outlive this object.
  [[nodiscard]] std::function<model::ServerNotice()> source() const;

  // Has every server request rollout reports up to `index` from its agents. A server may miss the request, so
  // repeat it for as long as the reports are needed.
  void request_rollout_reports(std::uint64_t index);

 private:
  struct PeerCall {
    bool pending = false;
    std::unique_ptr<net::RpcCall> call;
  };

  void update_leader();
  void raise_rollout_index(std::uint64_t index);
  Status on_rollout_request(const Request<model::RolloutReport>& request);

  ServiceParts parts_;
  std::shared_ptr<Monitor<model::ServerNotice>> notice_ = std::make_shared<Monitor<model::ServerNotice>>();
  std::map<raft::ServerId, PeerCall> calls_;
  net::Timer address_timer_{parts_.loop, [this] { update_leader(); }};  // while the leader's is unknown
};

}  // namespace mesh::server
