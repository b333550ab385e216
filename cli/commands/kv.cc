#include "base/os/file.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"

namespace mesh::cli {
namespace {

constexpr ByteCount kValueBytesMax{512 * 1024};  // the servers' own bound

std::string key_path(std::string_view key) { return "/v1/kv/" + url_escape(key, "/"); }

Status get(Invocation& run) {
  MESH_TRY(client, run.client());
  const std::string& key = run.argument(0);
  const auto explained = [&key](const Error& failure) { return failure.code == Code::NotFound ? error(Code::NotFound, "there is no key '{}'", key) : failure; };
  if (run.json()) {
    const auto entries = client->get_json(key_path(key));
    if (!entries.ok()) return explained(entries.error());
    run.print_json(*entries);
    return {};
  }
  const auto answer = client->call(net::HttpMethod::Get, key_path(key) + "?raw");
  if (!answer.ok()) return explained(answer.error());
  run.print(answer->body);
  run.print("\n");
  return {};
}

Status list_keys(Invocation& run) {
  MESH_TRY(client, run.client());
  const std::string prefix = run.argument_count() > 0 ? run.argument(0) : std::string();
  const auto found = client->get_json(key_path(prefix) + "?keys");
  if (found.ok() ? found->items().empty() : found.error().code == Code::NotFound)
    return error(Code::NotFound, "there is no key{}", prefix.empty() ? std::string() : fmt::format(" with the prefix '{}'", prefix));
  if (!found.ok()) return found.error();
  const JsonValue& keys = *found;
  if (run.json()) run.print_json(keys);
  else
    for (const JsonValue& key : keys.items()) run.print(fmt::format("{}\n", key.string().value_or("")));
  return {};
}

Result<Bytes> value_to_put(Invocation& run) {
  if (run.has("file") && run.argument_count() > 1)
    return error(Code::Invalid, "VALUE and --file are mutually exclusive; specify only one");
  if (run.has("file")) return read_input_file(run.flag("file"), kValueBytesMax);
  if (run.argument_count() > 1) return Bytes(run.argument(1));
  return error(Code::Invalid, "'kv put' needs VALUE or --file");
}

// The servers answer `false` when a compare-and-set lost.
Status check_done(const net::HttpResponse& answer, std::string_view key) {
  if (!answer.body.starts_with("false")) return {};
  return error(Code::Conflict, "check-and-set failed: '{}' has changed; read it again and use its new index", key);
}

Status put_key(Invocation& run) {
  MESH_TRY(value, value_to_put(run));
  const std::string& key = run.argument(0);
  std::string path = key_path(key);
  if (run.has("cas")) path += "?cas=" + url_escape(run.flag("cas"));
  MESH_TRY(answer, run.call(net::HttpMethod::Put, path, std::move(value)));
  MESH_TRY_STATUS(check_done(answer, key));
  if (run.json()) run.print_json(JsonValue(true));
  return {};
}

Status confirm_tree_deletion(Invocation& run, const std::string& prefix) {
  const auto keys = run.get_json(key_path(prefix) + "?keys");
  if (!keys.ok() && keys.error().code == Code::NotFound) return {};
  return confirm(run, fmt::format("Permanently delete every key {}{}?", prefix.empty() ? "in the store" : fmt::format("with the prefix '{}'", printable(prefix)),
                                  keys.ok() ? fmt::format(" ({} in all)", keys->items().size()) : ""));
}

Status remove_key(Invocation& run) {
  const std::string& key = run.argument(0);
  if (run.has("recurse") && can_prompt(run)) MESH_TRY_STATUS(confirm_tree_deletion(run, key));
  MESH_TRY(answer, run.call(net::HttpMethod::Delete, key_path(key) + (run.has("recurse") ? "?recurse" : "")));
  MESH_TRY_STATUS(check_done(answer, key));
  if (run.json()) run.print_json(JsonValue(true));
  return {};
}

}  // namespace

std::vector<Command> kv_commands() {
  return {
      {.path = "kv get",
       .summary = "Print the value of a key",
       .arguments = {{.name = "KEY", .help = "the key"}},
       .flags = {dc_flag()},
       .examples = {{"meshctl kv get app/color", "prints the value and a newline"}},
       .run = get},
      {.path = "kv list",
       .summary = "Print the keys under a prefix",
       .arguments = {{.name = "PREFIX", .help = "key prefix (default: all keys)", .optional = true}},
       .flags = {watch_flag(), dc_flag()},
       .examples = {{"meshctl kv list app/", "prints one key per line"}},
       .run = list_keys},
      {.path = "kv put",
       .summary = "Set a key",
       .arguments = {{.name = "KEY", .help = "the key"}, {.name = "VALUE", .help = "the value", .optional = true}},
       .flags = {{.name = "file", .value = "FILE", .help = "read the value from this file"},
                 {.name = "cas", .value = "INDEX", .help = "write only if ModifyIndex matches; 0 means only if the key is new"},
                 dc_flag()},
       .examples = {{"meshctl kv put app/color blue", "sets app/color"}},
       .run = put_key},
      {.path = "kv delete",
       .summary = "Delete a key",
       .arguments = {{.name = "KEY", .help = "the key, or with --recurse a prefix"}},
       .flags = {{.name = "recurse", .help = "delete every key with this prefix"}, dc_flag()},
       .examples = {{"meshctl kv delete app/ --recurse", "deletes all keys under app/"}},
       .run = remove_key},
  };
}

}  // namespace mesh::cli
