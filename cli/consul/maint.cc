// Maintenance mode of this host or one of its service instances.
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"

namespace mesh::cli {
namespace {

Status list_maintenance(Invocation& run, Client& client) {
  MESH_TRY(checks, client.get_json("/v1/agent/checks"));
  JsonList rows;
  Table table({"KIND", "ID", "REASON"});
  for (const auto& [check_id, check] : checks.members()) {
    const std::string service = cell(check, "ServiceID");
    if (cell(check, "Type") != "maintenance" || service != run.flag("service", service)) continue;
    const std::string kind = service.empty() ? "node" : "service";
    const std::string id = service.empty() ? cell(check, "Node") : service;
    table.add({kind, id, cell(check, "Notes")});
    rows.emplace_back(JsonMembers{
        {"Kind", JsonValue(kind)}, {"ID", JsonValue(id)}, {"Reason", JsonValue(cell(check, "Notes"))}});
  }
  run.show(JsonValue(rows), rows.empty() ? "nothing is in maintenance mode\n" : table.text());
  return {};
}

Status run_maint(Invocation& run) {
  const bool enable = run.has("enable");
  if (enable && run.has("disable"))
    return error(Code::Invalid, "--enable and --disable are mutually exclusive; specify only one");
  if (run.has("reason") && !enable) return error(Code::Invalid, "--reason requires --enable");
  MESH_TRY_STATUS(reject_empty_flag(run, "service"));
  MESH_TRY(client, run.client());
  if (!enable && !run.has("disable")) return list_maintenance(run, *client);
  const std::string service = run.flag("service");
  const std::string path = service.empty() ? "maintenance" : "service/maintenance/" + url_escape(service);
  MESH_TRY_STATUS(client->call(net::HttpMethod::Put, fmt::format("/v1/agent/{}?enable={}&reason={}", path,
                                                                 enable, url_escape(run.flag("reason")))));
  run.show(JsonValue(true), fmt::format("maintenance mode {} for {}\n", enable ? "enabled" : "disabled",
                                        service.empty() ? "this host" : service));
  return {};
}

}  // namespace

std::vector<Command> maint_commands() {
  return {{.path = "maint",
           .summary = "Show or change maintenance mode on this host",
           .details = "An instance in maintenance mode is removed from DNS and load balancing. The mode\n"
                      "persists across restarts. Without flags, lists what is in maintenance mode.",
           .flags = {{.name = "enable", .help = "enter maintenance mode"},
                     {.name = "disable", .help = "leave maintenance mode"},
                     {.name = "service", .value = "ID", .help = "one service instance (default: the host)"},
                     {.name = "reason", .value = "TEXT", .help = "note shown in the health check"}},
           .examples = {{"meshctl maint --enable --reason 'kernel upgrade'", "stop new traffic to this host"},
                        {"meshctl maint --disable --service web", "return web to service"}},
           .run = run_maint}};
}

}  // namespace mesh::cli
