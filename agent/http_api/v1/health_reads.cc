// Handlers that read checks; instances with theirs: catalog_reads.cc.
#include <algorithm>

#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/shapes.h"
#include "model/names.h"

namespace mesh::agent {
namespace {

struct CheckOnNode {
  const model::Check* check;
  const model::Node* node;
};

// Consul's order: by node name, then by check ID.
bool is_listed_before(const CheckOnNode& a, const CheckOnNode& b) {
  return a.node == b.node ? model::NameLess()(a.check->check_id, b.check->check_id)
                          : model::NameLess()(a.node->name, b.node->name);
}

void write_checks(Reading& reading, const Selection& selection, const std::vector<const model::Check*>& checks) {
  if (reading.defer(checks.size())) return;
  std::vector<CheckOnNode> rows;
  for (const model::Check* check : checks) {
    const model::Node* node = reading.catalog().node(check->node_id);
    if (node != nullptr && reading.shows(*node, *check) && selection.has(*node)) rows.push_back({check, node});
  }
  std::sort(rows.begin(), rows.end(), is_listed_before);
  reading.nearness().sort(rows, [](const CheckOnNode& row) { return std::string_view(row.node->id); });
  JsonWriter& out = reading.json();
  out.begin_list();
  for (const CheckOnNode& row : rows) {
    const model::ServiceInstance* instance = reading.catalog().instance(row.node->id, row.check->service_id);
    selection.write(
        out, [&](JsonWriter& json) { write_check(json, reading.rights(), *row.check, row.node->name, instance, import_label(reading)); });
  }
  out.end_list();
}

Result<std::optional<model::CheckStatus>> state_of(const std::string& text) {
  if (text == "any") return std::optional<model::CheckStatus>();
  if (const auto status = enum_from_text<model::CheckStatus>(text)) return status;
  return error(Code::Invalid, "state: \"{}\" is not any, passing, warning or critical", text);
}

}  // namespace

Status handlers::health_node(Reading& reading) {
  const std::string& name = reading.argument(0);
  reading.use_node(name);
  if (!reading.newer(std::max(reading.catalog().node_checks_index(name), reading.target().query.has("filter") ? reading.catalog().node_index(name) : 0))) return {};
  MESH_TRY(selection, Selection::of(reading));
  const model::Node* node = reading.catalog().find_node(name);
  write_checks(reading, selection,
               node != nullptr ? reading.catalog().checks_on(node->id) : std::vector<const model::Check*>());
  return {};
}

Status handlers::health_checks(Reading& reading) {
  const std::string_view service = reading.service();
  reading.use_service(service);
  reading.use_near();
  if (!reading.newer(reading.catalog().service_health_index(service)) || reading.defer(reading.catalog().instance_count(service))) return {};
  MESH_TRY(selection, Selection::of(reading));
  write_checks(reading, selection, reading.catalog().checks_of_service(service));
  return {};
}

Status handlers::health_state(Reading& reading) {
  const bool unknown = reading.argument(0) == "unknown";  // Consul documents this state, but no check has it
  MESH_TRY(state, state_of(unknown ? std::string("any") : reading.argument(0)));
  // What a selection looks at may change while no check does.
  const bool selects = reading.target().query.has("filter") || reading.target().query.has("node-meta");
  const std::uint64_t checks = reading.catalog().checks_index();
  if (!reading.newer(selects ? std::max(checks, reading.catalog().instances_index()) : checks)) return {};
  MESH_TRY(selection, Selection::of(reading));
  write_checks(reading, selection, unknown ? std::vector<const model::Check*>() : reading.catalog().checks_in(state));
  return {};
}

}  // namespace mesh::agent
