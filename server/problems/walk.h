// Follows a symptom along the calls to the place where its added time or errors arise. No I/O; one thread at
// a time.
#pragma once

#include "server/problems/pair_window.h"
#include "server/problems/problem_finder.h"

namespace mesh::server {

// What leads the walk to a hop.
enum class Cue : std::uint8_t { Failures, ErrorReplies, Time, Absence, Reconnects };

struct Hop {
  PairKey pair;
  Cue cue = Cue::Time;
  HopChange change;
  bool waits = false;  // its calls are slow, or fail after a wait
};
using Trace = std::vector<Hop>;  // from the pair with the symptom to the place
using Traces = std::map<std::pair<PairKey, SymptomKind>, Trace>;

// It refers to its arguments, and is valid for one evaluation.
class Walk {
 public:
  // The hops of the `previous` traces need less evidence, so that a problem does not move back and forth.
  Walk(const ProblemInput& input, CallGraph& graph, const Traces& previous);

  // Whether these are slow turns of a service whose own callers are unharmed, or are harmed by its new code.
  [[nodiscard]] bool is_side_effect(const Symptom& symptom) const;
  [[nodiscard]] Trace follow(const Symptom& symptom);

 private:
  struct Harm {
    StepRange range;
    bool fails = false;
    bool waits = false;

    // NOLINTNEXTLINE(modernize-use-nullptr): it misreads the comparison with 0
    friend auto operator<=>(const Harm&, const Harm&) = default;
  };
  // What all callers of a service see, per second.
  struct Excess {
    float requests = 0;
    float wait = 0;
    float failures = 0;
    float usual_failures = 0;
  };
  struct Branch {
    Hop hop;
    float share = 0;  // of the harm at its source
    std::optional<Harm> passed_on;
  };

  [[nodiscard]] Branch enter(Hop hop, const FailureReason& reason, StepRange range) const;
  // The dependencies that together explain the harm, best first.
  const std::vector<Branch>& branches(const std::string& service, const Harm& harm);
  [[nodiscard]] Excess excess_at(const std::string& service, StepRange range);
  [[nodiscard]] HopChange measure(PairWindow& window, StepRange range);
  [[nodiscard]] float share_of(const Hop& hop, const Harm& harm, const Excess& excess) const;
  [[nodiscard]] bool has_own_cause(const std::string& service, StepRange range) const;
  [[nodiscard]] bool is_confirmed(const Hop& hop, StepRange range) const;
  [[nodiscard]] bool is_callers_doing(const Hop& hop, StepRange range) const;
  [[nodiscard]] const Branch* leave_cycle(std::vector<const Branch*>& path, std::size_t entry);

  const ProblemInput& input_;
  CallGraph& graph_;
  std::set<PairKey> followed_;
  std::map<std::pair<std::string, Harm>, std::vector<Branch>> branches_;
};

}  // namespace mesh::server
