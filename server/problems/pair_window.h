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

  // One confirmed symptom, an instance's outage and slowness, or up to two unconfirmed symptoms.
  // The names are left empty.
  [[nodiscard]] std::vector<Symptom> symptoms() const;
  [[nodiscard]] std::size_t slice_count() const { return slices_.capacity() + outliers_.capacity(); }

  // These describe changes that are not harm in themselves.
  Trend calls;
  Trend load;     // the calls again, with a lower threshold
  Trend busiest;  // the largest share of the calls that one instance receives
  Trend stuck;
  Trend received;  // bytes, if the pair is not HTTP
  Trend size;      // bytes per HTTP response, or per byte sent
  StatusBaseline statuses;
  std::vector<std::pair<std::string, ResponseFlow>> flows{1};  // the pair's, then those of its instances
  std::uint32_t idle_steps = 0;                                // in a row
  std::uint32_t quiet_steps = 0;                               // likewise, with under 5% of the calls
  std::uint32_t busy_steps = 0;                                // before those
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

  void add_calls(const model::PairCounts& pair, WallTime start, bool flowing, bool keep_slices);
  void track_flows(const model::PairCounts& pair, WallTime start);
  void judge(SymptomKind kind, const CallTally& step, bool bad, bool flowing, float p99);
  void judge_outage(const CallTally& step, float missing_bytes, WallTime start);
  [[nodiscard]] float lasting_share(SymptomKind kind, WallTime start) const;
  void track_outliers(std::span<const SliceTally> slices, const CallTally& step, WallTime start);
  void keep_evidence(std::span<const SliceTally> slices, const CallTally& step);
  [[nodiscard]] const Episode& episode(SymptomKind kind) const { return episodes_[static_cast<int>(kind)]; }
  [[nodiscard]] Episode& episode(SymptomKind kind) { return episodes_[static_cast<int>(kind)]; }
  [[nodiscard]] Symptom describe(SymptomKind kind) const;

  std::array<Episode, 3> episodes_{};
  std::array<std::pair<WallTime, CallTally>, kPastSteps> past_{};  // the steps with calls, newest first
  LatencyBaseline latency_;
  std::vector<Outlier> outliers_;
  std::vector<SliceTally> slices_;
  CallTally weighted_;
  CallTally last_outlier_;  // the latest step with bad calls of an outlier
  WallTime now_;            // the start of the latest step
  float outage_steps_ = 0;  // the estimated length of the current run of errors
  float busy_calls_ = 0;
  double slow_above_ = 0;
  float last_size_ = 0;
  float size_noise_ = 0;         // the usual difference between two steps
  std::uint8_t hang_steps_ = 0;  // in which more requests waited, and none returned late as long polls do
  bool restart_like_ = false;
  bool first_step_ = false;  // no calls preceded the latest step
};

using PairWindows = std::map<std::pair<std::string, std::string>, PairWindow>;  // by source and destination

}  // namespace mesh::server
