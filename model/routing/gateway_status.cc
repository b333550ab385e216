#include "model/routing/gateway_status.h"

#include "base/schema/message_json.h"
#include "model/routing/gateway.h"

namespace mesh::model {
namespace {

struct StatusCondition {
  std::string_view type;
  bool holds;
  std::string_view reason;
  std::string_view message;
};

// `gateway` and `listener` name the resource that the condition is about, if any.
void write_condition(JsonWriter& out, const StatusCondition& condition, const std::string& gateway = {},
                     const std::string& listener = {}) {
  const auto write = [&out](std::string_view name, std::string_view value) {
    out.key(name);
    out.string(value);
  };
  out.begin_object();
  write("Type", condition.type);
  write("Status", condition.holds ? "True" : "False");
  write("Reason", condition.reason);
  write("Message", condition.message);
  if (!gateway.empty()) {
    out.key("Resource");
    write_json(out, EntryReference{std::string(enum_text(ConfigKind::ApiGateway)), gateway, listener});
  }
  out.end_object();
}

void write_route_conditions(JsonWriter& out, const Catalog& catalog, const ConfigEntry& route) {
  if (route.rules.empty() && route.services.empty())
    write_condition(out, {"Accepted", false, "NoUpstreamServicesTargeted", "the route has no rules"});
  else
    write_condition(out, {"Accepted", true, "Accepted", "the route is valid"});
  for (const EntryReference& parent : route.parents) {
    const Status bound = check_binding(catalog, route, parent);
    StatusCondition condition{"Bound", true, "Bound", "the route is attached to the gateway"};
    if (!bound.ok()) {
      const bool exists = catalog.config_entry(ConfigKind::ApiGateway, parent.name) != nullptr;
      condition = {"Bound", false, exists ? "FailedToBind" : "GatewayNotFound", bound.error().message};
    }
    write_condition(out, condition, parent.name, parent.section_name);
  }
}

}  // namespace

void write_gateway_status(JsonWriter& out, const Catalog& catalog, const ConfigEntry& entry) {
  if (!defines_gateway_ports(entry.kind) || entry.kind == ConfigKind::IngressGateway) return;
  out.key("Status");
  out.begin_object();
  out.key("Conditions");
  out.begin_list();
  if (entry.kind == ConfigKind::ApiGateway)
    write_condition(out, {"Accepted", true, "Accepted", "the gateway is valid"});
  else
    write_route_conditions(out, catalog, entry);
  for (const GatewayListener& listener : entry.listeners)  // a write that causes a conflict is rejected
    write_condition(out, {"Conflicted", false, "NoConflict", "the listener's routes do not conflict"},
                    entry.name, listener.name);
  out.end_list();
  out.end_object();
}

}  // namespace mesh::model
