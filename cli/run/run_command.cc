// `meshctl run`: the command starts only after meshd-steer and the agent have confirmed its cgroup.
#include <unistd.h>

#include <sstream>

#include "base/clock.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "cli/run/run_cgroup.h"
#include "cli/run/run_process.h"
#include "net/host/cgroup_tree.h"

namespace mesh::cli {
namespace {

constexpr Duration kRunConfirmInterval = milliseconds(20);

Result<model::RunOrigin> read_run_origin(Client& client, const std::string& path) {
  const Result<JsonValue> json = client.get_json(path);
  if (json.ok()) return read_response<model::RunOrigin>(*json);
  if (json.error().code == Code::NotFound && json.error().cause == ErrorCause::None)
    return error(Code::Unsupported,
                 "the running agent is too old for 'meshctl run'; upgrade it, and run 'meshctl restart'");
  return json.error();
}

Status await_run_identity(Client& client, const std::string& path) {
  for (const MonoTime end = mono_now() + client.timeout();; client.pause(kRunConfirmInterval)) {
    MESH_TRY(origin, read_run_origin(client, path));
    if (origin.confirmed) return {};
    if (mono_now() > end)
      return error(
          Code::Timeout,
          "the agent did not confirm the identity {0} within {1}; check with 'meshctl explain {0} {0}' "
          "that it has a certificate, and that the agent can read /sys/fs/cgroup",
          origin.service, format_duration(client.timeout()));
  }
}

Result<int> run_confirmed(Invocation& run, const std::string& root,
                          const std::optional<RunAccount>& account) {
  MESH_TRY(client, run.client());
  const std::string route = "/v1/mesh/run/" + url_escape(run.argument(0));
  MESH_TRY(origin, read_run_origin(*client, route));
  if (account && !origin.uid) origin.uid = account->uid;
  defer_run_signals();
  MESH_TRY(cgroup, RunCgroup::create(root, origin));
  MESH_TRY(doubts, run_capture_verb(run, {"enforce-run", cgroup->path()}));
  std::istringstream lines(doubts);
  for (std::string line; std::getline(lines, line);) print_warnings({line});
  const std::string request = fmt::format("{}?cgroup={}", route, cgroup->id());
  MESH_TRY_STATUS(await_run_identity(*client, request));
  std::vector<std::string> words;
  for (std::size_t i = 1; i < run.argument_count(); ++i) words.push_back(run.argument(i));
  const std::string record = fmt::format("{}&program={}&user={}", request, url_escape(words.front()),
                                         url_escape(account ? account->name : "root"));
  MESH_TRY_STATUS(client->call(net::HttpMethod::Post, record));
  return run_in_cgroup(words, cgroup->folder(), account);
}

Status run_as_service(Invocation& run) {
  if (::geteuid() != 0) return error(Code::Denied, "running a command as a service requires root; use sudo");
  MESH_TRY_STATUS(reject_empty_flag(run, "user"));
  std::optional<RunAccount> account;
  if (run.has("user")) {
    MESH_TRY(found, find_run_account(run.flag("user")));
    account = std::move(found);
  }
  const std::string root = run.flag("cgroup-dir", net::CgroupTree::find_root().value_or(""));
  if (root.empty())
    return error(Code::Precondition,
                 "cgroup v2 is required to identify the command; mount it at /sys/fs/cgroup");
  const Result<int> status = run_confirmed(run, root, account);
  if (!status.ok()) return status.error().reworded("the command was not run: {}", status.error().message);
  run.set_exit(static_cast<Exit>(*status));
  return {};
}

}  // namespace

std::vector<Command> run_commands() {
  return {{.path = "run",
           .summary = "Run a command with a local service's identity",
           .details = "For migrations and maintenance scripts. The command calls as the service, can\n"
                      "use its upstream listeners, and has its capture and egress policy, even while\n"
                      "the service is stopped. Requires root. The agent logs the program and who ran\n"
                      "it, but not its arguments.\n\n"
                      "Processes that the command leaves behind are killed. The exit status is the\n"
                      "command's, 128+N after signal N, or 127 if it could not start.",
           .arguments = {{.name = "SERVICE", .help = "service that is registered on this host"},
                         {.name = "COMMAND", .help = "command and arguments to run, after --", .rest = true}},
           .flags = with_capture_flags({{.name = "user",
                                         .value = "USER",
                                         .help = "name or ID of the user to run it as (default: root)"}}),
           .examples = {{"meshctl run wiki --user wiki -- /opt/wiki/manage.py migrate",
                         "migrate the database that only wiki may call"},
                        {"meshctl run wiki -- meshctl whoami", "verify the identity"}},
           .run = run_as_service}};
}

}  // namespace mesh::cli
