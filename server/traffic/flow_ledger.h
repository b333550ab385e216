// One leader's view of who calls whom: the flow record, and the hosts' latest reports. It validates reports
// and answers queries. No I/O; one thread at a time.
#pragma once

#include <string>
#include <vector>

#include "server/traffic/direct_join.h"
#include "server/traffic/flow_coverage.h"
#include "server/traffic/watched_addresses.h"

namespace mesh::server {

inline constexpr std::size_t kReportedPortsMax = 8'192;   // rows of one host
inline constexpr std::size_t kAnsweredPortsMax = 32'768;  // rows of one response

class FlowLedger {
 public:
  struct Accepted {
    model::FlowReportResponse response{};
    bool has_new_rows = false;
    std::uint64_t dropped = 0;  // rows that made room
  };

  explicit FlowLedger(RecordLimits limits = {}) : record_(limits) {}

  // Continues the newest file that the servers have, or starts a record if `file` is empty or corrupt.
  // Until then, every response says that the leader is still collecting. Returns the error of a corrupt file.
  Status open(ByteView file, const FlowContext& context);
  // Only an agent is `restricted` to the services that its member may run.
  [[nodiscard]] Accepted report(const std::string& node_id, bool restricted, model::FlowReport report,
                                const FlowContext& context);
  [[nodiscard]] model::FlowsResponse read(const model::FlowsRequest& request, const FlowContext& context);
  [[nodiscard]] Bytes save(WallTime saved_at) const;

 private:
  void note_host_losses(const std::string& node_id, const model::FlowReport& report,
                        const FlowContext& context);
  void sweep(const FlowContext& context);
  [[nodiscard]] std::vector<model::HostPorts> current_ports(std::string_view service,
                                                            const FlowContext& context) const;
  [[nodiscard]] DirectJoin join(std::string_view service, const std::vector<model::HostPorts>& ports,
                                const FlowContext& context) const;
  [[nodiscard]] WallTime covered_since(const std::vector<const model::Node*>& hosts,
                                       const FlowContext& context) const;

  FlowRecord record_;
  FlowReporters reporters_;
  WatchedAddressList watched_;
  bool is_open_ = false;
  WallTime began_{};
  WallTime since_{};
  MonoTime next_sweep_{};
};

}  // namespace mesh::server
