// `meshctl reload`, which is also the units' ExecReload.
#include <fmt/ranges.h>
#include <sys/stat.h>

#include <filesystem>
#include <set>
#include <sstream>

#include "base/os/file.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"

namespace mesh::cli {
namespace {

constexpr Duration kReloadTimeout = seconds(25);  // below the units' timeout
constexpr ByteCount kSocketTableBytesMax{64 << 20};

// Owned by the process's user, or by root: systemd changes the owner when it starts meshd-steer.
bool is_trusted_socket(const std::string& path, const std::string& pid) {
  struct stat file{};
  struct stat process{};
  return lstat(path.c_str(), &file) == 0 && stat(("/proc/" + pid).c_str(), &process) == 0 &&
         (file.st_uid == process.st_uid || file.st_uid == 0);
}

// Asks the kernel, because run_dir may come from a flag, or from a file that no longer parses.
Result<std::string> agent_socket_of(const std::string& pid) {
  namespace fs = std::filesystem;
  if (pid.empty() || pid.find_first_not_of("0123456789") != std::string::npos)
    return error(Code::Invalid, "--pid: '{}' is not a process ID", pid);
  std::set<std::string> open_files;
  std::error_code failure;
  for (fs::directory_iterator fd("/proc/" + pid + "/fd", failure), end; !failure && fd != end;
       fd.increment(failure)) {
    std::error_code closed;
    open_files.insert(fs::read_symlink(fd->path(), closed));
  }
  if (failure) return error(Code::Unavailable, "cannot inspect process {}: {}", pid, failure.message());
  MESH_TRY(table, read_file("/proc/" + pid + "/net/unix", kSocketTableBytesMax));
  std::istringstream lines(table);
  for (std::string line; std::getline(lines, line);) {
    const std::size_t path = line.find(" /");  // the last two columns are the inode and the path
    if (path == std::string::npos || !line.ends_with("/agent.sock")) continue;
    const std::size_t inode = line.rfind(' ', path - 1) + 1;
    if (!open_files.contains(fmt::format("socket:[{}]", line.substr(inode, path - inode)))) continue;
    // Another user could forge a line by putting a newline in a socket's name.
    if (is_trusted_socket(line.substr(path + 1), pid)) return line.substr(path + 1);
  }
  return error(Code::Unavailable, "process {} has no agent.sock open; check that it is a running meshd", pid);
}

std::vector<std::string> printable_parts(std::string_view text, char separator) {
  std::vector<std::string> parts;
  std::istringstream stream{std::string(text)};
  for (std::string part; std::getline(stream, part, separator);) parts.push_back(printable(part));
  return parts;
}

Status request_reload(Invocation& run, Client& client) {
  const auto response = client.call(net::HttpMethod::Put, "/v1/agent/reload");
  if (!response.ok() && response.error().code == Code::Invalid && client.answered())
    return error(Code::Invalid, "reload failed and nothing was changed:\n{}",
                 fmt::join(printable_parts(client.error_body(), '\n'), "\n"));
  if (!response.ok()) return response.error();
  const auto keys = printable_parts(response->headers.get("X-Mesh-Restart-Required").value_or(""), ',');
  std::string text = "configuration reloaded\n";
  if (!keys.empty())
    text +=
        fmt::format("warning: these changes take effect only after a restart: {}\n", fmt::join(keys, ", "));
  run.show(JsonValue(JsonMembers{{"Reloaded", JsonValue(true)}, {"RestartRequired", json_list(keys)}}), text);
  return {};
}

Status reload_agent(Invocation& run) {
  if (!run.has("pid")) {
    MESH_TRY(client, run.client(kReloadTimeout));
    return request_reload(run, *client);
  }
  for (const std::string_view flag : {"address", "secret-file", "timeout"}) {
    if (run.has(flag)) return error(Code::Invalid, "--pid and --{} are mutually exclusive", flag);
  }
  MESH_TRY(path, agent_socket_of(run.flag("pid")));
  // Without a token, root and the agent's own user are trusted on the socket in every ACL mode.
  MESH_TRY(client, Client::make({.address = "unix:" + path, .timeout = kReloadTimeout, .token = {}}));
  return request_reload(run, *client);
}

}  // namespace

std::vector<Command> reload_commands() {
  return {{.path = "reload",
           .summary = "Reload the agent's configuration files",
           .details = "Applies every reloadable setting, or none if the configuration has an error\n"
                      "(exit status 2). Lists the changed keys that need a restart. Open connections\n"
                      "are not interrupted.",
           .flags = {{.name = "pid", .value = "PID", .help = "use the unix socket of this meshd process"}},
           .examples = {{"meshctl reload", "after editing a file in /etc/meshd"}},
           .run = reload_agent}};
}

}  // namespace mesh::cli
