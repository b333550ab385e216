// Samples the resources of this host and its instances periodically, for the host's report and for `doctor`.
//
// Thread: the agent loop, with the sampling on the blocking pool.
#pragma once

#include <memory>

#include "agent/doctor/facts.h"
#include "agent/view.h"
#include "model/problems/resources.h"
#include "net/loop/timer.h"
#include "net/loop/work_queue.h"

namespace mesh::agent::resources {

class Sampler;
struct Sample;
struct WatchedInstance;

// The interval grows by kSampleInterval for each kInstancesPerInterval instances, which bounds the CPU time.
inline constexpr Duration kSampleInterval = seconds(5);
inline constexpr std::size_t kInstancesPerInterval = 100;

[[nodiscard]] std::vector<WatchedInstance> watched_instances(const LocalState& local);
// Whether `now` has a lasting shift that `before` lacks.
[[nodiscard]] bool has_new_shift(const std::vector<model::ResourceReport>& before,
                                 const std::vector<model::ResourceReport>& now);

class ResourceWatch {
 public:
  // `on_shift` is called when a shift has begun.
  ResourceWatch(net::Loop& loop, UniqueFunction<void()> on_shift);
  ~ResourceWatch();

  void on_view(const AgentView& view);
  // Empty if the sampling has stalled.
  [[nodiscard]] std::vector<model::ResourceReport> reports() const;
  [[nodiscard]] std::vector<MemoryKillFact> memory_kills() const;

 private:
  void sample();
  void on_sample(Sample sample);

  net::Loop& loop_;
  UniqueFunction<void()> on_shift_;
  std::optional<std::uint64_t> revision_;
  std::shared_ptr<const std::vector<WatchedInstance>> watched_;
  std::unique_ptr<Sampler> sampler_;  // only the queue's jobs use it
  std::unique_ptr<Sample> last_;
  net::Timer timer_;
  net::WorkQueue queue_;  // last, because its destructor waits for the running job
};

}  // namespace mesh::agent::resources
