// The connections that this host's agent carries, and who a process of this host is when it calls.
#include <sys/stat.h>
#include <unistd.h>

#include <charconv>

#include "base/os/file.h"
#include "base/schema/message_json.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/telemetry/connection.h"
#include "net/host/cgroup_tree.h"

namespace mesh::cli {
namespace {

std::string connections_text(const model::LiveConnections& found) {
  Table table({"SOURCE", "DESTINATION", "FROM", "TO", "HOST", "SENT", "RECEIVED", "AGE", "RULE"});
  for (const model::LiveConnection& one : found.connections) {
    const std::string age = format_duration(duration_cast<seconds>(one.age));
    table.add({one.source, one.destination, one.from, one.to, one.peer, std::to_string(one.sent), std::to_string(one.received), age, one.audited ? one.rule + " (audit)" : one.rule});
  }
  std::string out = table.text();
  if (found.total > found.connections.size()) out += fmt::format("showing {} of {}; filter with --from and --to\n", found.connections.size(), found.total);
  return out;
}

Status connections(Invocation& run) {
  MESH_TRY(client, run.client());
  MESH_TRY(node, remote_node_query(run, *client));
  MESH_TRY(answer, client->get_json(fmt::format("/v1/mesh/connections?source={}&destination={}", url_escape(run.flag("from")), url_escape(run.flag("to"))) + node));
  return run.show_response(answer, connections_text);
}

// The user that its sockets have: the last of the four in the line "Uid:" (proc(5)).
Result<std::uint32_t> socket_user_of(const std::string& pid) {
  MESH_TRY(text, read_file(fmt::format("/proc/{}/status", pid), ByteCount(64 * 1024)).context("while inspecting process {}", pid));
  const std::size_t line = text.find("\nUid:") + 1;
  const std::string_view users = std::string_view(text).substr(line, text.find('\n', line) - line);
  const std::string_view last = users.substr(users.find_last_of('\t') + 1);
  std::uint32_t uid = 0;
  const auto [end, failure] = std::from_chars(last.data(), last.data() + last.size(), uid);
  if (failure != std::errc{}) return error(Code::Io, "cannot determine the user of process {}: '{}'", pid, users);
  return uid;
}

// "&cgroup=ID", which is the inode of the cgroup's folder; empty on a host without version 2.
std::string cgroup_query(const std::string& pid) {
  const auto root = net::CgroupTree::find_root(), path = net::cgroup_path_of(pid);
  struct stat found {};
  if (!root || !path || ::stat((*root + "/" + *path).c_str(), &found) != 0) return {};
  return fmt::format("&cgroup={}", found.st_ino);
}

std::string identity_text(const model::ProcessIdentity& who) {
  return fmt::format("{}\nprocess  {}\nbecause  {}\n", who.identity.empty() ? "nobody" : who.identity, who.process, who.reason);
}

Status whoami(Invocation& run) {
  const std::string pid = run.flag("pid", "self");
  if (pid != "self" && pid.find_first_not_of("0123456789") != std::string::npos) return error(Code::Invalid, "--pid: '{}' is not a process ID", pid);
  MESH_TRY(client, run.client());
  if (client->is_remote()) return error(Code::Invalid, "whoami identifies processes on the agent's host, and {} may be another; run it there without --address", client->agent());
  MESH_TRY(uid, socket_user_of(pid));
  MESH_TRY(answer, run.get_json(fmt::format("/v1/mesh/whoami?uid={}{}", uid, cgroup_query(pid))));
  return run.show_response(answer, identity_text);
}

}  // namespace

std::vector<Command> connections_commands() {
  return {{.path = "connections",
           .summary = "List the open connections through this host's proxy",
           .details = "Shows both identities, the addresses on each side of the proxy, the remote host,\n"
                      "the bytes in each direction and the intention that allows the connection.\n"
                      "(audit) marks a connection that would be denied. RULE is empty if the\n"
                      "destination host authorizes the connection; run the command there to see it.",
           .flags = {{.name = "from", .value = "SOURCE", .help = "filter by source service, or node/NAME"},
                     {.name = "to", .value = "SERVICE", .help = "filter by destination service"},
                     remote_node_flag()},
           .examples = {{"meshctl connections --to db", "list the clients that use db through this host"}},
           .run = connections},
          {.path = "whoami",
           .summary = "Show the mesh identity of a local process",
           .details = "The identity is a service or the node. It is derived from the process's user and\n"
                      "cgroup, exactly as the proxy does for a connection.",
           .flags = {{.name = "pid", .value = "PID", .help = "process to inspect (default: meshctl itself)"}},
           .examples = {{"meshctl whoami", "show the identity of processes started from this shell"}, {"meshctl whoami --pid $(pidof -s nginx)", "show the identity of nginx"}},
           .run = whoami}};
}

}  // namespace mesh::cli
