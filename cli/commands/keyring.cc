#include "base/clock.h"
#include "base/text/base64.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/cluster/gossip_keys.h"
#include "net/crypto/crypto.h"

namespace mesh::cli {
namespace {

constexpr std::string_view kKeyringPath = "/v1/operator/keyring";
constexpr Duration kRotationStepTimeout = seconds(30);
constexpr Duration kRotationRetryPause = milliseconds(200);

// The one pool of the answer.
Result<JsonValue> request_pool(Invocation& run, net::HttpMethod method, std::string_view path, Bytes body = {}) {
  MESH_TRY(list, run.call_json(method, path, std::move(body)));
  if (list.items().empty()) return error(Code::Internal, "the agent's response has no gossip keyring");
  return list.items().front();
}

Result<JsonValue> change_pool(Invocation& run, net::HttpMethod method, const std::string& key) {
  return request_pool(run, method, std::string(kKeyringPath) + (run.has("force") ? "?force" : ""),
                      json_text(JsonValue(JsonMembers{{"Key", JsonValue(key)}})));
}

std::string count_of(const JsonValue& pool, std::string_view list, const std::string& key) {
  const std::string count = cell(pool.at(list), key);
  return (count.empty() ? "0" : count) + " of " + cell(pool, "NumNodes");
}

Status show_pool(Invocation& run, const Result<JsonValue>& response) {
  MESH_TRY(pool, response);
  Table table({"KEY", "ON", "USED BY", ""});
  const std::string primary = cell(pool, "PrimaryKeyID");
  for (const auto& [key, id] : pool.at("KeyIDs").members()) {
    const std::string name(id.string().value_or(""));
    table.add({name, count_of(pool, "Keys", key), count_of(pool, "PrimaryKeys", key), name == primary ? "in use" : ""});
  }
  std::string text = table.text();
  for (const auto& [node, message] : pool.at("Messages").members())
    text += printable(fmt::format("{} {}", node, message.string().value_or(""))) + "\n";
  run.show(pool, text);
  return {};
}

std::string new_key() { return base64_encode(net::random_bytes(model::kGossipKeyBytes)); }

Status list_gossip_keys(Invocation& run) { return show_pool(run, request_pool(run, net::HttpMethod::Get, kKeyringPath)); }

Status install(Invocation& run) {
  return show_pool(run, change_pool(run, net::HttpMethod::Post, run.argument_count() > 0 ? run.argument(0) : new_key()));
}

Status use(Invocation& run) { return show_pool(run, change_pool(run, net::HttpMethod::Put, run.argument(0))); }

Status remove_gossip_key(Invocation& run) { return show_pool(run, change_pool(run, net::HttpMethod::Delete, run.argument(0))); }

// The leader waits only a few seconds for the hosts, and one that has just joined or reconnected can take longer.
Result<JsonValue> rotation_step(Invocation& run, net::HttpMethod method, const std::string& key) {
  MESH_TRY(client, run.client(kRotationStepTimeout));
  const MonoTime end = mono_now() + client->timeout();
  for (;; client->pause(kRotationRetryPause)) {
    auto pool = change_pool(run, method, key);
    if (pool.ok() || pool.error().cause != ErrorCause::GossipKeyPending || mono_now() >= end) return pool;
  }
}

// The agent repeats a request whose response was lost, for example in an election, and the repeated removal
// finds no key. Only the keyring can confirm that, because NotFound may have other causes.
Result<JsonValue> remove_old_key(Invocation& run, const std::string& key) {
  auto removed = rotation_step(run, net::HttpMethod::Delete, key);
  if (removed.ok() || removed.error().code != Code::NotFound) return removed;
  MESH_TRY(pool, request_pool(run, net::HttpMethod::Get, kKeyringPath));
  const JsonValue& keys = pool.at("Keys");
  if (keys.members().empty() || keys.find(key) != nullptr) return removed;
  return pool;
}

// Each step answers when every host that lives has taken it, and the next one is refused until then.
Status rotate_gossip_key(Invocation& run) {
  const std::string key = new_key();
  MESH_TRY(installed, rotation_step(run, net::HttpMethod::Post, key).context("while installing a new key"));
  MESH_TRY(pool, rotation_step(run, net::HttpMethod::Put, key).context("while activating the new key; check 'meshctl keyring list' and resume "
                                                                     "with 'keyring use'"));
  for (const auto& [old, nodes] : installed.at("Keys").members()) {
    if (old == key) continue;
    MESH_TRY(left, remove_old_key(run, old).context("while removing an old key; check 'meshctl keyring list' and resume with 'keyring remove'"));
    pool = std::move(left);
  }
  return show_pool(run, pool);
}

}  // namespace

std::vector<Command> keyring_commands() {
  const Argument key{.name = "KEY", .help = "key ID from 'keyring list', or the key itself"};
  const Flag force{.name = "force", .help = "proceed even if a live host loses gossip until it reaches a server"};
  return {{.path = "keyring list",
           .summary = "List the gossip encryption keys",
           .details = "Also lists each host whose keyring differs, with the reason. --json includes the\n"
                      "secret keys. All keyring commands require root or group mesh on a server, or a\n"
                      "token with keyring permissions.",
           .examples = {{"meshctl keyring list", "show how many hosts have and use each key"}},
           .run = list_gossip_keys},
          {.path = "keyring rotate",
           .summary = "Rotate the gossip key on all hosts without downtime",
           .details = "Installs a new key, makes it primary and removes the old keys. Each step waits\n"
                      "for all live hosts. A host that is down fetches the new key from a server when\n"
                      "it returns.",
           .flags = {force},
           .examples = {{"meshctl keyring rotate", "rotate periodically, or when a person with access to the key leaves"}},
           .run = rotate_gossip_key},
          {.path = "keyring install",
           .summary = "Install an additional gossip key on all hosts",
           .arguments = {{.name = "KEY", .help = "32 bytes in base64 (default: a random key)", .optional = true}},
           .examples = {{"meshctl keyring install", "generate a key; continue with 'keyring use' and 'keyring remove'"}},
           .run = install},
          {.path = "keyring use",
           .summary = "Make an installed gossip key the primary key",
           .arguments = {key},
           .flags = {force},
           .examples = {{"meshctl keyring use 1f0c22ab", "hosts encrypt with this key and still decrypt with any installed key"}},
           .run = use},
          {.path = "keyring remove",
           .summary = "Remove an unused gossip key from all hosts",
           .arguments = {key},
           .flags = {force},
           .examples = {{"meshctl keyring remove 9d3e5a01", "hosts then reject messages encrypted with this key"}},
           .run = remove_gossip_key}};
}

}  // namespace mesh::cli
