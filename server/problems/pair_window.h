// The detector: compares one service pair with its own past, and each of its instances with the others. It
// knows nothing about causes. No I/O; one thread at a time.
#pragma once

#include <map>

#include "server/problems/baseline.h"
#include "server/problems/symptom.h"

namespace mesh::server {

class PairWindow {
  using enum SymptomKind;

 public:
  // Call it for every recorded step, with empty counts if the pair had no traffic. Without `keep_slices`, the
  // pair's symptoms have no common factors.
  void add(const model::PairCounts& pair, WallTime start, bool keep_slices);
  // Whether the counts look as if an active pair's reports were missing. If a step does lack reports, do not
  // add such counts. After some minutes, they are accepted.
  [[nodiscard]] bool may_lack_reports(const model::PairCounts& pair, WallTime start) const;

  // The confirmed symptoms. The names are left empty, here and in describe().
  [[nodiscard]] std::vector<Symptom> symptoms() const;
  // The latest episode of this kind, confirmed or not.
  [[nodiscard]] Symptom describe(SymptomKind kind) const;
  // The same for turns that were slower or returned more errors than usual, which need not be a symptom.
  [[nodiscard]] Symptom describe_turns(SymptomKind kind, StepRange range) const;
  [[nodiscard]] bool is_bad_now(SymptomKind kind) const { return episode(kind).latest == now_; }
  // A pool opens few connections, so its turns are its load.
  [[nodiscard]] const Trend& load() const { return turns.usual > 0 ? turns : calls; }
  [[nodiscard]] const Breakdown& breakdown() const { return bad_calls_; }
  // The instance that had stopped responding at about that step; empty for all.
  [[nodiscard]] std::optional<std::string> silent_part(WallTime step) const;
  [[nodiscard]] std::size_t slice_count() const {
    return bad_calls_.slices.capacity() + odd_turns_.slices.capacity() + outliers_.capacity();
  }

  HopHistory history;
  Trend calls;
  Trend turns;
  StatusBaseline statuses;
  std::uint32_t idle_steps = 0;   // in a row
  std::uint32_t quiet_steps = 0;  // likewise, with under 5% of the calls
  std::uint32_t busy_steps = 0;   // before those
  bool http = false;

 private:
  // The course of errors, slowness or retries.
  struct Episode {
    WallTime since;
    WallTime latest;
    WallTime cleared;
    CallTally last;      // the latest bad step
    CallTally previous;  // the bad step before it
    float good_calls = 0;
    float p99 = 0;
    float lasting = 0;         // see Symptom
    std::uint16_t streak = 0;  // bad steps in a row
    std::uint16_t good_steps = 0;
    bool raised = false;
    bool critical = false;
    bool persistent = false;  // it has recurred, or gone on for two minutes

    [[nodiscard]] bool confirmed() const { return raised || lasting > 0; }
  };
  // An instance or a caller's host whose attempts fail, or an instance whose calls are slow.
  struct Outlier {
    SliceTally slice;  // only its bad calls
    WallTime since;
    WallTime latest;
    float steps = 0;  // its estimated length
    std::uint8_t unseen = 0;
    bool confirmed = false;
  };
  static constexpr std::size_t kPastSteps = 12;

  // Returns the calls that failed.
  float add_calls(const model::PairCounts& pair, WallTime start, bool flowing, bool keep_slices);
  void add_turns(const model::PairCounts& pair, const HopChange& change, bool keep_slices);
  void accept_lasting_changes();
  void track_flows(const model::PairCounts& pair, WallTime start);
  [[nodiscard]] bool is_mean_slow(bool high);
  void judge(SymptomKind kind, const CallTally& step, bool bad, bool flowing, float p99);
  void judge_outage(const CallTally& step, float missing_bytes, WallTime start);
  [[nodiscard]] float lasting_share(SymptomKind kind, WallTime start) const;
  void track_outliers(std::span<const SliceTally> slices, const CallTally& step, WallTime start);
  [[nodiscard]] const Episode& episode(SymptomKind kind) const { return episodes_[static_cast<int>(kind)]; }
  [[nodiscard]] Episode& episode(SymptomKind kind) { return episodes_[static_cast<int>(kind)]; }

  std::array<Episode, 3> episodes_{};
  std::array<std::pair<WallTime, CallTally>, kPastSteps> past_{};  // the steps with calls, newest first
  LatencyBaseline latency_;
  std::vector<Outlier> outliers_;
  std::vector<std::pair<std::string, ResponseFlow>> flows_{1};  // the pair's, then those of its instances
  Trend stuck_;
  Breakdown bad_calls_;
  Breakdown odd_turns_;
  WallTime last_odd_turn_;
  CallTally last_outlier_;  // the latest step with bad calls of an outlier
  WallTime now_;            // the start of the latest step
  float outage_steps_ = 0;  // the estimated length of the current run of errors
  float busy_calls_ = 0;
  double slow_above_ = 0;
  std::uint8_t high_mean_steps_ = 0;  // in a row
  std::uint8_t hang_steps_ = 0;      // in which more requests waited, and none returned late as long polls do
  std::uint8_t blocking_steps_ = 0;  // those that looked like blocking reads
  bool omits_long_polls_ = false;
  bool restart_like_ = false;
  bool first_step_ = false;  // no calls preceded the latest step
};

using PairKey = std::pair<std::string, std::string>;  // source and destination
using PairWindows = std::map<PairKey, PairWindow>;

// It refers to the pairs, and is valid until one is added or removed.
class CallGraph {
 public:
  explicit CallGraph(PairWindows& all) : pairs(all) {}

  [[nodiscard]] std::vector<PairWindows::value_type*> calls_from(const std::string& service) const;
  [[nodiscard]] const std::vector<PairWindows::value_type*>& calls_to(const std::string& service) const;

  PairWindows& pairs;

 private:
  mutable std::map<std::string, std::vector<PairWindows::value_type*>> callers_;  // filled on first use
};

}  // namespace mesh::server
