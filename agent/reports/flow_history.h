// FlowHistory: who has called the services of this host, for a month: taken from the data plane, kept on disk (cache/flows), and told
// to the leader, which knows that of all hosts (server/traffic/flow_service.h). A new caller or path is told at once, counts each minute;
// a leader that knows nothing yet is told all.
//
// Thread: the agent loop; written on the disk thread. What it is given outlives it. Destroying it writes the file.
// Limits: kFlowsOfAgentMax rows, kFlowKept; a crash loses the last minute.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "agent/proxy/telemetry/flow_tally.h"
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
inline constexpr Duration kFlowsToldEvery = minutes(1);  // and written
inline constexpr Duration kFlowsToldTime = seconds(10);  // for the leader's answer
inline constexpr Duration kFlowsRetry = seconds(5);      // after none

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
  };
  // Reads the file (blocks).
  explicit FlowHistory(Parts parts);
  ~FlowHistory() override;
  FlowHistory(const FlowHistory&) = delete;
  FlowHistory& operator=(const FlowHistory&) = delete;

  [[nodiscard]] const model::FlowTable& table() const { return table_; }

 private:
  void look();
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
  std::uint64_t written_ = 0;     // revisions of the table: on disk,
  std::uint64_t told_ = 0;        // at the leader,
  std::uint64_t told_whole_ = 0;  // when all rows were told
  bool wants_all_ = true;
  bool telling_ = false;
  MonoTime next_told_{};
  MonoTime not_before_{};
  std::unique_ptr<net::RpcCall> call_;
  net::CallbackScope callbacks_;
  net::Timer timer_;
};

}  // namespace mesh::agent
