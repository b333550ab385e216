#include "model/telemetry/flow.h"

#include <algorithm>

#include "model/names.h"
#include "model/peering/service_key.h"
#include "model/policy/authorize.h"
#include "model/telemetry/path_template.h"

namespace mesh::model {

MESH_ENUM_TABLE(CurrentVerdict, MESH_CURRENT_VERDICT_VALUES)
MESH_MESSAGE_TABLE(Flow, MESH_FLOW_FIELDS)
MESH_MESSAGE_TABLE(FlowReport, MESH_FLOW_REPORT_FIELDS)
MESH_MESSAGE_TABLE(FlowReportResponse, MESH_FLOW_REPORT_RESPONSE_FIELDS)
MESH_MESSAGE_TABLE(FlowsRequest, MESH_FLOWS_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(FlowsResponse, MESH_FLOWS_RESPONSE_FIELDS)

Verdict verdict_of(const Flow& flow) { return flow.refused != 0 ? Verdict::Refused : flow.granted != 0 ? Verdict::Granted : Verdict::Allowed; }

bool is_valid_caller(std::string_view text) {
  if (is_person_source(text)) return check_principal_name(text).ok();
  const ServiceKey key = ServiceKey::parse(text);
  const std::size_t prefix = is_node_source(key.name) ? kNodeSourcePrefix.size() : 0;
  return (key.is_local() || is_dns_label(key.peer)) && name_fault(std::string_view(key.name).substr(prefix)).empty();
}

FlowKey key_of(const Flow& flow) { return {flow.destination, flow.source, flow.method, verdict_of(flow), flow.path}; }

void add_flow(Flow& into, const Flow& more) {
  into.first_seen = std::min(into.first_seen, more.first_seen);
  into.last_seen = std::max(into.last_seen, more.last_seen);
  into.count += more.count;
  into.refused += more.refused;
  into.audited += more.audited;
  into.granted += more.granted;
}

std::vector<Flow> pairs_of(const std::vector<Flow>& flows) {
  std::map<FlowKey, Flow> pairs;
  for (Flow flow : flows) {
    flow.method.clear();
    flow.path.clear();
    const auto [at, fresh] = pairs.try_emplace(FlowKey{flow.destination, flow.source, {}, {}, {}}, flow);
    if (fresh) continue;
    add_flow(at->second, flow);
    at->second.protocol = std::max(at->second.protocol, flow.protocol);
  }
  std::vector<Flow> out;
  for (auto& [key, flow] : pairs) out.push_back(std::move(flow));
  return out;
}

FlowTable::FlowTable(std::size_t rows_max, const std::vector<Flow>& kept) : rows_max_(rows_max) {
  for (const Flow& flow : kept)
    if (rows_.size() < rows_max_) rows_.emplace(key_of(flow), Row{flow, ++revision_});
  added_at_ = revision_;
}

// A count of 0 stands for a connection or request that is still open. It was counted when it began.
void FlowTable::change(Row& row, const Flow& seen) {
  if (seen.count != 0) add_flow(row.flow, seen);
  row.flow.last_seen = std::max(row.flow.last_seen, seen.last_seen);
  row.revision = ++revision_;
}

FlowTable::Group FlowTable::group_of(const FlowKey& key) {
  Group group;
  const auto same = [&](const FlowKey& other) {
    return other.destination == key.destination && other.source == key.source && other.method == key.method && other.verdict == key.verdict;
  };
  for (auto at = rows_.lower_bound({key.destination, key.source, key.method, key.verdict, {}}); at != rows_.end() && same(at->first); ++at) group.push_back(at);
  return group;
}

void FlowTable::add(const Flow& seen) {
  FlowKey key = key_of(seen);
  if (const auto known = rows_.find(key); known != rows_.end()) return change(known->second, seen);
  if (!seen.path.empty())
    for (const auto& row : group_of(key))
      if (row->first.path.find('*') != std::string::npos && covers(row->first.path, seen.path)) return change(row->second, seen);
  if (rows_.size() >= rows_max_) make_room();
  added_at_ = ++revision_;
  Flow& added = rows_.emplace(key, Row{seen, revision_}).first->second.flow;
  added.count = std::max<std::uint64_t>(added.count, 1);  // an open one whose row was lost, or whose verdict has changed
  if (!seen.path.empty()) fold(group_of(key), seen.path);
}

void FlowTable::fold(const Group& group, std::string_view added) {
  std::vector<std::string_view> paths;
  for (const auto& row : group)
    if (!row->first.path.empty()) paths.push_back(row->first.path);
  if (!needs_folding(paths, added)) return;
  ++folds_;
  const auto folded = fold_paths(std::vector<std::string>(paths.begin(), paths.end()));
  for (const auto& row : group) {
    const auto to = folded.find(row->first.path);
    if (to != folded.end() && to->second != to->first) turn(row, to->second);
  }
}

void FlowTable::turn(const Rows::iterator& row, const std::string& path) {
  Flow flow = std::move(row->second.flow);
  rows_.erase(row);
  flow.path = path;
  gone_at_ = ++revision_;
  const auto [at, fresh] = rows_.try_emplace(key_of(flow), Row{flow, revision_});
  if (!fresh) change(at->second, flow);
}

// Callers in other sites cannot push the local ones out of their half of the table.
void FlowTable::make_room() {
  const auto is_remote = [](const auto& row) { return is_peer_key(row.first.source); };
  const bool spare_local = static_cast<std::size_t>(std::ranges::count_if(rows_, is_remote)) >= rows_max_ / 2;
  const auto rank = [&](const auto& row) { return std::pair(spare_local && !is_remote(row), row.second.flow.last_seen); };
  std::vector<std::pair<std::pair<bool, WallTime>, Rows::iterator>> ranked;
  ranked.reserve(rows_.size());
  for (auto row = rows_.begin(); row != rows_.end(); ++row) ranked.emplace_back(rank(*row), row);
  // Evicting a batch spreads the cost of this scan over many new rows.
  const auto end = ranked.begin() + static_cast<std::ptrdiff_t>(std::max<std::size_t>(1, ranked.size() / 32));
  std::nth_element(ranked.begin(), end, ranked.end(), [](const auto& a, const auto& b) { return a.first < b.first; });
  for (auto row = ranked.begin(); row != end; ++row, ++left_out_) rows_.erase(row->second);
  gone_at_ = ++revision_;
}

void FlowTable::forget(WallTime before) {
  if (std::erase_if(rows_, [before](const auto& row) { return row.second.flow.last_seen < before; }) != 0) gone_at_ = ++revision_;
}

std::vector<Flow> FlowTable::rows(std::uint64_t after) const {
  std::vector<Flow> out;
  for (const auto& [key, row] : rows_)
    if (row.revision > after) out.push_back(row.flow);
  return out;
}

}  // namespace mesh::model
