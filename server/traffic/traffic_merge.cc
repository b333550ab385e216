#include "server/traffic/traffic_merge.h"

#include <algorithm>

#include "base/ascii.h"
#include "base/text/utf8.h"
#include "model/names.h"
#include "model/policy/principal.h"

namespace mesh::server {
namespace {

constexpr std::uint64_t kReportedCountMax = std::uint64_t{1} << 44;  // so that sums do not overflow
constexpr std::size_t kSliceOverheadBytes = 192;

bool is_valid_slice(const model::TrafficSlice& slice, std::string_view reporter) {
  if (enum_text(enum_table(model::TrafficDimension{}), slice.dimension).empty()) return false;
  if (slice.value.empty() || slice.value.size() > kSliceValueBytesMax || !is_utf8(slice.value) ||
      std::ranges::any_of(slice.value, is_control_byte))
    return false;
  return slice.dimension != static_cast<std::uint32_t>(model::TrafficDimension::CallerHost) ||
         reporter.empty() || model::same_name(slice.value, reporter);
}

void limit_counts(std::vector<std::uint64_t>& counts, std::size_t size_max) {
  counts.resize(std::min(counts.size(), size_max));
  for (std::uint64_t& count : counts) count = std::min(count, kReportedCountMax);
}

void add_elementwise(std::vector<std::uint64_t>& total, const std::vector<std::uint64_t>& more) {
  total.resize(std::max(total.size(), more.size()));
  for (std::size_t i = 0; i < more.size(); ++i) total[i] += more[i];
}

std::size_t raised_for_errors(std::size_t limit, std::uint64_t errors) {
  return errors == 0 ? limit : limit + limit / 2;
}

// Returns the memory that was added.
std::size_t merge_slice(std::vector<model::TrafficSlice>& slices, const model::TrafficSlice& slice,
                        bool may_grow) {
  model::TrafficSlice* target = nullptr;
  std::size_t siblings = 0;
  for (model::TrafficSlice& known : slices) {
    if (known.dimension != slice.dimension) continue;
    ++siblings;
    if (known.value == model::kOtherSlices) target = &known;
    if (known.value != slice.value) continue;
    target = &known;
    may_grow = false;
    break;
  }
  std::size_t added = 0;
  const bool fits = siblings < raised_for_errors(kSlicesPerDimensionMax, slice.errors + slice.retried);
  if (may_grow && (fits || target == nullptr)) {
    target = &slices.emplace_back();
    target->dimension = slice.dimension;
    target->value = fits ? std::string_view(slice.value) : model::kOtherSlices;
    added = kSliceOverheadBytes + target->value.size();
  }
  if (target == nullptr) return 0;
  const std::size_t extras = target->extras.size();
  model::add_slice(*target, slice);
  return added + (target->extras.size() - extras) * sizeof(std::uint64_t);
}

}  // namespace

void sanitize_pair(model::PairCounts& pair, std::string_view reporter) {
  const bool is_released = pair.counts.size() <= model::TrafficColumn::Calls;
  limit_counts(pair.counts, model::TrafficColumn::End);
  pair.counts.resize(model::TrafficColumn::End);
  if (is_released) {
    model::TrafficCounts counts{};
    for (std::size_t i = 0; i < counts.size(); ++i) counts[i] = static_cast<double>(pair.counts[i]);
    model::complete_counts(counts);
    for (std::size_t i = 0; i < counts.size(); ++i) pair.counts[i] = static_cast<std::uint64_t>(counts[i]);
  }
  std::erase_if(pair.slices, [reporter](const auto& slice) { return !is_valid_slice(slice, reporter); });
  for (model::TrafficSlice& slice : pair.slices) {
    slice.calls = std::min(slice.calls, kReportedCountMax);
    slice.errors = std::min(slice.errors, slice.calls);
    slice.retried = std::min(slice.retried, kReportedCountMax);
    limit_counts(slice.latencies, model::kTrafficLatencyBounds.size() + 1);
    limit_counts(slice.extras, static_cast<std::size_t>(model::SliceCount::End));
  }
}

model::TrafficStepPtr without_people(const model::TrafficStepPtr& step) {
  const auto is_person = [](const model::PairCounts& pair) { return model::is_person_source(pair.source); };
  if (std::ranges::none_of(step->pairs, is_person)) return step;
  auto rest = std::make_shared<model::TrafficStep>(*step);
  std::erase_if(rest->pairs, is_person);
  return rest;
}

std::size_t TrafficMerger::add(const model::PairCounts& pair, std::size_t held) {
  std::pair key(pair.source, pair.destination);
  if (pairs_.size() >= model::kTrafficPairsMax && !pairs_.contains(key)) {
    truncated_ = true;
    return 0;
  }
  model::PairCounts& total = pairs_[std::move(key)];
  add_elementwise(total.counts, pair.counts);
  // Decided per pair, so that a pair has either all of a report's slices or none.
  const bool may_grow =
      slice_bytes_ + held < raised_for_errors(kSliceBytesMax, total.counts[model::TrafficColumn::Errors]);
  if (may_grow && total.slices.empty())
    total.slices.reserve(std::min(pair.slices.size(), kSlicesPerDimensionMax));
  std::size_t added = 0;
  for (const model::TrafficSlice& slice : pair.slices) added += merge_slice(total.slices, slice, may_grow);
  slice_bytes_ += added;
  return added;
}

model::TrafficStep TrafficMerger::take() {
  model::TrafficStep step{.truncated = std::exchange(truncated_, false)};
  step.pairs.reserve(pairs_.size());
  for (auto& [names, pair] : pairs_) {
    std::tie(pair.source, pair.destination) = names;
    step.pairs.push_back(std::move(pair));
  }
  pairs_.clear();
  slice_bytes_ = 0;
  return step;
}

}  // namespace mesh::server
