#include "server/traffic/flow_coverage.h"

#include <algorithm>
#include <set>

#include "base/text/time_text.h"
#include "model/releases.h"
#include "model/service/port_ranges.h"
#include "model/service/udp_ports.h"

namespace mesh::server {
namespace {

bool accepts_calls(const model::ServiceInstance& instance) {
  return !instance.ports.empty() || model::has_udp_ports(instance) ||
         !model::reported_ranges(instance).empty();
}

bool is_terminating_gateway(const model::ServiceInstance& instance) {
  return instance.kind == model::ServiceKind::TerminatingGateway;
}

std::string host_gap_text(const FlowContext& context, const FlowReporters& reporters,
                          const model::Node& node) {
  if (context.is_down(node.id.text()))
    return fmt::format("the agent on {} has stopped or failed, so recent calls to that host are unknown",
                       node.name);
  if (node.mesh_port == 0) return {};  // it has no proxy, and sends no reports
  const auto reporter = reporters.find(node.id.text());
  if (reporter == reporters.end())
    return fmt::format("{} has not reported to the current leader yet, which can take a minute", node.name);
  if (!is_reporting(context, *reporter))
    return fmt::format("{} has not reported since {}", node.name,
                       format_time(floor<seconds>(reporter->second.reported_at)));
  if (!model::host_supports(node, model::kCallerRecordLevel))
    return fmt::format(
        "{} runs release {}, which does not record direct connections, and dates an open "
        "mesh connection by its start",
        node.name, node.version);
  return {};
}

}  // namespace

const model::Member* FlowContext::member(std::string_view node_id) const {
  const model::Member* found = members.find(node_id);
  return found == nullptr || found->revoked_at ? nullptr : found;
}

bool FlowContext::is_down(std::string_view node_id) const {
  const model::Check* health = catalog.check(node_id, model::kSerfHealth);
  return health != nullptr && health->status == model::CheckStatus::Critical;
}

bool is_reporting(const FlowContext& context, const FlowReporters::value_type& host) {
  return context.steady_now - host.second.steady_reported_at <= kFlowSilenceMax &&
         context.member(host.first) != nullptr && !context.is_down(host.first);
}

std::vector<const model::Node*> recording_hosts(const FlowContext& context, std::string_view service) {
  std::set<const model::Node*> of_service;
  bool is_external = false;  // then a terminating gateway records its calls
  if (!service.empty() && !model::is_peer_key(service)) {
    for (const model::InstanceView& view : context.catalog.instances_of(service)) {
      is_external = is_external || context.member(view.node->id.text()) == nullptr;
      if (accepts_calls(*view.instance)) of_service.insert(view.node);
    }
  }
  const auto records = [&](const model::ServiceInstance* instance) {
    return is_terminating_gateway(*instance) || (service.empty() && accepts_calls(*instance));
  };
  std::vector<const model::Node*> hosts = context.catalog.nodes();
  std::erase_if(hosts, [&](const model::Node* node) {
    if (context.member(node->id.text()) == nullptr) return true;
    if (of_service.contains(node)) return false;
    return !(service.empty() || is_external) ||
           std::ranges::none_of(context.catalog.instances_on(node->id.text()), records);
  });
  return hosts;
}

void add_host_gaps(const FlowContext& context, const FlowReporters& reporters,
                   const std::vector<const model::Node*>& hosts, model::RecordCoverage& coverage) {
  for (const model::Node* node : hosts)
    if (std::string text = host_gap_text(context, reporters, *node); !text.empty())
      coverage.gaps.push_back({.node = node->name, .text = std::move(text)});
}

void add_loss_gaps(const FlowRecord::Losses& losses, std::string_view service, WallTime since,
                   model::RecordCoverage& coverage) {
  for (const auto& [name, loss] : losses) {
    if (!service.empty() && !name.empty() && !model::same_name(name, service)) continue;
    const bool paths_only = loss.callers < since;
    const WallTime until = paths_only ? loss.paths : loss.callers;
    if (until < since) continue;
    coverage.gaps.push_back(
        {.text = fmt::format("a full table dropped {} of {} that were last seen up to {}",
                             paths_only ? "paths" : "callers", name.empty() ? "several services" : name,
                             format_time(floor<seconds>(until))),
         .service = name,
         .paths_only = paths_only});
  }
}

void add_direct_coverage(const FlowContext& context, const FlowReporters& reporters,
                         const std::vector<model::HostPorts>& ports, std::string_view service,
                         model::RecordCoverage& coverage) {
  if (model::is_peer_key(service)) return;
  std::map<std::pair<std::string, std::string>, const model::HostPorts*> reported;
  for (const model::HostPorts& row : ports)
    reported.emplace(std::pair(model::fold_name(row.service), model::fold_name(row.node)), &row);
  const auto judge = [&](const std::string& name) {
    WallTime since{};
    for (const model::InstanceView& view : context.catalog.instances_of(name)) {
      if (view.instance->ports.empty()) continue;
      const auto row = reported.find({model::fold_name(name), model::fold_name(view.node->name)});
      const model::HostPorts* host = row == reported.end() ? nullptr : row->second;
      if (host == nullptr && context.member(view.node->id.text()) != nullptr &&
          !host_gap_text(context, reporters, *view.node).empty())
        continue;
      if (host == nullptr ||
          (host->counted_since == WallTime() && !host->all_local && host->exposure != model::Exposure::Mesh))
        return coverage.uncounted.push_back(name);
      since = std::max(since, host->counted_since);
    }
    coverage.direct_since = std::max(coverage.direct_since, since);
  };
  if (!service.empty()) return judge(std::string(service));
  for (const model::ServiceSummary& one : context.catalog.services()) {
    if (coverage.uncounted.size() == model::kFlowsToldMax)
      return coverage.gaps.push_back(
          {.text = "too many services count no direct connections to list them all"});
    judge(one.name);
  }
}

void limit_gaps(model::RecordCoverage& coverage) {
  std::vector<model::RecordGap>& gaps = coverage.gaps;
  std::ranges::stable_sort(gaps, {}, &model::RecordGap::paths_only);
  if (gaps.size() <= kRecordGapsMax) return;
  model::RecordGap& last = gaps[kRecordGapsMax - 1];
  last = {.text = fmt::format("{} more hosts or services have such gaps", gaps.size() - kRecordGapsMax + 1),
          .paths_only = last.paths_only};
  gaps.resize(kRecordGapsMax);
}

}  // namespace mesh::server
