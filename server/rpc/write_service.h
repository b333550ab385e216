// WriteService: the Apply method. It authorizes and validates a command, proposes it and returns its result.
//
// A server is removed from the Raft configuration before its MemberRevoke is proposed, so every Raft member
// has a row and stays reachable.
#pragma once

#include <deque>

#include "base/text/regex_scope.h"
#include "net/loop/work_queue.h"
#include "server/kv/kv_limit.h"
#include "server/membership/membership_duty.h"
#include "server/rpc/retry_window.h"
#include "server/rpc/watch_hub.h"
#include "server/rpc/write_budgets.h"

namespace mesh::server {

inline constexpr std::size_t kWaitingWritesMax = 1024;  // for compilation, and for a reserve check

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
  struct Write {
    net::RpcPeer peer;
    MonoTime deadline;
    model::ApplyRequest message;
    std::string warning;
    net::RpcReply reply;
    RegexPrograms regexes{};  // stay compiled until the write is applied
    FairQuota::Slot slot{};   // set if it must leave a reserve
    std::size_t regex_growth = 0;
  };

  void check_regexes(Write write, const Caller& caller);
  void admit(Write write, const Caller& caller);
  void commit_next_limited();
  void commit(Write write, const Caller& caller);
  [[nodiscard]] Status prepare(model::ApplyRequest& message) const;
  void apply(Request<model::ApplyRequest>& request, net::RpcReply reply);
  void revoke(model::Command command, MonoTime deadline, net::RpcReply reply);
  void end_membership(model::Command command, MembershipDuty::Leaving leaving, net::RpcReply reply);

  ServiceParts parts_;
  WatchHub& watches_;
  MembershipDuty& duty_;
  KvLimit kv_limit_;
  RetryWindow retries_;
  RegexHeadroom regex_headroom_;
  // Writes that must leave a reserve go one at a time, because each check must see the previous write.
  std::deque<Write> limited_;
  FairQuota limited_slots_{kWaitingWritesMax};
  bool limited_in_flight_ = false;
  net::Timer limited_timer_{parts_.loop, [this] { commit_next_limited(); }};
  net::WorkQueue compiler_{parts_.loop.ref(),
                           net::WorkerPool::cpu(),
                           {.what = "writes with regular expressions", .capacity = kWaitingWritesMax}};
};

}  // namespace mesh::server
