// RolloutService: which member has which policy (model/policy/rollout.h), at the leader. In memory alone: agents tell each new one.
// In a large cluster, agents report changes of the ACL table only on request. A read makes that request, and waits for the reports.
// A report also carries the agent's level, which is replicated (server/state/agent_levels.h).
//
// Thread: the raft loop. Everything that it is given outlives it. Limit: one row for each member.
#pragma once

#include <deque>
#include <map>
#include <string>

#include "model/policy/rollout.h"
#include "server/rpc/notice_service.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

inline constexpr Duration kRolloutReportWait = seconds(2);  // of a read, after its request
inline constexpr std::size_t kHeldRolloutReadsMax = 16;

class RolloutService final : public Service {
 public:
  RolloutService(ServiceParts parts, NoticeService& notices) : parts_(std::move(parts)), notices_(notices) {}

  void serve(RpcService& rpc) override;
  void on_role() override;
  void on_changes(const model::ChangeSet& changes) override;
  void on_loaded() override { policy_index_ = parts_.state().catalog().index(); }
  void on_state_lost() override { held_.clear(); }
  // The index of the policy that the member last reported; 0 if it has not reported.
  [[nodiscard]] std::uint64_t policy_index_of(std::string_view node_id) const {
    const auto told = told_.find(node_id);
    return told == told_.end() ? 0 : told->second.report.index;
  }

 private:
  struct Told {
    model::RolloutReport report;
    MonoTime at;
    bool on_request = false;  // a receipt has said so
  };
  struct Comparison {
    model::Rollout rollout;
    bool needs_request = false;  // a live member may be withholding its report
  };
  struct HeldRead {
    model::RolloutReport query;
    MonoTime until;
    net::RpcReply reply;
  };

  void take(const Request<model::RolloutReport>& request, net::RpcReply reply);
  void record_level(const std::string& node_id, std::uint32_t level, Bytes receipt, net::RpcReply reply);
  void read(const Request<model::RolloutReport>& request, net::RpcReply reply);
  void request_reports(std::uint64_t index);
  void release_read();
  // Hosts that have reached the request's level are not outdated. Older leaders ignore that level.
  [[nodiscard]] Comparison compare(const model::RolloutReport& query) const;
  [[nodiscard]] bool is_large() const;
  // The pause between two requests or comparisons, whose cost grows with the cluster.
  [[nodiscard]] Duration pause(Duration per_member) const;

  ServiceParts parts_;
  NoticeService& notices_;
  std::uint64_t policy_index_ = 0;  // at or after the last change of the policy
  std::uint64_t wanted_index_ = 0;
  MonoTime wait_until_{};    // for the reports of wanted_index_
  MonoTime next_request_{};  // the earliest
  std::deque<HeldRead> held_;
  net::Timer request_timer_{parts_.loop, [this] { request_reports(wanted_index_); }};
  net::Timer release_timer_{parts_.loop, [this] { release_read(); }};
  std::map<std::string, Told, std::less<>> told_;  // by node id; what is of an earlier leadership is true still, if not the latest
};

}  // namespace mesh::server
