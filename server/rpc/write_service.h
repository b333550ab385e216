// WriteService: the Apply method. It authorizes and validates a command, proposes it and returns its result.
//
// A server is removed from the Raft configuration before its MemberRevoke is proposed, so every Raft member
// has a row and stays reachable.
#pragma once

#include "server/kv/kv_limit.h"
#include "server/membership/membership_duty.h"
#include "server/rpc/retry_window.h"
#include "server/rpc/watch_hub.h"

namespace mesh::server {

class WriteService final : public Service {
 public:
  WriteService(ServiceParts parts, std::uint64_t kv_bytes_max, WatchHub& watches, MembershipDuty& membership)
      : parts_(std::move(parts)),
        watches_(watches),
        duty_(membership),
        kv_limit_(kv_bytes_max, parts_.metrics) {}

  void serve(RpcService& rpc) override;
  void on_changes(const model::ChangeSet& changes) override;
  void on_loaded() override { kv_limit_.show(parts_.state().kv()); }

 private:
  [[nodiscard]] Status prepare(model::ApplyRequest& message) const;
  void apply(Request<model::ApplyRequest>& request, net::RpcReply reply);
  void revoke(model::Command command, MonoTime deadline, net::RpcReply reply);
  void end_membership(model::Command command, MembershipDuty::Leaving leaving, net::RpcReply reply);

  ServiceParts parts_;
  WatchHub& watches_;
  MembershipDuty& duty_;
  KvLimit kv_limit_;
  RetryWindow retries_;
};

}  // namespace mesh::server
