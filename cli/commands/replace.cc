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
  const JsonValue* servers = cluster.find("Servers");
  if (servers == nullptr) return nullptr;
  for (const JsonValue& server : servers->items())
    if (cell(server, "Name") == wanted || cell(server, "NodeID") == wanted || cell(server, "ID") == wanted) return &server;
  return nullptr;
}

Look look_at(const JsonValue& cluster, const std::string& before, const std::string& after) {
  const JsonValue* fresh = find_server(cluster, after);
  if (fresh == nullptr)
    return {Stage::Joining, fmt::format("{0} is no server yet: run 'meshctl token join --server' on one, and 'meshctl join' on {0}", after)};
  const std::string role = cell(*fresh, "Role");
  if (role != "voter" && role != "leader") return {Stage::CatchingUp, fmt::format("{} catches up, {} entries are left", after, cell(*fresh, "Lag"))};
  if (const JsonValue* old = find_server(cluster, before)) return {Stage::Removing, fmt::format("{} votes, {} is taken out", after, before), cell(*old, "NodeID")};
  return {Stage::Done, fmt::format("{} votes, {} is no server any more", after, before)};
}

// What passes by itself: a leader that hands over, one that has only begun, a change that is not committed yet.
bool may_pass(const Error& why) { return why.code == Code::Unavailable || why.code == Code::Timeout; }

// An earlier run may have taken it out.
Status check_was_member(Client& client, const JsonValue& cluster, const std::string& before) {
  if (find_server(cluster, before) != nullptr) return {};
  MESH_TRY(members, client.get_json("/v1/agent/members"));
  for (const JsonValue& member : members.items()) {
    const JsonValue* tags = member.find("Tags");
    if (cell(member, "Name") == before || (tags != nullptr && cell(*tags, "id") == before)) return {};
  }
  return error(Code::NotFound, "there is no server {}, and was none lately: 'meshctl cluster status' shows them", before);
}

// The agent of a server that is taken out ends with it, and could not tell how this goes on.
Status check_asked_elsewhere(Client& client, const std::string& before, const std::string& after) {
  MESH_TRY(self, read_self(client));
  if (self.node != before && self.node_id != before) return {};
  return error(Code::Precondition, "{} is the host that is asked, and its agent ends when it goes: run this on another server, for example {}", before, after);
}

Status replace(Invocation& run) {
  const std::string& before = run.argument(0);
  const std::string& after = run.argument(1);
  if (before == after) return error(Code::Invalid, "{} cannot take its own place", before);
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
  return error(Code::Timeout, "{}; nothing is lost: repeat this command to go on", told);
}

}  // namespace

Command cluster_replace_command() {
  return {.path = "cluster replace",
          .summary = "Let one server take the place of another, without a moment of less safety",
          .details = "NEW has joined with a server token. It catches up, votes, and only then OLD is taken out of cluster and mesh, dead or alive.\n"
                     "Run it on another server than OLD, for example on NEW: OLD's agent ends meanwhile. It may be interrupted at any moment\n"
                     "and repeated. Progress is told on standard error.",
          .arguments = {{.name = "OLD", .help = "name, node id or number of the server that goes"}, {.name = "NEW", .help = "of the one that stays"}},
          .examples = {{"meshctl cluster replace host-a host-d", "before host-a is taken down for good"}},
          .run = replace};
}

}  // namespace mesh::cli
