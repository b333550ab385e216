#include "base/text/base64.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/cluster/gossip_keys.h"
#include "net/crypto/crypto.h"

namespace mesh::cli {
namespace {

constexpr std::string_view kKeyringPath = "/v1/operator/keyring";

// The one pool of the answer.
Result<JsonValue> pool_of(const net::HttpResponse& answer) {
  MESH_TRY(list, parse_json(answer.body).context("while reading the agent's answer"));
  if (list.items().empty()) return error(Code::Internal, "the agent told nothing of the keys of gossip");
  return list.items().front();
}

Result<JsonValue> change_pool(Invocation& run, net::HttpMethod method, const std::string& key) {
  MESH_TRY(client, run.client());
  std::string body;
  JsonWriter out(body);
  out.begin_object();
  out.key("Key");
  out.string(key);
  out.end_object();
  MESH_TRY(answer, client->call(method, std::string(kKeyringPath) + (run.has("force") ? "?force" : ""), std::move(body)));
  return pool_of(answer);
}

std::string count_of(const JsonValue& pool, std::string_view list, const std::string& key) {
  const JsonValue* counts = pool.find(list);
  const std::string count = counts == nullptr ? std::string() : cell(*counts, key);
  return (count.empty() ? "0" : count) + " of " + cell(pool, "NumNodes");
}

void show_pool(Invocation& run, const JsonValue& pool) {
  if (run.json()) return run.print_json(pool);
  Table table({"KEY", "ON", "USED BY", ""});
  const std::string primary = cell(pool, "PrimaryKeyID");
  if (const JsonValue* ids = pool.find("KeyIDs")) {
    for (const auto& [key, id] : ids->members()) {
      const std::string name(id.string().value_or(""));
      table.add({name, count_of(pool, "Keys", key), count_of(pool, "PrimaryKeys", key), name == primary ? "in use" : ""});
    }
  }
  run.print(table.text());
  if (const JsonValue* messages = pool.find("Messages")) {
    for (const auto& [node, text] : messages->members()) run.print(printable(fmt::format("{} {}", node, text.string().value_or(""))) + "\n");
  }
}

std::string new_key() { return base64_encode(net::random_bytes(model::kGossipKeyBytes)); }

Status list_gossip_keys(Invocation& run) {
  MESH_TRY(client, run.client());
  MESH_TRY(answer, client->call(net::HttpMethod::Get, kKeyringPath));
  MESH_TRY(pool, pool_of(answer));
  show_pool(run, pool);
  return {};
}

Status install(Invocation& run) {
  MESH_TRY(pool, change_pool(run, net::HttpMethod::Post, run.argument_count() > 0 ? run.argument(0) : new_key()));
  show_pool(run, pool);
  return {};
}

Status use(Invocation& run) {
  MESH_TRY(pool, change_pool(run, net::HttpMethod::Put, run.argument(0)));
  show_pool(run, pool);
  return {};
}

Status remove_gossip_key(Invocation& run) {
  MESH_TRY(pool, change_pool(run, net::HttpMethod::Delete, run.argument(0)));
  show_pool(run, pool);
  return {};
}

// Each step answers when every host that lives has taken it, and the next one is refused until then.
Status rotate_gossip_key(Invocation& run) {
  const std::string key = new_key();
  MESH_TRY(installed, change_pool(run, net::HttpMethod::Post, key).context("while installing a new key"));
  MESH_TRY(pool, change_pool(run, net::HttpMethod::Put, key).context("while having the new key used; see 'meshctl keyring list' and go on with 'keyring use'"));
  if (const JsonValue* keys = installed.find("Keys")) {
    for (const auto& [old, nodes] : keys->members()) {
      if (old == key) continue;
      MESH_TRY(left, change_pool(run, net::HttpMethod::Delete, old).context("while removing an old key; see 'meshctl keyring list' and go on with 'keyring remove'"));
      pool = std::move(left);
    }
  }
  show_pool(run, pool);
  return {};
}

}  // namespace

std::vector<Command> keyring_commands() {
  const Argument key{.name = "KEY", .help = "its id, as 'keyring list' shows it, or the key itself"};
  const Flag force{.name = "force", .help = "also if a host that lives is cut off by it until it reaches a server"};
  return {{.path = "keyring list",
           .summary = "The keys that gossip is encrypted with, and which hosts have them",
           .details = "All of 'keyring' needs root or group mesh on a server, or a token for the keyring. Below the table stands each host whose\n"
                      "keys are not these, and why. With --json the keys themselves are shown.",
           .examples = {{"meshctl keyring list", "one line for each key"}},
           .run = list_gossip_keys},
          {.path = "keyring rotate",
           .summary = "Replace the key of gossip, on all hosts, while they talk",
           .details = "Installs a new key, has it used, removes the old ones; each step waits for every host that lives. A host that is away\n"
                      "gets the new key from a server when it is back.",
           .flags = {force},
           .examples = {{"meshctl keyring rotate", "now and then, and when somebody who had the key has gone"}},
           .run = rotate_gossip_key},
          {.path = "keyring install",
           .summary = "Install a further key on all hosts",
           .arguments = {{.name = "KEY", .help = "32 bytes in base64 (default: a new one)", .optional = true}},
           .examples = {{"meshctl keyring install", "a new key; then 'keyring use', then 'keyring remove'"}},
           .run = install},
          {.path = "keyring use",
           .summary = "Have all hosts encrypt with a key that is installed",
           .arguments = {key},
           .flags = {force},
           .examples = {{"meshctl keyring use 1f0c22ab", "all of them open messages under either key meanwhile"}},
           .run = use},
          {.path = "keyring remove",
           .summary = "Remove a key that is not in use from all hosts",
           .arguments = {key},
           .flags = {force},
           .examples = {{"meshctl keyring remove 9d3e5a01", "what is encrypted with it is not understood any more"}},
           .run = remove_gossip_key}};
}

}  // namespace mesh::cli
