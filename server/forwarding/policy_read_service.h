// Serves a sibling's reads of policy, which agents of this cluster answer from their replica instead.
#pragma once

#include "base/fair_quota.h"
#include "model/peering/forwarding.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

inline constexpr std::size_t kPolicyReadsMax = 1024;  // one peer may hold half

class PolicyReadService final : public Service {
 public:
  explicit PolicyReadService(ServiceParts parts);

  void serve(RpcService& rpc) override;
  void on_changes(const model::ChangeSet& /*changes*/) override { schedule(); }
  void on_loaded() override { schedule(); }
  void on_state_lost() override { reads_.clear(); }

 private:
  struct Read {
    net::RpcPeer peer;
    model::PolicyReadRequest request;
    net::RpcReply reply;
    FairQuota::Slot slot;
    MonoTime due = kNever;  // set when the state is as fresh as the read requires
  };

  void start(Request<model::PolicyReadRequest>& request, net::RpcReply reply);
  void schedule();
  void respond_to_next();
  [[nodiscard]] Result<Bytes> response_to(const Read& read) const;

  ServiceParts parts_;
  FairQuota quota_{kPolicyReadsMax};
  std::map<std::uint64_t, std::shared_ptr<Read>> reads_;  // in order of arrival
  std::uint64_t last_id_ = 0;
  MonoTime pause_until_{};
  net::Timer timer_;
};

}  // namespace mesh::server
