// What the flow record may lack, judged by the hosts' latest reports. Pure; any thread.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "model/catalog/catalog.h"
#include "model/cluster/member.h"
#include "server/traffic/flow_record.h"

namespace mesh::server {

inline constexpr Duration kFlowSilenceMax = seconds(150);  // agents report every minute
inline constexpr std::size_t kRecordGapsMax = 16;          // the last one then counts the others

// The replicated state and the time, copied for another thread.
struct FlowContext {
  model::Catalog catalog{};
  model::RowTable<model::Member> members{};
  WallTime now{};
  MonoTime steady_now{};

  // Null for a host that was removed.
  [[nodiscard]] const model::Member* member(std::string_view node_id) const;
  // Whether gossip reports that the host's agent has stopped or failed.
  [[nodiscard]] bool is_down(std::string_view node_id) const;
};

// A host's latest report to this leader, apart from its rows.
struct FlowReporter {
  WallTime reported_at{};
  MonoTime steady_reported_at{};
  WallTime since{};
  WallTime lost_at{};
  bool has_watch_fault = false;
  std::vector<model::HostPorts> ports{};
};
using FlowReporters = std::map<std::string, FlowReporter, std::less<>>;  // by node ID

[[nodiscard]] bool is_reporting(const FlowContext& context, const FlowReporters::value_type& host);

// The members that record the calls to the service, or to any service if it is empty; in order of name.
[[nodiscard]] std::vector<const model::Node*> recording_hosts(const FlowContext& context,
                                                              std::string_view service);

void add_host_gaps(const FlowContext& context, const FlowReporters& reporters,
                   const std::vector<const model::Node*>& hosts, model::RecordCoverage& coverage);
void add_loss_gaps(const FlowRecord::Losses& losses, std::string_view service, WallTime since,
                   model::RecordCoverage& coverage);
// Sets `uncounted` and `direct_since`. `ports` are the current rows. Ignores the hosts that have a gap.
void add_direct_coverage(const FlowContext& context, const FlowReporters& reporters,
                         const std::vector<model::HostPorts>& ports, std::string_view service,
                         model::RecordCoverage& coverage);
// Limits the list to kRecordGapsMax. Missing callers come before missing paths.
void limit_gaps(model::RecordCoverage& coverage);

}  // namespace mesh::server
