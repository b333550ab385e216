#include "agent/reports/recent_calls.h"

#include <algorithm>

#include "model/peering/service_key.h"
#include "model/reason_code.h"

namespace mesh::agent {
namespace {

using model::SliceCount;
using model::TrafficDimension;

constexpr std::uint64_t kHarmfulRetransmitsMin = 3;
constexpr std::uint64_t kSegmentsPerRetransmitMax = 20;
constexpr Duration kLookupCallerSlack = minutes(1);

bool is_of(const model::TrafficSlice& slice, TrafficDimension dimension) {
  return slice.dimension == static_cast<std::uint32_t>(dimension);
}

// Whether the network between the agents can be the cause.
bool is_link_failure(const model::TrafficSlice& slice) {
  if (!is_of(slice, TrafficDimension::Reason) || slice.errors + slice.retried == 0) return false;
  const auto reason = enum_from_text<model::ReasonCode>(slice.value);
  return reason && has_trait(*reason, model::ReasonTrait::Link);
}

// Stuck calls are normal for long polls, but not together with retransmissions.
bool is_lossy_host(const model::TrafficSlice& slice) {
  const std::uint64_t retransmits = slice_count(slice, SliceCount::Retransmits);
  return retransmits >= (slice_count(slice, SliceCount::Stuck) != 0 ? 1 : kHarmfulRetransmitsMin) &&
         retransmits * kSegmentsPerRetransmitMax >= slice_count(slice, SliceCount::Segments);
}

// Only calls from this host have such a slice. One without calls has the times of open connections.
bool is_caller_host(const model::TrafficSlice& slice) {
  return is_of(slice, TrafficDimension::CallerHost) && slice.calls != 0;
}

void add_harmed_hosts(const model::PairCounts& pair, std::set<std::string>& hosts) {
  const bool link_failed = std::ranges::any_of(pair.slices, is_link_failure);
  for (const model::TrafficSlice& slice : pair.slices) {
    if (!is_of(slice, TrafficDimension::Host)) continue;
    if (is_lossy_host(slice) || (link_failed && slice.errors + slice.retried != 0)) hosts.insert(slice.value);
  }
}

model::PairCounts failed_lookup_pair(std::string source, std::string destination, const std::string& node,
                                     std::uint64_t count) {
  model::PairCounts pair{std::move(source), std::move(destination)};
  pair.counts.resize(model::TrafficColumn::End);
  pair.counts[model::TrafficColumn::Calls] = pair.counts[model::TrafficColumn::Errors] = count;
  pair.slices.push_back({static_cast<std::uint32_t>(TrafficDimension::Reason),
                         std::string(model::kLookupFailedReason), count, count});
  pair.slices.push_back({static_cast<std::uint32_t>(TrafficDimension::CallerHost), node, count, count});
  return pair;
}

}  // namespace

std::optional<SuspectInstance> suspect_instance(const model::PairCounts& pair) {
  using enum model::ReasonCode;
  const model::TrafficSlice* worst = nullptr;
  std::uint64_t failures = pair.counts[model::TrafficColumn::Errors];
  std::uint64_t garbled = 0;
  std::uint64_t broken = 0;
  std::uint64_t unreachable = 0;
  std::uint64_t timeouts = 0;
  for (const model::TrafficSlice& slice : pair.slices) {
    const std::uint64_t bad = slice.errors + slice.retried;
    if (bad == 0 || slice.value == model::kOtherSlices) continue;
    if (is_of(slice, TrafficDimension::Instance) &&
        (worst == nullptr || bad > worst->errors + worst->retried))
      worst = &slice;
    if (!is_of(slice, TrafficDimension::Reason)) continue;
    failures += slice.retried;
    const auto reason = enum_from_text<model::ReasonCode>(slice.value);
    if (reason && has_trait(*reason, model::ReasonTrait::Garbled)) garbled += bad;
    if (reason == HostLost || reason == HostTimeout) broken += bad;
    if (reason == HostUnreachable) unreachable += bad;
    if (reason == AnswerTimeout || reason == ResetBySource) timeouts += bad;
  }
  if (worst == nullptr || std::ranges::none_of(pair.slices, is_caller_host)) return std::nullopt;
  if (model::is_peer_key(worst->value)) broken += unreachable;  // any hop of the tunnel may be at fault
  using enum SuspectInstance::Doubt;
  // An application that resets only some calls speaks its protocol, and may be overloaded.
  const bool protocol = 2 * garbled > failures && 2 * worst->errors + worst->retried >= worst->calls;
  if (!protocol && 2 * (broken + timeouts) <= failures) return std::nullopt;
  const bool link = broken != 0 || std::ranges::any_of(pair.slices, is_lossy_host);
  const auto doubt = protocol ? Protocol : link ? Link : Timeouts;
  return SuspectInstance{pair.source, pair.destination, worst->value, doubt, worst->errors + worst->retried};
}

Harm RecentCalls::update(std::vector<model::PairCounts>& parts, MonoTime now) {
  Harm harm;
  if (parts.empty() && callers_.empty()) return harm;
  for (const model::PairCounts& pair : parts) {
    add_harmed_hosts(pair, harm.hosts);
    if (std::ranges::none_of(pair.slices, is_caller_host)) continue;
    harm.has_calls = true;
    harm.has_errors = harm.has_errors || pair.counts[model::TrafficColumn::Errors] != 0;
    harm.active_sources.insert(pair.source);
    remember(pair, now);
  }
  harm.hosts.erase(node_);
  end_step(harm, now);
  add_failed_lookups(parts, now);
  return harm;
}

void RecentCalls::remember(const model::PairCounts& pair, MonoTime now) {
  const auto known = callers_.find(pair.destination);
  if (known == callers_.end() || !known->second.contains(pair.source)) {
    if (pairs_ == kRecentPairsMax) return;
    ++pairs_;
    lookups_->watch(pair.destination);
  }
  Caller& caller = callers_[pair.destination][pair.source];
  caller.last = now;
  if (pair.counts[model::TrafficColumn::Calls] > pair.counts[model::TrafficColumn::Errors])
    caller.succeeded = now;
}

void RecentCalls::end_step(Harm& harm, MonoTime now) {
  for (auto at = callers_.begin(); at != callers_.end();) {
    for (auto& [source, caller] : at->second) {
      const bool stopped = caller.last != now && caller.steps >= kSteadySteps;
      caller.steps = caller.last == now ? std::min(caller.steps + 1, kSteadySteps) : 0;
      harm.calls_stopped = harm.calls_stopped || stopped;
      if (stopped && !harm.active_sources.contains(source)) harm.silent_sources.insert(source);
    }
    pairs_ -= std::erase_if(at->second,
                            [now](const auto& entry) { return now - entry.second.last > kRecentCallAge; });
    if (at->second.empty()) lookups_->forget(at->first);
    at = at->second.empty() ? callers_.erase(at) : std::next(at);
  }
}

// A query does not identify its process, which may be behind a local resolver. So the failures are divided
// among the callers that used the name last, except those whose calls still succeed.
void RecentCalls::add_failed_lookups(std::vector<model::PairCounts>& parts, MonoTime now) {
  for (const auto& [destination, count] : lookups_->take()) {
    const auto known = callers_.find(destination);
    if (known == callers_.end()) continue;
    MonoTime latest{};
    for (const auto& [source, caller] : known->second) latest = std::max(latest, caller.last);
    const auto is_current = [latest, now](const auto& entry) {
      return latest - entry.second.last <= kLookupCallerSlack && entry.second.succeeded != now;
    };
    auto sharers = static_cast<std::uint64_t>(std::ranges::count_if(known->second, is_current));
    std::uint64_t left = count;
    for (auto& entry : known->second) {
      if (!is_current(entry)) continue;
      const std::uint64_t share = (left + sharers - 1) / sharers;
      --sharers;
      left -= share;
      if (is_registered_(entry.first)) entry.second.last = now;
      if (share != 0) parts.push_back(failed_lookup_pair(entry.first, destination, node_, share));
    }
  }
}

}  // namespace mesh::agent
