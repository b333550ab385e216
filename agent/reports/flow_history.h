// FlowHistory: who has called the services of this host, for a month: taken from the data plane, kept on disk (cache/flows), and told
// to the leader, which knows that of all hosts (server/traffic/flow_service.h). A new caller or path is told at once, counts each minute;
// a leader that knows nothing yet is told all. The same file and reports carry the DirectRecord and the state of this host's ports.
//
// Thread: the agent loop; written on the disk thread. What it is given outlives it. Destroying it writes the file.
// Limits: kFlowsOfAgentMax rows, kFlowKept; a crash loses the counts of the last minute, and the new rows of kFlowsWriteRest.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "agent/proxy/telemetry/flow_tally.h"
#include "agent/reports/direct_record.h"
#include "agent/reports/direct_reports.h"
#include "agent/service.h"
#include "base/telemetry/metrics.h"
#include "base/time.h"
#include "model/telemetry/flow.h"
#include "net/loop/callback_scope.h"
#include "net/loop/work_queue.h"
#include "net/loop/loop.h"
#include "net/rpc/rpc.h"
#include "net/loop/timer.h"

namespace mesh::agent {

inline constexpr Duration kFlowsTakenEvery = seconds(2);
inline constexpr Duration kFlowsLateMax = seconds(1);    // a longer delay of the next look is a stall
inline constexpr Duration kFlowsToldEvery = minutes(1);  // and written
inline constexpr Duration kFlowsToldTime = seconds(10);  // for the leader's answer
inline constexpr Duration kFlowsRetry = seconds(5);      // after none
inline constexpr Duration kFlowsWriteRest = seconds(10);        // between writes for new rows
inline constexpr Duration kHostReportRest = milliseconds(500);  // between reports for changed ports and direct connections
inline constexpr Duration kDirectCountsRest = seconds(5);       // the same for mere counts, and for removed rows

class FlowHistory final : public AgentService {
 public:
  using OnTaken = std::function<void(proxy::FlowTally::Taken)>;
  struct Parts {
    net::Loop& loop;
    net::RpcChannel& servers;
    MetricRegistry& metrics;
    std::string data_dir;
    std::function<void(const OnTaken&)> take;  // Proxy::take_flows
    Duration every = kFlowsTakenEvery;
    bool awaits_host = false;  // nothing is reported before set_host()
  };
  // What every report says of this host.
  struct Host {
    std::vector<model::HostPorts> ports{};
    std::uint64_t watched_hash = 0;  // of the addresses that it has begun to watch
    std::string watch_fault{};

    friend bool operator==(const Host&, const Host&) = default;
  };
  // Reads the file (blocks).
  explicit FlowHistory(const Parts& parts);
  ~FlowHistory() override;
  FlowHistory(const FlowHistory&) = delete;
  FlowHistory& operator=(const FlowHistory&) = delete;

  [[nodiscard]] const model::FlowTable& table() const { return table_; }
  // Call set_host() after changing it.
  [[nodiscard]] DirectRecord& direct() { return direct_; }
  void set_host(Host host);
  // Called when the leader has changed direct().watched().
  void set_on_watched(std::function<void()> on_watched) { on_watched_ = std::move(on_watched); }

  void on_view(const AgentViewPtr& view) override;

 private:
  struct Stored;
  FlowHistory(Parts parts, Stored stored);
  static Stored load(const std::string& data_dir);

  void look();
  void hold_reports_after_stall();
  void tell_host_changes();
  void take_watched(model::FlowReportResponse response);
  [[nodiscard]] bool unwritten() const { return !has_file_ || table_.revision() > written_ || direct_.revision() > direct_written_; }
  void taken(const proxy::FlowTally::Taken& taken);
  void tell(bool all);
  void told(std::uint64_t revision, const Result<Bytes>& answer);
  void write();

  Parts parts_;
  net::WorkQueue disk_{parts_.loop.ref(), net::WorkerPool::blocking()};
  std::string path_;
  Counter left_out_;
  Counter writes_;
  Counter failures_;
  model::FlowTable table_;
  DirectRecord direct_;
  DirectReports direct_told_;
  std::optional<Host> host_;
  std::function<void()> on_watched_;
  ProtectionsPtr protections_;
  WallTime since_{};
  WallTime lost_at_{};
  bool has_file_ = false;      // it has since_ and lost_at_
  bool host_changed_ = false;  // since the last report
  std::uint64_t direct_written_ = 0;
  MonoTime written_at_{};
  MonoTime told_at_{};
  MonoTime told_whole_at_{};
  std::uint64_t written_ = 0;     // revisions of the table: on disk,
  std::uint64_t told_ = 0;        // at the leader,
  std::uint64_t told_whole_ = 0;  // when all rows were told
  bool wants_all_ = true;
  bool telling_ = false;
  MonoTime looked_at_ = parts_.loop.now();
  MonoTime next_told_{};
  MonoTime not_before_{};
  std::unique_ptr<net::RpcCall> call_;
  net::CallbackScope callbacks_;
  net::Timer timer_;
};

}  // namespace mesh::agent
