// Notices that the servers have lost changes which this agent had received, and reports that to `doctor` and,
// through the host's report, to `problems`. No I/O; the agent loop.
#pragma once

#include <optional>

#include "agent/doctor/finding.h"
#include "agent/service.h"

namespace mesh::agent::doctor {

// How long the loss is reported after this agent has adopted the servers' state.
inline constexpr Duration kRevertNoticePeriod = hours(24);

[[nodiscard]] bool is_ahead_of_servers(const AgentView& view);

class RevertedServersCheck final : public AgentService {
 public:
  void on_view(const AgentViewPtr& view) override;
  void add_facts(DoctorFacts& facts) const override;

 private:
  AgentViewPtr last_;
  bool was_connected_ = false;
  bool ahead_ = false;  // at some time since the last connection
  std::optional<WallTime> adopted_at_;
};

}  // namespace mesh::agent::doctor
