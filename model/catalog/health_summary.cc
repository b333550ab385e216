#include "model/catalog/health_summary.h"

#include <algorithm>
#include <cstdint>
#include <span>
#include <unordered_map>

#include "base/text/utf8.h"
#include "model/acl/credentials.h"
#include "model/names.h"
#include "model/problems/problem_list.h"
#include "model/problems/problem_names.h"
#include "model/service/sidecar.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(SummaryRequest, MESH_SUMMARY_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(ServiceCounts, MESH_SERVICE_COUNTS_FIELDS)
MESH_MESSAGE_TABLE(NodeCounts, MESH_NODE_COUNTS_FIELDS)
MESH_MESSAGE_TABLE(FailingCheck, MESH_FAILING_CHECK_FIELDS)
MESH_MESSAGE_TABLE(HealthSummary, MESH_HEALTH_SUMMARY_FIELDS)

namespace {

template <class Counts>
void count_instance(Counts& counts, const InstanceView& instance) {
  const CheckStatus status = instance.status;
  ++counts.instances;
  if (status == CheckStatus::Critical && std::ranges::any_of(instance.checks, &Check::is_maintenance))
    ++counts.drained;
  if (status == CheckStatus::Passing) ++counts.passing;
  if (status == CheckStatus::Warning) ++counts.warning;
  if (status == CheckStatus::Critical) ++counts.critical;
}

void add_failing_checks(HealthSummary& summary, const Catalog& catalog, Rights& rights, CheckStatus status) {
  for (const Check* check : catalog.checks_in(status)) {
    const Node* node = catalog.node(check->node_id);
    if (node == nullptr || !rights.shows(to_read(AclResource::Node, node->name))) continue;
    if (!check->service_id.empty() && !rights.shows(to_read(AclResource::Service, check->service_name)))
      continue;
    if (++summary.failing_total > kSummaryChecksMax) continue;
    const std::string output =
        shows_credentials(rights, *check, node->name) ? check->output : with_masked_urls(check->output);
    summary.failing.push_back({node->name, check->service_name, check->service_id, check->check_id,
                               check->name.empty() ? check->check_id : check->name, status,
                               std::string(cut_text(output, kSummaryOutputBytesMax))});
  }
}

NodeCounts node_counts(const Catalog& catalog, const Node& node) {
  NodeCounts row{node.name, node.address, catalog.server_on(node.id) != nullptr, CheckStatus::Passing};
  row.version = node.version;
  bool fails = false;
  for (const Check* check : catalog.checks_on(node.id)) {
    if (!check->service_id.empty()) continue;
    row.status = std::min(row.status, check->status);
    if (check->status == CheckStatus::Critical) (check->is_maintenance() ? row.maintenance : fails) = true;
  }
  row.maintenance = row.maintenance && !fails;
  return row;
}

void sort_worst_first(HealthSummary& summary) {
  std::ranges::stable_sort(summary.services, {},
                           [](const ServiceCounts& row) { return std::pair(!row.status, row.status); });
  std::ranges::stable_sort(summary.nodes, {}, [](const NodeCounts& row) {
    return std::tuple(row.status, row.critical == 0, row.warning == 0);
  });
}

struct ProblemEffect {
  std::string_view title;  // of the worst problem
  CheckStatus status = CheckStatus::Passing;
};
using ProblemEffects = std::unordered_map<std::string, ProblemEffect>;  // by folded name

void add_effect(ProblemEffects& effects, std::string_view name, const Problem& problem, CheckStatus status) {
  ProblemEffect& effect = effects.try_emplace(fold_name(name), ProblemEffect{problem.title}).first->second;
  effect.status = std::min(effect.status, status);
}

template <class Counts>
void apply_effects(std::vector<Counts>& rows, const ProblemEffects& effects) {
  for (Counts& row : rows) {
    row.check_status = row.status;
    const auto effect = effects.find(fold_name(row.name));
    if (effect == effects.end()) continue;
    row.problem = effect->second.title;
    if (effect->second.status != CheckStatus::Passing)
      row.status = std::min(row.check_status.value_or(CheckStatus::Passing), effect->second.status);
  }
}

}  // namespace

bool is_sidecar_service(const Catalog& catalog, std::string_view name) {
  const auto is_sidecar = [](const InstanceView& view) { return is_sidecar_row(*view.instance); };
  // One instance settles it for an ordinary service.
  return std::ranges::any_of(catalog.unjoined_instances_of(name, 1), is_sidecar) &&
         std::ranges::all_of(catalog.unjoined_instances_of(name, SIZE_MAX), is_sidecar);
}

bool is_scaled_in(const Catalog& catalog, const RowTable<Member>& members, const std::string& node_id) {
  const Member* member = members.find(node_id);
  if (member == nullptr || !member->ephemeral) return false;
  const Check* health = catalog.check(node_id, kSerfHealth);
  return health != nullptr && health->status == CheckStatus::Critical &&
         health->output == kAgentStoppedOutput;
}

HealthSummary summarize_health(const Catalog& catalog, const SummaryRequest& request, WallTime now,
                               const RowTable<Member>& members) {
  Rights rights = request.viewer.rights(catalog, now);
  HealthSummary summary{.index = catalog.index()};
  std::unordered_map<const Node*, std::size_t> node_rows;
  for (const Node* node : catalog.nodes()) {
    if (request.omit_nodes || !rights.shows(to_read(AclResource::Node, node->name))) continue;
    node_rows[node] = summary.nodes.size();
    summary.nodes.push_back(node_counts(catalog, *node));
  }
  for (ServiceSummary& service : catalog.services()) {
    if (!rights.shows(to_read(AclResource::Service, service.name))) continue;
    if (is_sidecar_service(catalog, service.name)) continue;
    ServiceCounts row{service.name, std::move(service.tags), std::nullopt};
    for (const InstanceView& instance : catalog.instances_of(service.name)) {
      if (!rights.shows(to_read(AclResource::Node, instance.node->name))) continue;
      count_instance(row, instance);
      if (instance.status != CheckStatus::Critical ||
          !is_scaled_in(catalog, members, instance.node->id.text()))
        row.status = std::min(row.status.value_or(instance.status), instance.status);
      const auto node = node_rows.find(instance.node);
      if (node != node_rows.end()) count_instance(summary.nodes[node->second], instance);
    }
    if (row.instances > 0 && !row.status) row.status = CheckStatus::Critical;  // all were scaled in
    if (!request.omit_services) summary.services.push_back(std::move(row));
  }
  sort_worst_first(summary);
  add_failing_checks(summary, catalog, rights, CheckStatus::Critical);
  add_failing_checks(summary, catalog, rights, CheckStatus::Warning);
  summary.filtered = rights.filtered();
  return summary;
}

void add_problems(HealthSummary& summary, const ProblemList* list) {
  summary.traffic_known = list != nullptr && !list->stale && list->unreported_nodes.empty();
  ProblemEffects services, nodes;
  for (const Problem& problem : list == nullptr ? std::span<const Problem>() : list->problems) {
    const CheckStatus status =
        problem.severity == ProblemSeverity::Critical ? CheckStatus::Critical : CheckStatus::Warning;
    // The rows already count failing checks, and only those that the viewer may read.
    const bool is_check = problem.kind == "check";
    const CheckStatus service_status =
        is_check && !problem.has_traffic && problem.rule != "flapping" ? CheckStatus::Passing : status;
    if (!problem.denial) add_effect(services, problem.service, problem, service_status);
    for (const std::string& service : problem.services)
      if (marks_service(problem, service)) add_effect(services, service, problem, service_status);
    add_effect(nodes, problem.node, problem, is_check ? CheckStatus::Passing : status);
  }
  apply_effects(summary.services, services);
  apply_effects(summary.nodes, nodes);
  sort_worst_first(summary);
}

}  // namespace mesh::model
