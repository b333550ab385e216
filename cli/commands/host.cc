// Making a mesh, and bringing this host into one or out of it. The daemon does it; systemd, where it runs, starts it.
#include "cli/commands/host.h"

#include <fmt/ranges.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <map>

#include "base/text/shell.h"
#include "cli/adopt/ending_captures.h"
#include "cli/commands/commands.h"
#include "cli/config_files.h"
#include "cli/fence.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "cli/program.h"
#include "cli/stopped_agent.h"
#include "model/config/config.h"

namespace mesh::cli {
namespace {

constexpr std::string_view kAgentUnit = "meshd.service";
constexpr std::string_view kServerUnit = "meshd-server.service";
constexpr std::string_view kSteerUnit = "meshd-steer.service";

const std::vector<Flag>& place_flags() {
  static const std::vector<Flag> flags = {
      {.name = "config", .value = "FILE", .help = "configuration file (default: /etc/meshd/meshd.yaml)"},
      {.name = "conf-dir", .value = "DIR", .help = "configuration directory (default: /etc/meshd/conf.d)"},
      {.name = "data-dir", .value = "DIR", .help = "directory for keys and state (default: /var/lib/meshd)"},
      {.name = "node", .value = "NAME", .help = "node name (default: the host name up to its first dot)"},
      {.name = "bind", .value = "IP", .help = "address that other hosts connect to (default: from the default route)"},
      {.name = "no-start", .help = "do not start or stop systemd units"}};
  return flags;
}

Flag consul_config_flag() {
  return {.name = "consul-config", .value = "PATH", .help = "the daemon's --consul-config, which has the node name and tokens; repeatable", .repeated = true};
}

bool systemd_runs() {
  struct stat info{};
  return stat("/run/systemd/system", &info) == 0;
}

Status systemctl(std::vector<std::string> words) {
  MESH_TRY(output, run_program("/usr/bin/systemctl", words));
  if (output.exit_status == 0) return {};
  return error(Code::Internal, "systemctl {} failed: {}", words.front(), output.err);
}

// What happened to the unit, or what is left to do, as a line for the user.
Result<std::string> start_unit(const Invocation& run, std::string_view unit) {
  if (!systemd_runs())
    return fmt::format("Next: run 'meshd {}' and 'meshd-steer serve' yourself, because systemd is not running", unit == kServerUnit ? "server" : "agent");
  if (run.has("no-start")) return fmt::format("Next: start it with 'systemctl enable --now {}'", unit);
  MESH_TRY_STATUS(systemctl({"enable", "--now", std::string(unit)}));
  return fmt::format("{} is started and enabled", unit);
}

// Units stopped and out of the boot, and mesh addresses out of the kernel, where steering outlives its helper.
Status stop_units() {
  MESH_TRY(daemon, find_daemon());
  MESH_TRY_STATUS(systemctl({"disable", "--now", std::string(kAgentUnit)}));
  // The server is a package of its own.
  if (access((daemon + "-server").c_str(), X_OK) == 0) MESH_TRY_STATUS(systemctl({"disable", "--now", std::string(kServerUnit)}));
  MESH_TRY_STATUS(systemctl({"stop", std::string(kSteerUnit)}));
  const std::string helper = daemon + "-steer";
  if (access(helper.c_str(), X_OK) != 0) return {};
  MESH_TRY(removed, run_program(helper, {"remove"}));
  if (removed.exit_status != 0) return error(Code::Internal, "cannot remove steering from the kernel: {}", removed.err);
  return {};
}

bool manages_units(const Invocation& run) { return !run.has("no-start") && systemd_runs(); }

// An invalid configuration is reported by the daemon's half of the command.
std::string local_data_dir(const Invocation& run) {
  if (run.has("data-dir")) return run.flag("data-dir");
  if (const char* variable = std::getenv("MESHD_DATA_DIR")) return variable;
  const auto config = load_config(config_sources(run));
  return config.ok() ? config->data_dir : model::Config().data_dir;
}

// Starts the unit and waits until the host is usable. Returns a line for the user.
Result<std::string> bring_up(Invocation& run, std::string_view unit) {
  auto text = start_unit(run, unit);
  if (const auto reason = fence_reason(local_data_dir(run))) return fenced_error(*reason);
  if (!text.ok()) return text;
  const Status ready = manages_units(run) ? wait_until_ready(run) : Status();
  if (ready.ok() || ready.error().code == Code::Unsupported) return text;
  return ready.error();
}

// The management token is printed even if the server fails to start, because it cannot be retrieved later.
Status cluster_init(Invocation& run) {
  MESH_TRY(made, run_host_verb(run, "init", {"default", "datacenter", "consul-config"}));
  const auto started = bring_up(run, kServerUnit);
  const std::string unit = started.ok() ? *started : "The cluster was created, but its server is not ready.";
  run.show(made, fmt::format("cluster            {}\n"
                             "this server        {} at {}\n"
                             "default action     {}\n"
                             "management token   {}\n\n"
                             "Store the token safely: it grants full access and is shown only once.\n"
                             "{}\n"
                             "To add a host, create a join token with 'meshctl token join'.\n",
                             cell(made, "ClusterID"), cell(made, "Node"), cell(made, "Address"),
                             cell(made, "DefaultAction"), cell(made, "ManagementToken"), unit));
  return started.ok() ? Status() : Status(started.error());
}

// With a leader there is a quorum, and nothing to recover from.
Status check_no_leader(Invocation& run) {
  MESH_TRY(client, run.client());
  const auto leader = client->get_json("/v1/status/leader");
  if (!leader.ok() || leader->string().value_or("").empty()) return {};
  return error(Code::Precondition, "the cluster has a leader, {}; remove dead servers with 'meshctl cluster remove NODE' instead", *leader->string());
}

std::string text_of_plan(const JsonValue& plan) {
  std::string out = fmt::format("cluster       {}\nkeep server   {}\nstate         up to {} (entry {}{})\n", cell(plan, "ClusterID"), cell(plan, "Server"),
                                cell(plan, "LastTime"), cell(plan, "LastIndex"), cell(plan, "Damaged") == "true" ? "; the log is corrupt, so later entries are lost" : "");
  for (const JsonValue& server : plan.at("Lost").items())
    out += fmt::format("drop server   {} at {}\n", cell(server, "Name"), cell(server, "Address"));
  return out + peering_lines(plan, "keep peer     ");
}

Result<JsonValue> recover_offline(Invocation& run) {
  MESH_TRY(plan, run_host_verb(run, "recover", {"snapshot"}));
  MESH_TRY_STATUS(confirm(run, text_of_plan(plan) + "Writes stored only on the other servers will be lost, and those "
                                                    "servers must join again to return. Continue?"));
  return run_host_verb(run, "recover", {"snapshot"}, {"--commit"});
}

Status cluster_recover(Invocation& run) {
  MESH_TRY_STATUS(check_no_leader(run));
  if (manages_units(run)) MESH_TRY_STATUS(systemctl({"stop", std::string(kServerUnit)}));
  const auto done = recover_offline(run);
  const auto unit = start_unit(run, kServerUnit);
  if (!done.ok()) return done.error();
  if (!unit.ok()) return unit.error();
  run.show(*done, fmt::format("{}generation    {}\nrecorded in   {}\n{}\nAgents reconnect automatically. Add "
                              "servers with 'meshctl token join --server'.\n",
                              text_of_plan(*done), cell(*done, "Generation"), cell(*done, "Trail"), *unit));
  return {};
}

std::string unused_token_note(const JsonValue& member) {
  return fmt::format("The token was not used, so this host's allowed services are still {}. To change them, run "
                     "'meshctl cluster allowed-services {} PATTERNS' on a server.\n",
                     cli::joined(member.at("AllowedServices"), ","), shell_word(cell(member, "Node")));
}

Status join(Invocation& run) {
  if (!run.has("token-file")) return error(Code::Invalid, "'join' needs --token-file FILE, or - for standard input");
  MESH_TRY(joined, run_host_verb(run, "join", {"token-file", "timeout", "server-address", "consul-config"}));
  const std::string unit(cell(joined, "Kind") == "server" ? kServerUnit : kAgentUnit);
  const bool starts = manages_units(run) && !(systemctl({"is-enabled", unit}).ok() && systemctl({"is-active", unit}).ok());
  const bool changed = starts || cell(joined, "Changed") == "true";
  MESH_TRY(started, bring_up(run, unit).context("after joining as {}", cell(joined, "Node")));
  JsonMembers result;
  for (const char* name : {"ClusterID", "Node", "NodeID", "Kind"}) result.push_back({name, JsonValue(cell(joined, name))});
  result.push_back({"Changed", JsonValue(changed)});
  result.push_back({"AllowedServices", joined.at("AllowedServices")});
  const bool token_unused = cell(joined, "Changed") != "true" && !joined.at("AllowedServices").items().empty();
  run.show(JsonValue(std::move(result)),
           fmt::format("{} is a member of cluster {} as {}\n{}\n{}", cell(joined, "Node"), cell(joined, "ClusterID"),
                       cell(joined, "Kind"), changed ? started : "Nothing changed", token_unused ? unused_token_note(joined) : ""));
  return {};
}

// Runs `meshd leave` or `meshd reset`. Neither contacts the cluster.
Result<JsonValue> clean_host(Invocation& run, std::string_view verb) {
  if (manages_units(run)) MESH_TRY_STATUS(stop_units());
  MESH_TRY(result, run_host_verb(run, verb, {}));
  MESH_TRY_STATUS(restore_resolver());
  return result;
}

Status reset_identity(Invocation& run) {
  const std::string data_dir = local_data_dir(run);
  if (access((data_dir + "/server.json").c_str(), F_OK) == 0 && !fence_reason(data_dir) && !run.has("force")) {
    return error(Code::Precondition, "{} holds a server's copy of the cluster data, which may be the only one; use 'meshctl leave', "
                 "or --force to delete it anyway", data_dir);
  }
  MESH_TRY_STATUS(confirm(run, fmt::format("Stop meshd and delete the keys and state in {}?", data_dir)));
  MESH_TRY(result, clean_host(run, "reset"));
  run.show(result, cell(result, "Changed") == "true" ? "Discarded this host's identity; the cluster was not changed. The host can now be imaged or joined.\n"
                                                     : "This host has no identity; nothing changed\n");
  return {};
}

Status claim_identity(Invocation& run) {
  MESH_TRY(result, run_host_verb(run, "claim", {}));
  if (manages_units(run)) MESH_TRY_STATUS(bring_up(run, cell(result, "Kind") == "server" ? kServerUnit : kAgentUnit));
  run.show(result, fmt::format("The identity of node {} now belongs to this machine\n", cell(result, "Node")));
  return {};
}

// Warns of the closed ports, which open when the host leaves, and returns them. Null: they are unknown.
JsonValue warn_of_opening_ports(Invocation& run, Client& client) {
  const auto preview = run_host_verb(run, "leave", {}, {"--dry-run"});
  if (!preview.ok()) {
    run.set_failure_exit(std::nullopt);  // the command continues, and a later failure has its own status
    print_warnings({"leaving opens any ports that meshd has closed; cannot list them: " + preview.error().message});
    return {};
  }
  const JsonValue& ports = preview->at("ClosedPorts");
  if (ports.items().empty()) return ports;
  const auto services = client.get_json("/v1/agent/services");
  std::map<std::string, std::string> owners;
  for (std::size_t i = 0; services.ok() && i < services->members().size(); ++i) {
    const JsonValue& service = services->members()[i].second;
    owners.emplace(cell(service, "Port") + "/tcp", cell(service, "Service"));
    for (const JsonValue& port : service.at("Ports").items()) owners.emplace(cell(port, "Port") + "/tcp", cell(service, "Service"));
  }
  std::vector<std::string> names;
  for (const JsonValue& port : ports.items()) {
    std::string& name = names.emplace_back(port.string().value_or(""));
    if (const auto owner = owners.find(name); owner != owners.end()) name += fmt::format(" ({})", printable(owner->second));
  }
  print_warnings({fmt::format("leaving opens these closed ports to all hosts: {}", fmt::join(names, ", "))});
  return ports;
}

// The catalog first, while the agent still may write; then the units; then what is on this host.
Status leave(Invocation& run) {
  if (fence_reason(local_data_dir(run))) {
    MESH_TRY(copy, clean_host(run, "leave"));
    run.show(copy, fmt::format("Discarded this clone's identity; the original {} remains a member\n", cell(copy, "Node")));
    return {};
  }
  MESH_TRY(client, run.client());
  const JsonValue opened = warn_of_opening_ports(run, *client);
  warn_of_ending_captures(run);
  MESH_TRY_STATUS(confirm_on_terminal(run, "Deregister this host's services, and delete its keys and state? It needs a new join token to return."));
  auto told = client->call(net::HttpMethod::Put, "/v1/agent/leave");
  const bool offline = !client->answered() && !told.ok() && told.error().code == Code::Unavailable;
  if (offline && !run.has("force") && diagnose_stopped_agent(local_data_dir(run)).outside_mesh)
    return error(Code::Unavailable, "this host has already left, or has never joined: {} holds no identity; if its state is elsewhere, pass --data-dir", local_data_dir(run));
  if (offline && !run.has("force"))
    return error(Code::Unavailable, "{}; use --force to delete this host's state without the agent", told.error().message);
  if (!told.ok() && !offline) return std::move(told).error();
  MESH_TRY(left, clean_host(run, "leave"));
  run.show(json_with(left, "OpenedPorts", opened), fmt::format("{} has left cluster {}; the files in /etc/meshd were kept\n", cell(left, "Node"), cell(left, "ClusterID")));
  return {};
}

}  // namespace

std::vector<Flag> with_host_flags(std::vector<Flag> own) {
  own.insert(own.end(), place_flags().begin(), place_flags().end());
  return own;
}

Result<JsonValue> run_host_verb(Invocation& run, std::string_view verb,
                                std::initializer_list<std::string_view> flags,
                                const std::vector<std::string>& more) {
  std::vector<std::string> words{std::string(verb)};
  const auto pass = [&](std::string_view flag) {
    for (const std::string& value : run.flags(flag)) words.insert(words.end(), {fmt::format("--{}", flag), value});
  };
  for (const Flag& flag : place_flags())
    if (!flag.value.empty()) pass(flag.name);
  for (const std::string_view flag : flags) pass(flag);
  words.insert(words.end(), more.begin(), more.end());
  MESH_TRY(text, run_daemon(run, words));
  return parse_json(text).context("while reading the output of 'meshd {}'", verb);
}

std::string peering_lines(const JsonValue& report, std::string_view label) {
  std::string text;
  for (const JsonValue& peering : report.at("Peerings").items()) {
    const std::string role = cell(peering, "Role"), cluster = cell(peering, "PeerID"), expiry = cell(peering, "TokenExpiresAt");
    text += fmt::format("{}{}: {}, {}", label, cell(peering, "Name"), cell(peering, "Mode"), cell(peering, "State"));
    if (!role.empty()) text += ", role " + role;
    if (!cluster.empty()) text += ", cluster " + cluster;
    if (!expiry.empty()) text += ", unused token valid until " + expiry;
    text += '\n';
  }
  return text;
}

Result<std::string> start_server_unit(Invocation& run) { return bring_up(run, kServerUnit); }

Command cluster_init_command() {
  return {.path = "cluster init",
       .summary = "Create a mesh with this host as its first server",
       .details = "Creates the CA, this server's identity and the management token, which is shown\n"
                  "only once. With the default action deny, traffic requires an intention and API\n"
                  "writes require a token.",
       .flags = with_host_flags({{.name = "default",
                                  .value = "ACTION",
                                  .help = "action when no intention matches; deny by default",
                                  .choices = {"deny", "allow"}},
                                 {.name = "datacenter", .value = "NAME", .help = "datacenter name, which is permanent (default: as configured, or dc1)"},
                                 consul_config_flag()}),
       .examples = {{"meshctl cluster init", "on the first server, as root"}},
       .run = cluster_init};
}

Command cluster_recover_command() {
  return {.path = "cluster recover",
          .summary = "Recover from permanent quorum loss by making this the only server",
          .details = "Run it on the surviving server with the most recent state. It shows what would\n"
                     "be lost and prompts for confirmation. It fails if the cluster has a leader.\n"
                     "Agents keep serving and reconnect automatically. The lost servers are rejected\n"
                     "if they return.\n\n"
                     "If no server survives, use 'meshctl backup restore'. See docs/backup.md.",
          .flags = with_host_flags({{.name = "yes", .help = "do not prompt for confirmation"},
                                    {.name = "snapshot", .value = "FILE", .help = "recover from this snapshot instead of the server's own state"}}),
          .examples = {{"meshctl cluster recover", "as root, on the surviving server"}},
          .run = cluster_recover};
}

std::vector<Command> host_commands() {
  return {
      {.path = "join",
       .summary = "Join this host to a mesh",
       .details = "The host joins as an agent, or as a server if the token was created with\n"
                  "'meshctl token join --server'. Unreachable servers are retried for 30 s, or for\n"
                  "--timeout; retries do not use up the token. Under systemd, the command returns\n"
                  "when the host is ready (see 'meshctl wait'). Repeating it changes nothing.",
       .flags = with_host_flags({{.name = "token-file", .value = "FILE", .help = "file containing the join token, or - for standard input"},
                                 {.name = "server-address", .value = "HOST[:PORT]", .help = "additional DNS name or address of the servers; repeatable", .repeated = true},
                                 consul_config_flag()}),
       .examples = {{"meshctl join --token-file -", "paste the output of 'meshctl token join'"}},
       .run = join},
      wait_command(),
      {.path = "leave",
       .summary = "Permanently remove this host from the mesh",
       .details = "A server first leaves Raft, which fails if it is the last server or the rest\n"
                  "would have no quorum. Under systemd, the command stops the daemons. Otherwise,\n"
                  "stop meshd afterwards and finish with 'meshctl leave --force'.\n\n"
                  "The host's closed ports open, and the command lists them first. Its applications\n"
                  "can no longer reach other hosts' closed ports, so run 'meshctl protect --undo'\n"
                  "beforehand for the services that they call. See docs/hosts.md.",
       .flags = with_capture_flags(with_host_flags({{.name = "force", .help = "leave even if the agent is unreachable; the catalog is updated later"}})),
       .examples = {{"meshctl leave", "deregisters the host, stops its units, removes its keys and state"}},
       .run = leave},
      {.path = "identity reset",
       .summary = "Discard this host's identity without contacting the cluster",
       .details = "Use it on a clone, or before capturing a machine image. Stops the daemons,\n"
                  "deletes keys and state, and undoes 'dns enable'. Keeps /etc/meshd. The node\n"
                  "remains a member of the cluster; 'meshctl leave' also removes it.",
       .flags = with_host_flags({{.name = "yes", .help = "do not prompt for confirmation"}, {.name = "force", .help = "allow it on a server that is not fenced"}}),
       .examples = {{"meshctl identity reset --yes", "the last step of building an image"}},
       .run = reset_identity},
      {.path = "identity claim",
       .summary = "Keep a node's identity on this machine after a move to new hardware",
       .details = "Lifts a fence and starts the daemon. Fails while another host is using the\n"
                  "identity. If the previous machine returns, it is fenced as a clone.",
       .flags = with_host_flags({}),
       .examples = {{"meshctl identity claim", "after restoring a VM whose original is gone"}},
       .run = claim_identity},
  };
}

}  // namespace mesh::cli
