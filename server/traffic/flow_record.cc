#include "server/traffic/flow_record.h"

#include <algorithm>
#include <limits>
#include <set>
#include <utility>

#include "model/peering/service_key.h"
#include "model/telemetry/path_template.h"
#include "server/traffic/direct_join.h"

namespace mesh::server {
namespace {

// Agents report their dropped rows only in their next complete report.
constexpr std::size_t kHostSharesMax = 2 * model::kFlowsOfAgentMax;

model::FlowKey group_key(const model::FlowKey& key) {
  return {key.destination, key.source, key.method, key.verdict, {}};
}

bool in_same_group(const model::FlowKey& a, const model::FlowKey& b) {
  return a.destination == b.destination && a.source == b.source && a.method == b.method &&
         a.verdict == b.verdict;
}

// Whoever can invent a row's names pays for it: a peer, the caller's host, or else the destination.
template <class Key>
std::string row_owner(const Key& key) {
  if constexpr (requires { key.origin; }) {
    if (!key.source.empty()) return "node/" + key.origin;
  } else {
    if (model::is_peer_key(key.source)) return "peer/" + model::ServiceKey::parse(key.source).peer;
  }
  return model::fold_name(key.destination);
}

// Freeing a batch spreads the cost of the scan over many new rows.
std::size_t size_after_eviction(std::size_t rows_max) {
  return rows_max - std::max<std::size_t>(1, rows_max / 16);
}

CallCounts call_counts_of(const model::Flow& flow) {
  return {flow.count, flow.refused, flow.audited, flow.granted};
}

bool has_share(MergedCounts::Taken taken) {
  return taken == MergedCounts::Taken::NewShare || taken == MergedCounts::Taken::Replaced;
}

template <class Rows>
void expire_rows(Rows& rows, ShareBudget& budget, WallTime before, const FlowRecord::HostTest& is_member) {
  for (auto row = rows.begin(); row != rows.end();) {
    MergedCounts& counts = row->second.counts;
    const bool expired = counts.last_seen() < before;
    counts.settle([&](const HostShare& share) { return expired || !is_member(share.host); }, budget);
    row = expired ? rows.erase(row) : std::next(row);
  }
}

template <class Rows>
void settle_omitted(Rows& rows, ShareBudget& budget, HostKey host, std::uint32_t report) {
  const std::function<bool(const HostShare&)> omitted = [host, report](const HostShare& share) {
    return share.host == host && share.report != report;
  };
  for (auto& [key, row] : rows)
    if (std::ranges::binary_search(row.counts.shares(), host, {}, &HostShare::host))
      row.counts.settle(omitted, budget);
}

}  // namespace

FlowRecord::FlowRecord(RecordLimits limits)
    : limits_(limits),
      flow_shares_(limits.shares, kHostSharesMax),
      direct_shares_(limits.shares, kHostSharesMax) {}

bool FlowRecord::add(HostKey host, const model::FlowReport& report, WallTime now) {
  const std::uint64_t added = added_;
  ++reports_;
  std::size_t shares = 0;
  for (const model::Flow& flow : report.flows) {
    const HostShare share{host, reports_, 0, flow.first_seen, flow.last_seen, call_counts_of(flow)};
    shares += has_share(add_flow(flow, share, now)) ? 1U : 0U;
  }
  if (report.whole && flow_shares_.held_by(host) != shares)
    settle_omitted(flows_, flow_shares_, host, reports_);

  shares = 0;
  for (const model::DirectFlow& flow : report.direct) {
    const HostShare share{
        host, reports_, flow.open, flow.first_seen, flow.last_seen, {flow.count, flow.refused}};
    DirectRow& row = direct_row(flow);
    row.address = flow.address;
    row.captured = flow.captured;
    shares += has_share(row.counts.take(share, now, direct_shares_)) ? 1U : 0U;
  }
  if (report.whole) erase_renamed(report.direct);
  if (report.whole && direct_shares_.held_by(host) != shares)
    settle_omitted(direct_, direct_shares_, host, reports_);
  return added_ != added;
}

MergedCounts::Taken FlowRecord::add_flow(const model::Flow& flow, const HostShare& share, WallTime now) {
  const model::FlowKey key = key_of(flow);
  const bool is_new = !flows_.contains(key);
  const auto collapsed_row = [&]() -> FlowRow* {
    const auto found = flows_.find(group_key(key));
    return found != flows_.end() && found->second.collapsed ? &found->second : nullptr;
  };
  if (is_new && flows_.size() >= limits_.flows && collapsed_row() == nullptr) make_room_for_flows();
  if (FlowRow* const collapsed = collapsed_row()) {
    const WallTime last = std::min(flow.last_seen, now);
    collapsed->counts.include(share.counts, {}, std::min(flow.first_seen, now), last);
    note_loss({.service = flow.destination, .paths = last});
    return MergedCounts::Taken::NoShare;
  }
  FlowRow& row = flow_row(key);
  row.protocol = flow.protocol;
  const MergedCounts::Taken taken = row.counts.take(share, now, flow_shares_);
  if (taken == MergedCounts::Taken::NewShare && key.path.find('*') != std::string::npos)
    withdraw_folded(key, share, is_new);
  return taken;
}

FlowRecord::FlowRow& FlowRecord::flow_row(const model::FlowKey& key) {
  const auto [row, is_new] = flows_.try_emplace(key);
  added_ += is_new ? 1U : 0U;
  return row->second;
}

FlowRecord::DirectKey FlowRecord::direct_key_of(const model::DirectFlow& flow) {
  return {flow.destination, flow.source.empty() ? flow.address : flow.node, flow.unit, flow.same_host,
          flow.source};
}

// After a unit is adopted, its host reports the same connections with another source.
void FlowRecord::erase_renamed(const std::vector<model::DirectFlow>& complete) {
  std::set<DirectKey> reported;
  std::map<DirectKey, WallTime> units;  // with the first connection of each
  for (const model::DirectFlow& flow : complete) {
    if (flow.source.empty()) continue;
    reported.insert(direct_key_of(flow));
    WallTime& first =
        units.try_emplace({flow.destination, flow.node, flow.unit, flow.same_host, {}}, flow.first_seen)
            .first->second;
    first = std::min(first, flow.first_seen);
  }
  for (const auto& [unit, first] : units) {
    auto row = direct_.upper_bound(unit);
    while (row != direct_.end() && row->first.destination == unit.destination &&
           row->first.origin == unit.origin && row->first.unit == unit.unit &&
           row->first.same_host == unit.same_host) {
      const bool renamed =
          !reported.contains(row->first) && row->second.counts.last_seen() + kDirectClockSlack >= first;
      if (renamed) row->second.counts.release(direct_shares_);
      row = renamed ? direct_.erase(row) : std::next(row);
    }
  }
}

FlowRecord::DirectRow& FlowRecord::direct_row(const model::DirectFlow& flow) {
  DirectKey key = direct_key_of(flow);
  if (const auto known = direct_.find(key); known != direct_.end()) return known->second;
  if (direct_.size() >= limits_.direct)
    evict(direct_, direct_shares_, 0, size_after_eviction(limits_.direct));
  ++added_;
  return direct_[std::move(key)];
}

// An agent folds many paths into one template, which then includes their counts.
void FlowRecord::withdraw_folded(const model::FlowKey& wide, const HostShare& share, bool is_new) {
  for (auto row = flows_.upper_bound(group_key(wide));
       row != flows_.end() && in_same_group(row->first, wide);) {
    MergedCounts& counts = row->second.counts;
    bool folded = row->first.path != wide.path && model::covers(wide.path, row->first.path);
    if (folded && !counts.withdraw(share.host, flow_shares_)) {
      // The host may have reported the row to an earlier leader.
      folded = is_new && counts.shares().empty() && counts.first_seen() >= share.first_seen &&
               counts.last_seen() <= share.last_seen;
      if (folded) counts.clear_floor();
    }
    row = folded && counts.shares().empty() && counts.total().count == 0 ? flows_.erase(row) : std::next(row);
  }
}

// An owner with over a quarter of the table loses even callers before the others lose paths.
void FlowRecord::make_room_for_flows() {
  const std::size_t target = size_after_eviction(limits_.flows);
  for (const std::size_t spared : {limits_.flows / 4, std::size_t{0}}) {
    collapse_paths(spared + 1, target);
    evict(flows_, flow_shares_, spared, target);
  }
}

void FlowRecord::collapse_paths(std::size_t owner_rows_min, std::size_t target) {
  if (flows_.size() <= target) return;
  struct Group {
    model::FlowKey key;
    std::size_t rows = 0;
    const std::size_t* owner_rows = nullptr;
  };
  std::map<std::string, std::size_t> owners;
  std::vector<Group> groups;
  for (const auto& [key, row] : flows_) {
    const std::size_t& owner_rows = ++owners[row_owner(key)];
    if (groups.empty() || !in_same_group(groups.back().key, key)) {
      if (!groups.empty() && groups.back().rows == 1) groups.pop_back();
      groups.push_back({group_key(key), 0, &owner_rows});
    }
    ++groups.back().rows;
  }
  std::ranges::stable_sort(groups, std::greater(),
                           [](const Group& group) { return std::pair(*group.owner_rows, group.rows); });
  for (const Group& group : groups)
    if (flows_.size() > target && group.rows > 1 && *group.owner_rows >= owner_rows_min) collapse(group.key);
}

// Replaces the paths of one method and verdict between two services with one row without a path.
void FlowRecord::collapse(const model::FlowKey& group) {
  FlowRow merged;
  merged.collapsed = true;
  for (auto row = flows_.lower_bound(group); row != flows_.end() && in_same_group(row->first, group);) {
    merged.protocol = row->second.protocol;
    merged.counts.absorb(row->second.counts);
    row->second.counts.release(flow_shares_);
    row = flows_.erase(row);
    ++dropped_;
  }
  note_loss({.service = group.destination, .paths = merged.counts.last_seen()});
  flows_.emplace(group, std::move(merged));
}

// Erases the oldest rows of the owners with the most, but never an owner's `spared` newest ones.
template <class Rows>
void FlowRecord::evict(Rows& rows, ShareBudget& budget, std::size_t spared, std::size_t target) {
  if (rows.size() <= target) return;
  using Row = typename Rows::iterator;
  std::vector<std::pair<std::size_t, Row>> ranked;
  ranked.reserve(rows.size());
  for (auto row = rows.begin(); row != rows.end(); ++row) ranked.emplace_back(0, row);
  std::ranges::stable_sort(ranked, std::greater(),
                           [](const auto& one) { return one.second->second.counts.last_seen(); });
  std::map<std::string, std::size_t> owners;
  for (auto& [rank, row] : ranked) rank = owners[row_owner(row->first)]++;
  std::ranges::stable_sort(ranked, {}, [](const auto& one) { return one.first; });
  for (; rows.size() > target && ranked.back().first >= spared; ranked.pop_back()) {
    const Row row = ranked.back().second;
    note_loss({.service = row->first.destination, .callers = row->second.counts.last_seen()});
    row->second.counts.release(budget);
    rows.erase(row);
    ++dropped_;
  }
}

void FlowRecord::note_loss(const RecordLoss& loss) {
  const bool has_room = losses_.size() < kRecordLossesMax || losses_.contains(loss.service);
  const std::string service = has_room ? loss.service : std::string();
  RecordLoss& known = losses_[service];
  known.service = service;
  known.paths = std::max(known.paths, loss.paths);
  known.callers = std::max(known.callers, loss.callers);
}

void FlowRecord::sweep(WallTime now, const HostTest& is_member) {
  const WallTime before = now - model::kFlowKept;
  expire_rows(flows_, flow_shares_, before, is_member);
  expire_rows(direct_, direct_shares_, before, is_member);
  std::erase_if(losses_, [before](const auto& loss) {
    return std::max(loss.second.paths, loss.second.callers) < before;
  });
  if (flows_.size() > limits_.flows / 2) return;
  // There is room for paths again. The hosts' rows will repeat the counts, so only the fact of a call
  // remains.
  for (auto& [key, row] : flows_) {
    if (!std::exchange(row.collapsed, false)) continue;
    const CallCounts total = row.counts.total();
    const auto any = [](std::uint64_t count) { return std::min<std::uint64_t>(count, 1); };
    row.counts.clear_floor();
    row.counts.include({any(total.count), any(total.refused), any(total.audited), any(total.granted)}, {},
                       row.counts.first_seen(), row.counts.last_seen());
  }
}

model::Flow FlowRecord::flow_of(const Flows::value_type& row) {
  const auto& [key, value] = row;
  const CallCounts total = value.counts.total();
  return {.source = key.source,
          .destination = key.destination,
          .protocol = value.protocol,
          .method = key.method,
          .path = key.path,
          .first_seen = value.counts.first_seen(),
          .last_seen = value.counts.last_seen(),
          .count = total.count,
          .refused = total.refused,
          .audited = total.audited,
          .granted = total.granted};
}

model::DirectFlow FlowRecord::direct_flow_of(const DirectFlows::value_type& row) {
  const auto& [key, value] = row;
  const CallCounts total = value.counts.total();
  return {.destination = key.destination,
          .address = value.address,
          .node = key.source.empty() ? std::string() : key.origin,
          .source = key.source,
          .unit = key.unit,
          .first_seen = value.counts.first_seen(),
          .last_seen = value.counts.last_seen(),
          .count = total.count,
          .refused = total.refused,
          .captured = value.captured,
          .same_host = key.same_host};
}

bool FlowRecord::select_flows(std::string_view service, WallTime since, model::FlowsResponse& out) const {
  struct Candidate {
    const Flows::value_type* row = nullptr;
    bool is_first = false;  // of its pair and verdict
    bool selected = false;
  };
  std::vector<Candidate> candidates;
  unsigned verdicts = 0;
  for (const auto& row : flows_) {
    const model::FlowKey& key = row.first;
    if (row.second.counts.last_seen() < since) continue;
    if (!service.empty() && !model::same_name(service, key.source) &&
        !model::same_name(service, key.destination))
      continue;
    const model::FlowKey* previous = candidates.empty() ? nullptr : &candidates.back().row->first;
    if (previous == nullptr || previous->destination != key.destination || previous->source != key.source)
      verdicts = 0;
    const unsigned verdict = 1U << static_cast<unsigned>(key.verdict);
    candidates.push_back({&row, (verdicts & verdict) == 0, false});
    verdicts |= verdict;
  }
  std::size_t selected = 0;
  std::size_t remote = 0;  // callers in peers get half of a response
  for (const bool firsts : {true, false}) {
    for (Candidate& one : candidates) {
      if (one.is_first != firsts || selected == model::kFlowsToldMax) continue;
      if (model::is_peer_key(one.row->first.source) && ++remote > model::kFlowsToldMax / 2) continue;
      one.selected = true;
      ++selected;
    }
  }
  for (const Candidate& one : candidates)
    if (one.selected) out.flows.push_back(flow_of(*one.row));
  out.left_out = candidates.size() - selected;
  return std::ranges::all_of(candidates, [](const Candidate& one) { return one.selected || !one.is_first; });
}

std::vector<model::DirectFlow> FlowRecord::direct_flows(const HostTest& is_current) const {
  std::vector<model::DirectFlow> flows;
  flows.reserve(direct_.size());
  for (const auto& row : direct_) {
    model::DirectFlow& flow = flows.emplace_back(direct_flow_of(row));
    for (const HostShare& share : row.second.counts.shares())
      if (share.open != 0 && is_current(share.host))
        flow.open += std::min(share.open, std::numeric_limits<std::uint32_t>::max() - flow.open);
  }
  return flows;
}

StoredRecord FlowRecord::stored() const {
  StoredRecord record;
  record.flows.reserve(flows_.size());
  for (const auto& row : flows_)
    record.flows.push_back({flow_of(row), row.second.counts.settled(), row.second.collapsed});
  for (const auto& row : direct_) record.direct.push_back({direct_flow_of(row), row.second.counts.settled()});
  for (const auto& [service, loss] : losses_) record.losses.push_back(loss);
  return record;
}

void FlowRecord::load(const StoredRecord& stored) {
  for (const RecordLoss& loss : stored.losses) note_loss(loss);
  for (const StoredFlow& one : stored.flows) {
    const model::FlowKey key = key_of(one.flow);
    if (flows_.size() >= limits_.flows && !flows_.contains(key)) make_room_for_flows();
    FlowRow& row = flow_row(key);
    row.protocol = one.flow.protocol;
    row.collapsed = row.collapsed || one.collapsed;
    row.counts.include(call_counts_of(one.flow), one.settled, one.flow.first_seen, one.flow.last_seen);
  }
  for (const StoredDirectFlow& one : stored.direct) {
    DirectRow& row = direct_row(one.flow);
    if (row.counts.shares().empty()) {
      row.address = one.flow.address;
      row.captured = one.flow.captured;
    }
    row.counts.include({one.flow.count, one.flow.refused}, one.settled, one.flow.first_seen,
                       one.flow.last_seen);
  }
}

}  // namespace mesh::server
