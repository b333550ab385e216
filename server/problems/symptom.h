// What is wrong with the calls between two services, before a cause is known. Plain values; any thread.
#pragma once

#include <algorithm>

#include "model/reason_code.h"
#include "model/telemetry/finding_subject.h"
#include "model/telemetry/traffic_slice.h"

namespace mesh::server {

using model::ReasonCode;
using model::ReasonTrait;

struct FailureReason {
  std::string text{};
  std::optional<ReasonCode> code{};  // absent if `text` is empty, or is a code of a newer release

  [[nodiscard]] bool empty() const { return text.empty(); }
  [[nodiscard]] bool has(ReasonTrait traits) const { return code && model::has_trait(*code, traits); }
};

struct CallTally {
  float calls = 0;
  float errors = 0;
  float retried = 0;
  float slow = 0;

  void add(const CallTally& more) {
    *this = {calls + more.calls, errors + more.errors, retried + more.retried, slow + more.slow};
  }
  [[nodiscard]] double error_share() const { return calls > 0 ? errors / calls : 0; }
};

// The recent calls that have one value in one dimension. Older steps weigh less, so only ratios matter.
struct SliceTally : CallTally {
  model::TrafficDimension dimension = model::TrafficDimension::Instance;
  std::string value;
};

enum class SymptomKind : std::uint8_t { Errors, Slow, Retried };

// A value that most of a symptom's bad calls have.
struct Factor {
  std::string value;        // empty if there is none
  double share = 0;         // of the bad calls
  double call_share = 0;    // of all calls
  bool stands_out = false;  // calls with other values do much better
};

// Recent bad steps, broken down by dimension.
struct Breakdown {
  CallTally total;
  std::vector<SliceTally> slices;

  // Earlier steps fade as soon as there are enough new bad calls to go by.
  void add_step(const Breakdown& step);
  void add(const Breakdown& more);
  [[nodiscard]] Factor factor(SymptomKind kind, model::TrafficDimension dimension) const;
  // The reason code of most failures. Empty if the application itself returned them, or if calls are only
  // slow.
  [[nodiscard]] FailureReason reason(SymptomKind kind = SymptomKind::Errors) const;
};

struct Symptom {
  std::string source{};
  std::string destination{};
  SymptomKind kind = SymptomKind::Errors;
  bool confirmed = true;         // if false, it only serves to explain a caller's symptom
  bool instance_outage = false;  // one instance is bad, while retries or ejection shield the callers
  bool critical = false;
  bool restart_like = false;            // a restart produces such failures too
  bool tcp = false;                     // a failed call is a connection, and a slow call is a turn
  bool hangs = false;                   // ever more requests wait, and count as slow calls
  std::optional<std::string> silent{};  // the instance that has stopped responding; empty for all
  bool recovering = false;              // good calls have followed the last bad step
  float lasting = 0;  // the share of bad calls in two minutes, if it is so high that nothing may hide it
  WallTime since;
  WallTime latest;   // start of the last step that showed it
  CallTally recent;  // the last two steps that showed it
  double p99 = 0;
  double slow_above = 0;  // seconds
  Breakdown breakdown;

  [[nodiscard]] Factor factor(model::TrafficDimension by) const { return breakdown.factor(kind, by); }
  [[nodiscard]] FailureReason reason() const { return breakdown.reason(kind); }
};

// The errors, slow calls or retried attempts of a tally.
[[nodiscard]] double bad_calls(SymptomKind kind, const CallTally& tally);
// The share of the bad calls that went to the host or, with `either_end`, came from it.
[[nodiscard]] double share_on_host(const Symptom& symptom, std::string_view host, bool either_end);
// `text` is a value of the reason dimension.
[[nodiscard]] FailureReason failure_reason(std::string text);
void merge_symptom(Symptom& into, const Symptom& other);  // `into` may be empty

}  // namespace mesh::server
