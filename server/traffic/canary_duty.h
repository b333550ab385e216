// CanaryDuty: the leader's duty to move the weights of canaries: adds up what agents report, decides (canary_plan.h), and writes each
// step into the splitter, unless somebody else has written it meanwhile: then the canary begins anew, or there is none.
//
// Figures are remembered by the leader alone, in memory, for the present step of each canary: who leads next begins that step anew.
// It also reports a canary's progress and applies manual actions (model/routing/canary_control.h).
//
// Thread: the raft loop. Everything that it is given outlives it. Limits: one automatic step at a time.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "base/telemetry/metrics.h"
#include "model/routing/canary.h"
#include "net/loop/timer.h"
#include "server/traffic/canary_plan.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

class CanaryDuty final : public Service {
 public:
  static constexpr Duration kLook = seconds(1);
  static constexpr Duration kRetry = seconds(10);  // after a command that failed
  static constexpr Duration kRecent = minutes(1);
  static constexpr int kActionAttempts = 3;  // a manual action can lose its compare-and-set to an automatic step

  explicit CanaryDuty(ServiceParts parts);

  void serve(RpcService& rpc) override;
  void on_role() override;
  void on_changes(const model::ChangeSet& changes) override;
  void on_loaded() override { find_canaries(); }

 private:
  struct Step {
    MonoTime began{};
    MonoTime not_before{};         // after a command that failed
    std::uint64_t step_before = 0;  // its index: what was asked then and ends now counts, too, since the slowest requests are the last
    model::CanaryCounts counts{};  // index: of the splitter
    MonoTime recent_since{};
    model::CanaryCounts recent{};  // of the last kRecent at most: who fails after hours without an error is not to get hours for it
    bool told = false;             // that it lasts longer than it should, and why
  };

  [[nodiscard]] Status take(const Request<model::CanaryReport>& request);
  void control(Request<model::CanaryRequest>& request, net::RpcReply reply);
  void apply_action(model::CanaryRequest request, int attempts_left, net::RpcReply reply);
  [[nodiscard]] Result<const model::ConfigEntry*> splitter_with_canary(const std::string& service) const;
  [[nodiscard]] Result<Bytes> encoded_progress(const std::string& service) const;
  void find_canaries();
  void follow(const std::string& service);
  void look();
  void consider(const std::string& service, Step& step);
  void retry_later(const std::string& service);
  [[nodiscard]] CanaryDecision decide(const model::ConfigEntry& splitter, Step& step) const;
  void move(const model::ConfigEntry& splitter, const CanaryDecision& decision);
  void written(const model::ConfigEntry& splitter, const Result<Bytes>& result);

  ServiceParts parts_;
  bool leads_ = false;
  std::uint64_t term_ = 0;
  bool proposing_ = false;
  std::map<std::string, Step> steps_;  // by service
  CounterFamily changes_;
  net::Timer timer_;
};

}  // namespace mesh::server
