// One service pair's recent steps and latency baseline, and the thresholds at which they become a symptom.
// No I/O; one thread at a time.
#pragma once

#include <memory>

#include "model/telemetry/traffic_history.h"
#include "server/problems/byte_flow.h"
#include "server/problems/symptom.h"

namespace mesh::server {

class PairWindow {
 public:
  using Buckets = std::array<float, model::kTrafficLatencyBounds.size() + 1>;

  // A recorded step with traffic. Without `keep_slices`, the pair's symptoms have no common factors.
  void add(const model::PairCounts& pair, WallTime start, bool keep_slices);
  // Call it at the end of every recorded step. Returns false once the pair can be forgotten.
  [[nodiscard]] bool end_step(WallTime start);

  // One confirmed symptom, an instance's outage and slowness, or up to two unconfirmed symptoms.
  // The names are left empty.
  [[nodiscard]] std::vector<Symptom> symptoms() const;
  // Whether a steady flow of completed calls has nearly stopped.
  [[nodiscard]] bool stalled() const;
  [[nodiscard]] bool is_tcp() const { return !http_; }
  [[nodiscard]] const ByteFlow& flow() const { return flow_; }
  [[nodiscard]] std::size_t slice_count() const { return slices_.capacity() + outages_.capacity(); }

 private:
  // The course of errors, slowness or retries.
  struct Episode {
    WallTime since;
    WallTime latest;
    CallTally last;      // the latest bad step
    CallTally previous;  // the bad step before it
    float streak_bad = 0;
    float good_calls = 0;
    float p99 = 0;
    std::uint16_t streak = 0;  // bad steps in a row
    std::uint16_t good_steps = 0;
    bool active = false;
    bool critical = false;

    void add_bad(const CallTally& step, SymptomKind kind, WallTime start);
    // Returns true if this step ends an active episode. `flowing`: TCP connections carried data in it.
    bool add_good(const CallTally& step, SymptomKind kind, bool flowing = false);
  };
  // An instance or a caller's host whose attempts fail.
  struct Outage {
    model::TrafficDimension dimension = model::TrafficDimension::Instance;
    std::string value;
    WallTime since;
    WallTime latest;
    float steps = 0;  // its estimated length
    float failures = 0;
    std::uint8_t unseen = 0;
    bool confirmed = false;
  };
  // An instance whose every call has been slow since its first slow one.
  struct AvoidedInstance {
    std::string instance;
    WallTime since;
    WallTime latest;
    float calls = 0;  // of the whole pair
    float slow = 0;
    float instances = 0;  // that shared the calls before
    float slow_above = 0;
  };
  struct PastStep {
    float calls = 0;
    float errors = 0;
  };
  static constexpr std::size_t kPastSteps = 12;

  void track_flow(const model::PairCounts& pair, const CallTally& step);
  void judge_errors(const CallTally& step, WallTime start);
  [[nodiscard]] bool has_lasting_errors() const;
  void judge_retries(const model::PairCounts& pair, const CallTally& step, WallTime start);
  // Sets `step.slow`, and returns the first latency bucket that counts as slow.
  std::size_t judge_latency(const model::PairCounts& pair, CallTally& step, WallTime start);
  void track_avoided(const model::PairCounts& pair, const CallTally& step, std::size_t slow_bucket,
                     WallTime start);
  [[nodiscard]] Symptom describe_avoided() const;
  void track_outages(const model::PairCounts& pair, const CallTally& step, WallTime start);
  void keep_evidence(const model::PairCounts& pair, const CallTally& step, std::size_t slow_bucket);
  [[nodiscard]] const Outage* confirmed_outage() const;
  [[nodiscard]] Symptom describe(const Episode& episode, SymptomKind kind) const;

  ByteFlow flow_;
  Episode errors_;
  Episode slow_;
  Episode retries_;
  std::array<PastStep, kPastSteps> past_{};  // newest first
  Buckets baseline_{};
  std::vector<Outage> outages_;
  std::unique_ptr<AvoidedInstance> avoided_;
  std::vector<SliceTally> slices_;
  CallTally weighted_;
  CallTally last_outage_;  // the latest step with failed attempts of an outage
  WallTime last_step_;
  float last_calls_ = 0;
  float usual_calls_ = 0;
  float outage_steps_ = 0;  // the estimated length of the current run of errors
  float slow_above_ = 0;
  std::uint16_t idle_steps_ = 0;
  std::uint8_t baseline_steps_ = 0;
  std::uint8_t high_error_steps_ = 0;
  std::uint8_t high_slow_steps_ = 0;
  bool restart_like_ = false;
  bool http_ = false;
};

}  // namespace mesh::server
