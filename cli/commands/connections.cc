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

std::string text_of(const model::LiveConnections& found) {
  Table table({"SOURCE", "DESTINATION", "FROM", "TO", "HOST", "SENT", "RECEIVED", "AGE", "RULE"});
  for (const model::LiveConnection& one : found.connections) {
    const std::string age = format_duration(duration_cast<seconds>(one.age));
    table.add({one.source, one.destination, one.from, one.to, one.peer, std::to_string(one.sent), std::to_string(one.received), age, one.audited ? one.rule + " (audit)" : one.rule});
  }
  std::string out = table.text();
  if (found.total > found.connections.size()) out += fmt::format("{} of {}; --from and --to show fewer\n", found.connections.size(), found.total);
  return out;
}

Status connections(Invocation& run) {
  MESH_TRY(client, run.client());
  MESH_TRY(answer, client->get_json(fmt::format("/v1/mesh/connections?source={}&destination={}", url_escape(run.flag("from")), url_escape(run.flag("to")))));
  if (run.json()) {
    run.print_json(answer);
    return {};
  }
  MESH_TRY(found, from_json<model::LiveConnections>(answer).context("while reading the agent's answer"));
  run.print(text_of(found));
  return {};
}

// The user that its sockets have: the last of the four in the line "Uid:" (proc(5)).
Result<std::uint32_t> socket_user_of(const std::string& pid) {
  MESH_TRY(text, read_file(fmt::format("/proc/{}/status", pid), ByteCount(64 * 1024)).context("while looking at process {}", pid));
  const std::size_t line = text.find("\nUid:") + 1;
  const std::string_view users = std::string_view(text).substr(line, text.find('\n', line) - line);
  const std::string_view last = users.substr(users.find_last_of('\t') + 1);
  std::uint32_t uid = 0;
  const auto [end, failure] = std::from_chars(last.data(), last.data() + last.size(), uid);
  if (failure != std::errc{}) return error(Code::Io, "process {} shows no user: '{}'", pid, users);
  return uid;
}

// "&cgroup=ID", which is the inode of the cgroup's folder; empty on a host without version 2.
std::string cgroup_query(const std::string& pid) {
  const auto root = net::CgroupTree::find_root(), path = net::cgroup_path_of(pid);
  struct stat found {};
  if (!root || !path || ::stat((*root + "/" + *path).c_str(), &found) != 0) return {};
  return fmt::format("&cgroup={}", found.st_ino);
}

Status whoami(Invocation& run) {
  const std::string pid = run.flag("pid", "self");
  if (pid != "self" && pid.find_first_not_of("0123456789") != std::string::npos) return error(Code::Invalid, "--pid: '{}' is no number of a process", pid);
  MESH_TRY(uid, socket_user_of(pid));
  MESH_TRY(client, run.client());
  MESH_TRY(answer, client->get_json(fmt::format("/v1/mesh/whoami?uid={}{}", uid, cgroup_query(pid))));
  if (run.json()) {
    run.print_json(answer);
    return {};
  }
  MESH_TRY(who, from_json<model::ProcessIdentity>(answer).context("while reading the agent's answer"));
  run.print(fmt::format("{}\nprocess  {}\nbecause  {}\n", who.identity.empty() ? "nobody" : who.identity, who.process, who.reason));
  return {};
}

}  // namespace

std::vector<Command> connections_commands() {
  return {{.path = "connections",
           .summary = "The connections that this host's agent carries at this moment",
           .details = "Both identities, the addresses on either side of the agent, the other host, bytes each way, and the rule that\n"
                      "allows the connection; (audit): it would be denied. No rule: the called program's host decides, and its agent shows it.",
           .flags = {{.name = "from", .value = "SOURCE", .help = "only those of this service, or node/NAME"},
                     {.name = "to", .value = "SERVICE", .help = "only those to this service"}},
           .examples = {{"meshctl connections --to db", "who uses db through this host"}},
           .run = connections},
          {.path = "whoami",
           .summary = "What a program of this host is when it calls: a service, or the host",
           .details = "By the same rules and facts as a connection through the agent: the user and the cgroup of the process.",
           .flags = {{.name = "pid", .value = "PID", .help = "this process (default: meshctl's own user and cgroup)"}},
           .examples = {{"meshctl whoami", "what is started from this shell"}, {"meshctl whoami --pid $(pidof -s nginx)", "what nginx is"}},
           .run = whoami}};
}

}  // namespace mesh::cli
