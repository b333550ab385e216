#include "server/traffic/merged_counts.h"

#include <algorithm>
#include <limits>

namespace mesh::server {
namespace {

template <class Operation>
void combine_counts(CallCounts& into, const CallCounts& other, Operation operation) {
  for (const auto field :
       {&CallCounts::count, &CallCounts::refused, &CallCounts::audited, &CallCounts::granted})
    into.*field = operation(into.*field, other.*field);
}

void add_call_counts(CallCounts& into, const CallCounts& other) {
  combine_counts(into, other, [](std::uint64_t a, std::uint64_t b) {
    return a + std::min(b, std::numeric_limits<std::uint64_t>::max() - a);
  });
}

void raise_call_counts(CallCounts& into, const CallCounts& other) {
  combine_counts(into, other, [](std::uint64_t a, std::uint64_t b) { return std::max(a, b); });
}

}  // namespace

bool ShareBudget::acquire(HostKey host) {
  if (total_ >= total_max_ || held_by(host) >= host_max_) return false;
  ++total_;
  ++held_[host];
  return true;
}

void ShareBudget::release(HostKey host) {
  --total_;
  if (--held_[host] == 0) held_.erase(host);
}

std::size_t ShareBudget::held_by(HostKey host) const {
  const auto found = held_.find(host);
  return found == held_.end() ? 0 : found->second;
}

MergedCounts::Taken MergedCounts::take(const HostShare& share, WallTime now, ShareBudget& budget) {
  include({}, {}, std::min(share.first_seen, now), std::min(share.last_seen, now));
  const auto known = std::ranges::lower_bound(shares_, share.host, {}, &HostShare::host);
  if (known != shares_.end() && known->host == share.host) {
    const bool repeated = known->report == share.report;
    // The host lost the row, and has started to count again.
    if (share.first_seen > std::max(known->first_seen, known->last_seen))
      add_call_counts(settled_, known->counts);
    *known = share;
    return repeated ? Taken::Repeated : Taken::Replaced;
  }
  if (!budget.acquire(share.host)) {
    raise_call_counts(floor_, share.counts);
    return Taken::NoShare;
  }
  shares_.insert(known, share);
  return Taken::NewShare;
}

void MergedCounts::include(const CallCounts& total, const CallCounts& settled, WallTime first,
                           WallTime last) {
  raise_call_counts(floor_, total);
  raise_call_counts(settled_, settled);
  first_seen_ = std::min(first_seen_, std::clamp(first, WallTime(), kFlowTimeMax));
  last_seen_ = std::max(last_seen_, std::min(last, kFlowTimeMax));
}

void MergedCounts::absorb(const MergedCounts& other) {
  CallCounts sum = total();
  add_call_counts(sum, other.total());
  include(sum, {}, other.first_seen_, other.last_seen_);
}

void MergedCounts::settle(const std::function<bool(const HostShare&)>& selects, ShareBudget& budget) {
  std::erase_if(shares_, [&](const HostShare& share) {
    if (!selects(share)) return false;
    add_call_counts(settled_, share.counts);
    budget.release(share.host);
    return true;
  });
}

bool MergedCounts::withdraw(HostKey host, ShareBudget& budget) {
  const auto known = std::ranges::lower_bound(shares_, host, {}, &HostShare::host);
  if (known == shares_.end() || known->host != host) return false;
  combine_counts(floor_, known->counts, [](std::uint64_t a, std::uint64_t b) { return a - std::min(a, b); });
  shares_.erase(known);
  budget.release(host);
  return true;
}

void MergedCounts::release(ShareBudget& budget) {
  for (const HostShare& share : shares_) budget.release(share.host);
  shares_.clear();
}

CallCounts MergedCounts::total() const {
  CallCounts sum = settled_;
  for (const HostShare& share : shares_) add_call_counts(sum, share.counts);
  raise_call_counts(sum, floor_);
  return sum;
}

}  // namespace mesh::server
