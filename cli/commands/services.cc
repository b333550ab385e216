#include <fmt/ranges.h>

#include <algorithm>
#include <set>

#include "base/os/file.h"
#include "base/schema/message_json.h"
#include "base/text/yaml.h"
#include "cli/commands/commands.h"
#include "cli/hints.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "cli/protect/states.h"
#include "cli/self.h"
#include "model/config/config.h"
#include "model/names.h"
#include "model/peering/service_key.h"
#include "model/service/sidecar.h"

namespace mesh::cli {
namespace {

constexpr ByteCount kDefinitionBytesMax{4 * 1024 * 1024};

// The worst status of an instance's checks, as Consul's aggregate has it.
std::string_view worst_of(const JsonValue& checks) {
  for (const std::string_view status : {"critical", "warning"})
    for (const JsonValue& check : checks.items())
      if (cell(check, "Status") == status) return status;
  return "passing";
}

// Explains what the STATUS column does not reflect. Empty if it is complete and current.
std::string service_health_caveat(const Result<JsonValue>& summary) {
  if (!summary.ok()) return "Health is unknown: " + summary.error().message;
  if (summary->at("Stale").boolean().value_or(false))
    return fmt::format("STATUS is {} s old: {}", summary->unsigned_at("AgeSeconds"), summary->string_at("StaleReason"));
  if (summary->at("TrafficKnown").boolean().value_or(false)) return {};
  return "STATUS may miss failing calls; traffic data is unavailable or incomplete.";
}

std::string services_with_health(Invocation& run, const JsonValue& services) {
  const Result<JsonValue> summary = run.get_json("/v1/mesh/summary?only=services");
  std::map<std::string, const JsonValue*> by_name;
  if (summary.ok())
    for (const JsonValue& row : summary->at("Services").items()) by_name[model::fold_name(row.string_at("Name"))] = &row;
  const ProtectionStates protection(run);
  Table table({"NAME", "STATUS", "PASSING", "PROTECTION", "TAGS", "PROBLEM"});
  table.order_on_terminal(RowOrder::WorstFirst);
  for (const auto& [name, tags] : services.members()) {
    const auto found = by_name.find(model::fold_name(name));
    if (found == by_name.end() || found->second->string_at("Status").empty()) {
      table.add({name, "unknown", "-", protection.state(name), joined(tags, ","), ""});
      continue;
    }
    const JsonValue& row = *found->second;
    table.add({name, row.string_at("Status"), fmt::format("{}/{}", row.unsigned_at("Passing"), row.unsigned_at("Instances")),
               protection.state(name), joined(tags, ","), row.string_at("Problem")});
  }
  return table.text() + layout_note(service_health_caveat(summary), Tone::Warning, terminal());
}

Status list_services(Invocation& run) {
  MESH_TRY(services, run.get_json("/v1/catalog/services?registered"));
  if (terminal().interactive && !run.json()) {
    run.print(services_with_health(run, services));
    warn_of_problems(run, "");
    return {};
  }
  JsonList rows;
  Table table({"NAME", "TAGS"});
  const ProtectionStates protection = run.json() ? ProtectionStates(run) : ProtectionStates();
  for (const auto& [name, tags] : services.members()) {
    table.add({name, joined(tags, ",")});
    rows.push_back(JsonValue(JsonMembers{{"Name", JsonValue(name)}, {"Tags", tags}, {"Protection", JsonValue(protection.state(name))}}));
  }
  run.show(JsonValue(std::move(rows)), table.text());
  warn_of_problems(run, "", ProblemScope::CallsOrCritical);  // this table has no STATUS
  return {};
}

std::string instance_address(const JsonValue& entry, const JsonValue& service) {
  const std::string own = cell(service, "Address");
  return own.empty() ? cell(entry.at("Node"), "Address") : own;
}

// Empty if the instance has none.
std::string direct_port_cell(const JsonValue& entry) {
  const JsonValue& addresses = entry.at("Service").at("TaggedAddresses");
  return cell(addresses.at(model::kDirectAddressTag), "Port");
}

// Such as "web.mesh:8080", for each TCP port. Empty if the agent does not tell its domain.
std::vector<std::string> dial_addresses(Client& client, const model::ServiceKey& key, const JsonValue& entries) {
  const std::string peer = std::string(client.datacenter());
  client.set_datacenter({});
  const auto settings = client.get_json("/v1/mesh/ui");
  std::string domain = settings.ok() ? settings->string_at("Domain") : "";
  if (domain.empty())
    if (const auto self = read_self(client); self.ok()) domain = self->domain;
  client.set_datacenter(peer);
  if (domain.empty()) return {};
  const bool is_local = peer.empty() || (settings.ok() && model::same_name(peer, settings->string_at("Datacenter")));
  const std::string_view infix = model::is_reserved_name(key.name) ? "virtual." : "";
  const std::string host = model::fold_name(fmt::format("{}.{}{}{}", key.name, infix, is_local ? "" : peer + ".", domain));
  std::set<std::uint64_t> ports;
  for (const JsonValue& entry : entries.items()) {
    if (!model::is_mesh_name(key.name, !direct_port_cell(entry).empty())) continue;
    const JsonValue& service = entry.at("Service");
    if (service.at("Ports").items().empty()) ports.insert(service.unsigned_at("Port"));
    for (const JsonValue& port : service.at("Ports").items())
      ports.insert(port.unsigned_at(port.unsigned_at("MeshPort") != 0 ? "MeshPort" : "Port"));
  }
  std::vector<std::string> addresses;
  for (const std::uint64_t port : ports)
    if (port != 0) addresses.push_back(fmt::format("{}:{}", host, port));
  return addresses;
}

Status show_service(Invocation& run) {
  MESH_TRY(client, run.client());
  const std::string& name = run.argument(0);
  const auto key = run.has("dc") ? model::ServiceKey{.name = name} : model::ServiceKey::parse(name);
  if (!key.is_local()) client->set_datacenter(key.peer);
  MESH_TRY(entries, client->get_json("/v1/health/service/" + url_escape(key.name) + (run.has("stale") ? "?stale" : "")));
  if (entries.items().empty()) return no_such_service(*client, name);
  if (run.json()) {
    run.print_json(entries);
    return {};
  }
  const bool has_direct_ports =
      std::ranges::any_of(entries.items(), [](const JsonValue& entry) { return !direct_port_cell(entry).empty(); });
  std::vector<std::string> heads{"ID", "NODE", "ADDRESS", "PORT", "STATUS", "OWNER", "TAGS"};
  if (has_direct_ports) heads.emplace_back("DIRECT");
  Table table(std::move(heads));
  table.order_on_terminal(RowOrder::WorstFirst);
  for (const JsonValue& entry : entries.items()) {
    const JsonValue* service = entry.find("Service");
    const JsonValue* node = entry.find("Node");
    if (service == nullptr || node == nullptr) return error(Code::Internal, "the agent's response has no Service or Node");
    std::vector<std::string> cells{cell(*service, "ID"), cell(*node, "Node"), instance_address(entry, *service), cell(*service, "Port"),
                                   std::string(worst_of(entry.at("Checks"))), cell(*service, "Owner"), joined(service->at("Tags"), ",")};
    if (has_direct_ports) cells.push_back(direct_port_cell(entry));
    table.add(std::move(cells));
  }
  run.print(table.text());
  if (key.is_local()) warn_of_problems(run, name);
  const bool interactive = terminal().interactive;
  const std::vector<std::string> addresses = interactive || !run.has("watch") ? dial_addresses(*client, key, entries) : std::vector<std::string>();
  if (addresses.empty()) return {};
  const std::string line = printable(fmt::format("Address to dial: {}", fmt::join(addresses, ", "))) + "\n";
  if (interactive) run.print("\n" + line + (key.is_local() ? ProtectionStates(run).line(name) : ""));
  else fmt::print(stderr, "{}", line);  // programs parse the table
  return {};
}

// The API drops these fields, which would leave a service at the wrong address or without its check.
Status omit_file_settings(model::ServiceFile& file) {
  const auto needs_file = [](const model::CheckDefinition& check) { return !check.listener.empty() || !check.socket_path.empty(); };
  bool needed = std::ranges::any_of(file.checks, needs_file);
  for (model::ServiceDefinition& service : file.services) {
    const bool has_port = service.port != 0 || !service.ports.empty();
    needed = needed || (has_port && !service.socket_path.empty()) || std::ranges::any_of(model::checks_of(service), needs_file);
    if (service.connect.sidecar && !std::exchange(service.connect.sidecar->proxy.socket_path, {}).empty())
      file.warnings.push_back(service.name + ": local_service_socket_path has no effect outside conf.d");
  }
  if (!needed) return {};
  return error(Code::Invalid, "socket_path and listener checks cannot be registered through the API; move the file to /etc/meshd/conf.d and run 'meshctl reload'");
}

Status register_file(Invocation& run) {
  const std::string& path = run.argument(0);
  MESH_TRY(text, read_input_file(path, kDefinitionBytesMax));
  MESH_TRY(file, model::read_service_file(text, path));
  MESH_TRY_STATUS(omit_file_settings(file));
  print_warnings(file.warnings);
  MESH_TRY(client, run.client());
  JsonList done;
  for (const model::ServiceDefinition& service : file.services) {
    const std::string& name = service.name;
    MESH_TRY(answer, client->call(net::HttpMethod::Put, "/v1/agent/service/register", to_json(service))
                         .context("while registering '{}'", name));
    if (const auto warning = answer.headers.get("X-Mesh-Warning")) print_warnings({fmt::format("{}: {}", name, *warning)});
    done.push_back(JsonValue(name));
    if (!run.json()) run.print(fmt::format("registered {}\n", name));
  }
  for (const model::CheckDefinition& check : file.checks) {
    const std::string& id = check.check_id.empty() ? check.name : check.check_id;
    MESH_TRY_STATUS(client->call(net::HttpMethod::Put, "/v1/agent/check/register", to_json(check))
                        .context("while registering check '{}'", id));
    if (!run.json()) run.print(fmt::format("registered check {}\n", id));
  }
  if (run.json()) run.print_json(JsonValue(std::move(done)));
  return {};
}

Status deregister(Invocation& run) {
  const std::string& id = run.argument(0);
  MESH_TRY(answer, run.call(net::HttpMethod::Put, "/v1/agent/service/deregister/" + url_escape(id)));
  run.show(JsonValue(id), fmt::format("deregistered {}\n", id));
  return {};
}

}  // namespace

std::vector<Command> services_commands() {
  return {
      {.path = "services list",
       .summary = "List services and their tags",
       .details = "On a terminal, also shows each service's status, passing instances and worst\n"
                  "problem, worst first. Scripts can get these from 'meshctl summary'.",
       .flags = {watch_flag(), dc_flag()},
       .examples = {{"meshctl services list", "list every service in the catalog"}},
       .run = list_services},
      services_import_command(),
      {.path = "services show",
       .summary = "List a service's instances, their health and the address to dial",
       .arguments = {{.name = "SERVICE", .help = "name of the service, or peer/PEER/SERVICE"}},
       .flags = {watch_flag(), {.name = "stale", .help = "use the agent's cached catalog, even without a leader"}, dc_flag()},
       .examples = {{"meshctl services show web", "print one line per instance of web"}},
       .run = show_service},
      {.path = "services register",
       .summary = "Register services and checks from a file with the local agent",
       .details = "The file has a 'services:' list, as in conf.d. Registering a service again\n"
                  "replaces it. See docs/services.md.",
       .arguments = {{.name = "FILE", .help = "YAML, JSON or HCL file, in meshd's or Consul's format"}},
       .examples = {{"meshctl services register web.yaml", "register the services defined in web.yaml"}},
       .run = register_file},
      {.path = "services deregister",
       .summary = "Deregister a service instance on this host",
       .arguments = {{.name = "SERVICE", .help = "instance ID, which defaults to the service name"}},
       .examples = {{"meshctl services deregister web-1", "remove the instance web-1 from this host"}},
       .run = deregister},
  };
}

}  // namespace mesh::cli
