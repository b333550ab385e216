// `meshctl restart`: graceful replacement of this host's daemon.
#include "model/cluster/restart.h"

#include "base/schema/message_json.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/config_files.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/config/config.h"
#include "net/socket/packet_socket.h"

namespace mesh::cli {
namespace {

// The HTTP API stops during a replacement, so the request uses a socket next to the API's.
Result<std::string> restart_run_dir(const Invocation& run) {
  constexpr std::string_view kScheme = "unix:";
  if (run.has("run-dir")) return run.flag("run-dir");
  const std::string address = run.flag("address", environment_value("MESHD_HTTP_ADDR"));
  if (address.starts_with("unix:/"))
    return address.substr(kScheme.size(), address.rfind('/') - kScheme.size());
  if (run.has("address"))
    return error(Code::Invalid, "--address {}: 'restart' works only on the local host; use --run-dir",
                 address);
  if (address.starts_with("https://"))
    print_warnings({"'restart' ignores MESHD_HTTP_ADDR, and acts on the local host"});
  const auto config = load_config(config_sources(run));
  return config.ok() ? config->run_dir : model::Config().run_dir;
}

Result<std::unique_ptr<net::PacketSocket>> connect_to_main_process(const Invocation& run) {
  MESH_TRY(folder, restart_run_dir(run));
  auto socket = net::PacketSocket::connect(fmt::format("{}/{}", folder, model::kMainSocketName));
  if (socket.ok()) return socket;
  const Error& cause = socket.error();
  if (cause.code == Code::Denied) return error(cause.code, "{}; run this command as root", cause.message);
  if (cause.code != Code::Unavailable) return cause;
  return error(
      cause.code,
      "{}: the daemon is stopped, or too old for graceful replacement; use 'systemctl restart meshd' "
      "(meshd-server on a server), or --run-dir if it runs elsewhere",
      cause.message);
}

std::string daemon_process_table(const model::DaemonProcesses& processes) {
  Table table({"PID", "VERSION", "CONNECTIONS", "STATE"});
  const auto add = [&table](const model::DaemonProcess& process, std::string state) {
    table.add({std::to_string(process.pid), process.version, std::to_string(process.connections),
               std::move(state)});
  };
  add(processes.main, "serving");
  for (const model::DaemonProcess& process : processes.draining)
    add(process,
        "draining for " + format_duration(std::chrono::floor<std::chrono::seconds>(process.draining_for)));
  return table.text();
}

Status restart_daemon(Invocation& run) {
  const bool list = run.has("status");
  // Three steps for the successor, three for a rollback, and the shutdown between them.
  MESH_TRY(timeout, run.timeout(list ? seconds(10) : 7 * model::kSuccessorStepTimeout));
  MESH_TRY(socket, connect_to_main_process(run));
  MESH_TRY_STATUS(socket->send(
      encode(model::restart_message(list ? model::RestartKind::List : model::RestartKind::Restart))));
  const auto packet = socket->wait(timeout);
  if (!packet.ok())
    return error(packet.error().code == Code::Timeout ? Code::Timeout : Code::Io,
                 "the daemon reported no result ({}); check its log and 'meshctl restart --status'",
                 packet.error().message);
  MESH_TRY(response, decode<model::RestartMessage>(packet->bytes));
  if (response.kind != model::RestartKind::Done) return error(Code::Precondition, "{}", response.reason);
  MESH_TRY(json, parse_json(to_json(response.processes)));
  run.show(json, daemon_process_table(response.processes));
  return {};
}

}  // namespace

std::vector<Command> restart_commands() {
  return {{.path = "restart",
           .summary = "Replace this host's daemon without interrupting traffic",
           .details = "Starts the installed binary with the current configuration and waits until it\n"
                      "serves. The old process finishes its HTTP requests and streams, for up to\n"
                      "restart.drain_timeout. If the new process cannot start, the host keeps serving\n"
                      "and the command prints the reason. Requires root or the daemon's user.",
           .flags = {{.name = "status", .help = "only list the serving and draining processes"},
                     {.name = "run-dir",
                      .value = "DIR",
                      .help = "the daemon's run_dir (default: as configured)"}},
           .examples = {{"meshctl restart", "apply a new binary, or a setting that needs a restart"},
                        {"meshctl restart --status", "see whether old processes are still draining"}},
           .run = restart_daemon}};
}

}  // namespace mesh::cli
