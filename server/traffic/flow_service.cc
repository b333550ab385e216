#include "server/traffic/flow_service.h"

#include <algorithm>
#include <utility>

#include "base/clock.h"
#include "model/policy/authorize.h"
#include "model/names.h"
#include "model/peering/service_key.h"
#include "model/telemetry/path_template.h"
#include "model/identity/token.h"

namespace mesh::server {

namespace {

constexpr std::size_t kFlowReportBytesMax = 8 * 1024 * 1024;
constexpr DecodeLimits kFlowsMax{.size_max = kFlowReportBytesMax, .memory_max = 4 * kFlowReportBytesMax};
constexpr std::size_t kMethodBytesMax = 32;
constexpr std::size_t kPathBytesMax = model::kTemplateBytesMax + 2;  // with "/*"

// As an agent makes it: it has a text for each, and an intention could be about it.
bool is_sound(const model::Flow& flow) {
  const bool named = model::name_fault(flow.destination).empty() && model::is_valid_caller(flow.source);
  return named && flow.method.size() <= kMethodBytesMax && flow.path.size() <= kPathBytesMax;
}

}  // namespace

FlowService::FlowService(ServiceParts parts) : parts_(std::move(parts)) {
  if (parts_.metrics != nullptr)
    left_out_ = parts_.metrics->counter({"meshd_server_flows_left_out_total", "Flow records from agents that this leader dropped because its table was full."});
}

// What an agent says takes the place of what it has said, so that a call may be made again.
void FlowService::serve(RpcService& rpc) {
  rpc.add<model::FlowReport>(
      {model::kFlowReportPath, Wish::ReportTraffic, retry_safe, rpc.leader(), kFlowsMax},
      this, &FlowService::take);
  rpc.add<model::FlowsRequest>({model::kFlowsPath, Wish::ReadCatalog, retry_safe, rpc.leader(), kFlowsMax},
                               this, &FlowService::read);
}

void FlowService::on_role() {
  const std::uint64_t term = parts_.host.is_leader() ? parts_.host.core().term().value() : 0;
  if (std::exchange(term_, term) == term) return;
  agents_.clear();
  flows_.clear();
  rows_ = remote_rows_ = 0;
}

Result<model::FlowReportResponse> FlowService::take(const Request<model::FlowReport>& request) {
  const Caller& caller = request.caller;
  const model::FlowReport& report = request.message;
  if (report.flows.size() > model::kFlowsOfAgentMax) return error(Code::Invalid, "too many flows in one report ({}, limit {})", report.flows.size(), model::kFlowsOfAgentMax);
  model::FlowReportResponse response;
  response.wants_all = !report.whole && !agents_.contains(caller.node_id);
  if (response.wants_all) return response;
  Agent& agent = agents_.try_emplace(caller.node_id, Agent{static_cast<Node>(agents_.size())}).first->second;
  const WallTime now = wall_now();
  if (report.whole) forget(agent, WallTime::max());
  expire(now);
  const bool any = caller.member == nullptr || caller.kind != net::RpcPeer::Kind::Agent;
  for (const model::Flow& flow : report.flows)
    if (is_sound(flow) && (any || model::service_allowed(caller.member->services, flow.destination))) put(agent, flow, now);
  return response;
}

void FlowService::put(Agent& agent, const model::Flow& flow, WallTime now) {
  const Seen seen{flow.protocol, std::min(flow.first_seen, now), std::min(flow.last_seen, now), flow.count, flow.refused, flow.audited, flow.granted};
  auto at = flows_.find(key_of(flow));
  if (at != flows_.end())
    if (const auto known = at->second.find(agent.node); known != at->second.end()) {
      known->second = seen;
      return;
    }
  if (rows_ >= kReportsKeptMax || agent.rows.size() >= model::kFlowsOfAgentMax) return left_out_.add();
  if (model::is_peer_key(flow.source)) {
    if (remote_rows_ >= kReportsKeptMax / 2) return left_out_.add();
    ++remote_rows_;
  }
  if (at == flows_.end()) at = flows_.try_emplace(key_of(flow)).first;
  at->second.emplace(agent.node, seen);
  agent.rows.push_back(at);
  ++rows_;
}

void FlowService::forget(Agent& agent, WallTime before) {
  rows_ -= std::erase_if(agent.rows, [&](Flows::iterator row) {
    const auto seen = row->second.find(agent.node);
    if (seen->second.last >= before) return false;
    row->second.erase(seen);
    if (model::is_peer_key(row->first.source)) --remote_rows_;
    if (row->second.empty()) flows_.erase(row);
    return true;
  });
}

void FlowService::expire(WallTime now) {
  if (now < next_expiry_) return;
  next_expiry_ = now + kFlowsExpiredEvery;
  for (auto& [id, agent] : agents_) forget(agent, now - model::kFlowKept);
}

model::Flow FlowService::sum_of(const model::FlowKey& key, const std::map<Node, Seen>& nodes) {
  model::Flow sum;
  sum.destination = key.destination;
  sum.source = key.source;
  sum.method = key.method;
  sum.path = key.path;
  sum.first_seen = WallTime::max();
  for (const auto& [node, seen] : nodes) {
    sum.protocol = seen.protocol;
    sum.first_seen = std::min(sum.first_seen, seen.first);
    sum.last_seen = std::max(sum.last_seen, seen.last);
    sum.count += seen.count;
    sum.refused += seen.refused;
    sum.audited += seen.audited;
    sum.granted += seen.granted;
  }
  return sum;
}

Result<model::FlowsResponse> FlowService::read(const Request<model::FlowsRequest>& request) {
  const model::FlowsRequest& asked = request.message;
  const WallTime since = asked.since == Duration{} ? WallTime{} : wall_now() - asked.since;
  model::FlowsResponse response;
  std::size_t remote = 0;
  for (const auto& [key, nodes] : flows_) {
    if (!asked.service.empty() && !model::same_name(asked.service, key.source) && !model::same_name(asked.service, key.destination)) continue;
    if (std::none_of(nodes.begin(), nodes.end(), [&](const auto& each) { return each.second.last >= since; })) continue;
    const bool over_share = model::is_peer_key(key.source) && ++remote > model::kFlowsToldMax / 2;
    if (!over_share && response.flows.size() < model::kFlowsToldMax) response.flows.push_back(sum_of(key, nodes));
    else ++response.left_out;
  }
  return response;
}

}  // namespace mesh::server
