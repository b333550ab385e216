// meshd-netns: the optional privileged helper for containers. See README.md here.
#include <unistd.h>

#include <csignal>
#include <cstdio>

#include "agent/callers/host_view.h"
#include "base/version.h"
#include "cli/command.h"
#include "cli/help.h"
#include "cli/program.h"
#include "daemon/kubernetes/cni_plugin.h"
#include "daemon/kubernetes/daemon_set.h"
#include "daemon/kubernetes/watch_child.h"
#include "daemon/netns/helper.h"
#include "daemon/process/crash_handler.h"
#include "daemon/process/notify.h"
#include "net/loop/loop.h"
#include "net/loop/signal.h"

namespace mesh::netns {
namespace {

constexpr const char* kStateDir = "/var/lib/meshd-netns";

std::vector<cli::Flag> with_agent_flags(std::vector<cli::Flag> flags) {
  flags.insert(
      flags.begin(),
      {{.name = "config",
        .value = "FILE",
        .help = "the agent's configuration file (default: /etc/meshd/meshd.yaml)"},
       {.name = "conf-dir",
        .value = "DIR",
        .help = "the agent's drop-in directory (default: /etc/meshd/conf.d)"},
       {.name = "user", .value = "USER", .help = "name or ID of the agent's user (default: meshd)"}});
  return flags;
}

const cli::Program& program() {
  cli::Command daemon_set = kubernetes::daemon_set_command();
  daemon_set.flags = with_agent_flags(std::move(daemon_set.flags));
  const cli::Flag state_dir{
      .name = "state-dir",
      .value = "DIR",
      .help = "the directory for image and allocation records (default: /var/lib/meshd-netns)"};
  static const cli::Program kProgram = {
      .name = "meshd-netns",
      .summary = "connect containers and network namespaces to the mesh",
      .exit_status = "0 ok, 1 error, 2 usage or configuration error",
      .common = {{.name = "help", .help = "show this command's help"}},
      .commands =
          {{.path = "serve",
            .summary = "Attach namespaces and pass their sockets to the agent",
            .details = "Follows the engines in container_engines and the services that set netns.\n"
                       "If sidecars are enabled, it also attaches the allocations that Nomad confirms.\n"
                       "Rereads the configuration when the agent starts or reloads, and on SIGHUP.\n"
                       "Requires root with CAP_SYS_ADMIN, CAP_NET_ADMIN and CAP_NET_BIND_SERVICE.",
            .flags = with_agent_flags({state_dir}),
            .examples = {{"meshd-netns serve", "the command that meshd-netns.service runs"}}},
           daemon_set,
           {.path = "admit",
            .summary = "Trust the labels of a container whose image is gone",
            .details = "An image must not set mesh.service or mesh.tags. If the image was removed before\n"
                       "meshd-netns saw it, confirm that these labels were set on the container.\n"
                       "The container joins the mesh within 5 seconds. Requires root.",
            .arguments = {{.name = "ID", .help = "the full container ID, as 'meshctl doctor' shows it"}},
            .flags = {state_dir},
            .examples = {{"meshd-netns admit $(docker inspect -f '{{.Id}}' web)",
                          "admit the container web"}}},
           {.path = "version",
            .summary = "Print the version",
            .examples = {{"meshd-netns version", "print the version number"}}},
           {.path = "completion",
            .summary = "Generate bash completion, the man page or a reference",
            .flags = {cli::completion_format()},
            .examples = {{"meshd-netns completion --format man", "print the man page"}}}},
      .manual_section = 8};
  return kProgram;
}

Status serve(const cli::Parsed& parsed) {
  constexpr const char* kMainFile = "/etc/meshd/meshd.yaml";
  model::ConfigSources sources;
  sources.file = flag_of(parsed, "config", access(kMainFile, F_OK) == 0 ? kMainFile : "");
  sources.directory = flag_of(parsed, "conf-dir", "/etc/meshd/conf.d");
  MESH_TRY(user, agent::find_user(flag_of(parsed, "user", "meshd")));
  if (parsed.command->path == "kubernetes")
    return kubernetes::run_daemon_set(parsed, std::move(sources), user);
  MESH_TRY(host, Namespace::open("/proc/self/ns/net"));

  net::Loop loop("netns");
  Helper helper(loop, std::move(host), std::move(sources), user, flag_of(parsed, "state-dir", kStateDir));
  const net::SignalWatcher terminate(loop, SIGTERM, [&] { loop.stop(); });
  const net::SignalWatcher interrupt(loop, SIGINT, [&] { loop.stop(); });
  const net::SignalWatcher hangup(loop, SIGHUP, [&] { helper.reload(); });
  MESH_TRY_STATUS(helper.start());
  daemon::Notifier().ready("serving");
  loop.run();
  return {};
}

Status run(const std::vector<std::string>& arguments) {
  if (arguments.size() >= 2 && arguments[0] == kubernetes::kWatchChildArgument)
    return kubernetes::run_watch_child(arguments[1], {arguments.begin() + 2, arguments.end()});
  MESH_TRY(parsed, cli::parse(arguments, program()));
  if (const auto text = cli::builtin_text(program(), parsed, version())) {
    (void)std::fputs(text->c_str(), stdout);
    return {};
  }
  if (parsed.command->path != "admit") return serve(parsed);
  return ImageRecords::admit(flag_of(parsed, "state-dir", kStateDir), parsed.arguments.at(0));
}

}  // namespace
}  // namespace mesh::netns

int main(int argc, char** argv) {
  mesh::daemon::install_crash_handler();
  (void)std::signal(SIGPIPE, SIG_IGN);
  if (const std::string command = mesh::cli::environment_value("CNI_COMMAND"); !command.empty())
    return mesh::kubernetes::run_cni_plugin(command);
  const mesh::Status status = mesh::netns::run({argv + 1, argv + argc});
  if (status.ok()) return 0;
  (void)std::fputs(mesh::cli::failure_line("meshd-netns", status.error()).c_str(), stderr);
  return status.error().code == mesh::Code::Invalid ? 2 : 1;
}
