// One server takes the place of another: the new one votes before the old one goes. Each step is one that the servers allow
// only when it is safe, so a replacement may be interrupted anywhere and begun again.
#include <cstdio>
#include <utility>

#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/self.h"

namespace mesh::cli {
namespace {

constexpr Duration kPatience = minutes(10);  // a large state takes its time
constexpr Duration kReplacePollInterval = milliseconds(300);
constexpr Duration kCallTime = seconds(15);

enum class Stage { Joining, CatchingUp, Removing, Done };

struct Look {
  Stage stage = Stage::Joining;
  std::string text;  // for people
  std::string goes{};  // while Removing: the node id of who is taken out; empty: Raft alone has it still
};

const JsonValue* find_server(const JsonValue& cluster, std::string_view wanted) {
  for (const JsonValue& server : cluster.at("Servers").items())
    if (cell(server, "Name") == wanted || cell(server, "NodeID") == wanted || cell(server, "ID") == wanted) return &server;
  return nullptr;
}

Look look_at(const JsonValue& cluster, const std::string& before, const std::string& after) {
  const JsonValue* fresh = find_server(cluster, after);
  if (fresh == nullptr)
    return {Stage::Joining, fmt::format("{0} is not a server yet: run 'meshctl token join --server' on a server, and 'meshctl join' on {0}", after)};
  const std::string role = cell(*fresh, "Role");
  if (role != "voter" && role != "leader") return {Stage::CatchingUp, fmt::format("{} is catching up, {} entries behind", after, cell(*fresh, "Lag"))};
  if (const JsonValue* old = find_server(cluster, before)) return {Stage::Removing, fmt::format("{} is a voter; removing {}", after, before), cell(*old, "NodeID")};
  return {Stage::Done, fmt::format("{} is a voter; {} is no longer a server", after, before)};
}

// What passes by itself: a leader that hands over, one that has only begun, a change that is not committed yet.
bool may_pass(const Error& why) { return why.code == Code::Unavailable || why.code == Code::Timeout; }

// An earlier run may have taken it out.
Status check_was_member(Client& client, const JsonValue& cluster, const std::string& before) {
  if (find_server(cluster, before) != nullptr) return {};
  MESH_TRY(members, client.get_json("/v1/agent/members"));
  for (const JsonValue& member : members.items())
    if (cell(member, "Name") == before || cell(member.at("Tags"), "id") == before) return {};
  return error(Code::NotFound, "{} is not a current or recently removed server; see 'meshctl cluster status'", before);
}

// The agent of a server that is taken out ends with it, and could not tell how this goes on.
Status check_asked_elsewhere(Client& client, const std::string& before, const std::string& after) {
  MESH_TRY(self, read_self(client));
  if (self.node != before && self.node_id != before) return {};
  return error(Code::Precondition, "{} is handling this command, and its agent exits on removal: run this on another server, for example {}", before, after);
}

Status replace(Invocation& run) {
  const std::string& before = run.argument(0);
  const std::string& after = run.argument(1);
  if (before == after) return error(Code::Invalid, "{} cannot replace itself", before);
  MESH_TRY(client, run.client(kCallTime));
  MESH_TRY_STATUS(check_asked_elsewhere(*client, before, after));
  MESH_TRY(at_first, client->get_json("/v1/mesh/cluster"));
  MESH_TRY_STATUS(check_was_member(*client, at_first, before));
  std::string told;
  for (Duration waited{}; waited < kPatience; waited += kReplacePollInterval) {
    const auto cluster = client->get_json("/v1/mesh/cluster");
    if (!cluster.ok() && !may_pass(cluster.error())) return cluster.error();
    const Look look = cluster.ok() ? look_at(*cluster, before, after) : Look{Stage::CatchingUp, cluster.error().message};
    if (look.stage == Stage::Joining) return error(Code::NotFound, "{}; then repeat this command", look.text);
    if (look.stage == Stage::Done) {
      run.show(JsonValue(JsonMembers{{"Removed", JsonValue(before)}, {"Server", JsonValue(after)}}), look.text + "\n");
      return {};
    }
    const std::string line = look.text.substr(0, look.text.find(','));
    if (line != std::exchange(told, line)) std::fprintf(stderr, "%s\n", look.text.c_str());
    if (!look.goes.empty()) {
      const auto removed = client->call(net::HttpMethod::Delete, "/v1/mesh/members/" + url_escape(look.goes));
      if (!removed.ok() && !may_pass(removed.error()) && removed.error().code != Code::NotFound) return removed.error();
    }
    client->pause(kReplacePollInterval);
  }
  return error(Code::Timeout, "{}; nothing is lost: repeat this command to resume", told);
}

}  // namespace

Command cluster_replace_command() {
  return {.path = "cluster replace",
          .summary = "Replace a server without reducing fault tolerance",
          .details = "Join NEW with a server token first. The command waits until NEW has caught up\n"
                     "and is a voter, then removes OLD from the mesh, whether or not it is running.\n"
                     "Run it on a server other than OLD. It is safe to interrupt and repeat, and\n"
                     "reports progress on standard error. See docs/servers.md.",
          .arguments = {{.name = "OLD", .help = "name, node ID or server ID of the server to remove"}, {.name = "NEW", .help = "name, node ID or server ID of the replacement"}},
          .examples = {{"meshctl cluster replace host-a host-d", "prepare to decommission host-a"}},
          .run = replace};
}

}  // namespace mesh::cli
