#include "server/problems/symptom.h"

namespace mesh::server {
namespace {

constexpr double kCommonShare = 0.8;
constexpr double kStandOutRatio = 4;
constexpr std::size_t kSymptomSlicesMax = 128;

float badness(const CallTally& tally) { return tally.errors + tally.retried + tally.slow; }

}  // namespace

void Breakdown::add_step(const Breakdown& step) {
  const float wanted = std::max(6.0F, badness(step.total) / 8);
  const float weight = badness(total) > wanted ? wanted / badness(total) : 1;
  const auto fade = [weight](CallTally& tally) {
    for (float* count : {&tally.calls, &tally.errors, &tally.retried, &tally.slow}) *count *= weight;
  };
  fade(total);
  for (SliceTally& slice : slices) fade(slice);
  std::erase_if(slices, [](const SliceTally& slice) { return slice.calls + slice.retried < 0.01F; });
  add(step);
}

void Breakdown::add(const Breakdown& more) {
  total.add(more.total);
  for (const SliceTally& slice : more.slices) {
    const auto known = std::ranges::find_if(slices, [&slice](const SliceTally& other) {
      return other.dimension == slice.dimension && other.value == slice.value;
    });
    if (known != slices.end()) {
      known->add(slice);
    } else if (slices.size() < kSymptomSlicesMax) {
      slices.push_back(slice);
    } else if (SliceTally& least = *std::ranges::min_element(slices, {}, badness);
               badness(least) < badness(slice)) {
      least = slice;
    }
  }
}

double bad_calls(SymptomKind kind, const CallTally& tally) {
  if (kind == SymptomKind::Errors) return tally.errors;
  return kind == SymptomKind::Slow ? tally.slow : tally.retried;
}

Factor Breakdown::factor(SymptomKind kind, model::TrafficDimension dimension) const {
  const SliceTally* top = nullptr;
  double top_bad = 0;
  for (const SliceTally& slice : slices) {
    const double bad = bad_calls(kind, slice);
    if (slice.dimension != dimension || bad <= top_bad || slice.value == model::kOtherSlices) continue;
    top = &slice;
    top_bad = bad;
  }
  const double all_bad = std::max(top_bad, bad_calls(kind, total));
  const bool of_reasons = dimension == model::TrafficDimension::Reason;
  if (top == nullptr || top_bad < all_bad * (of_reasons ? 0.4 : kCommonShare)) return {};

  const bool retries = kind == SymptomKind::Retried;
  const double top_calls = std::max<double>(top_bad, top->calls + (retries ? top->retried : 0));
  const double all_calls = std::max<double>(top_calls, total.calls + (retries ? total.retried : 0));
  const double other_calls = all_calls - top_calls;
  const double rate = top_bad / top_calls;
  // The other calls must be numerous enough that some would have been bad at the same rate.
  // A failed call belongs to the last instance tried, so the failed attempts elsewhere count too.
  const bool of_instances = dimension <= model::TrafficDimension::Zone && kind == SymptomKind::Errors;
  const double other_bad =
      all_bad - top_bad + (of_instances ? std::max(0.0F, total.retried - top->retried) : 0);
  const bool stands_out = other_calls * rate >= 2 && rate >= kStandOutRatio * other_bad / other_calls;
  return {top->value, top_bad / all_bad, top_calls / all_calls, stands_out};
}

double share_on_host(const Symptom& symptom, std::string_view host, bool either_end) {
  using enum model::TrafficDimension;
  double bad = 0;
  for (const SliceTally& slice : symptom.breakdown.slices)
    if (slice.value == host && (slice.dimension == Host || (either_end && slice.dimension == CallerHost)))
      bad = std::max(bad, bad_calls(symptom.kind, slice));
  return bad / std::max(0.01, bad_calls(symptom.kind, symptom.breakdown.total));
}

FailureReason failure_reason(std::string text) {
  const auto code =
      text == model::kLookupFailedReason ? ReasonCode::NoHealthyInstance : enum_from_text<ReasonCode>(text);
  return code == ReasonCode::FailureAnswered ? FailureReason{} : FailureReason{std::move(text), code};
}

FailureReason Breakdown::reason(SymptomKind kind) const {
  if (kind == SymptomKind::Slow) return {};
  return failure_reason(factor(kind, model::TrafficDimension::Reason).value);
}

void merge_symptom(Symptom& into, const Symptom& other) {
  if (into.destination.empty()) return void(into = other);
  into.critical = into.critical || other.critical;
  into.recovering = into.recovering && other.recovering;
  into.lasting = std::max(into.lasting, other.lasting);
  into.since = std::min(into.since, other.since);
  into.latest = std::max(into.latest, other.latest);
  into.recent.add(other.recent);
  into.breakdown.add(other.breakdown);
  if (into.slow_above == 0 || (other.slow_above > 0 && other.slow_above < into.slow_above))
    into.slow_above = other.slow_above;
}

}  // namespace mesh::server
