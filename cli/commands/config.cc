#include <algorithm>

#include "base/text/base64.h"
#include "base/os/file.h"
#include "base/schema/message_json.h"
#include "cli/commands/commands.h"
#include "cli/commands/policy.h"
#include "cli/config_files.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/config/config.h"
#include "model/config/consul_config.h"
#include "model/names.h"
#include "net/crypto/crypto.h"

namespace mesh::cli {
namespace {

constexpr std::size_t kKeyBytes = 32;  // of an API key, random

std::string entry_path(const Invocation& run) { return fmt::format("/v1/config/{}/{}", url_escape(run.argument(0)), url_escape(run.argument(1))); }

Status list_entries(Invocation& run) {
  MESH_TRY(client, run.client());
  MESH_TRY(entries, entries_of(*client, run.argument_count() > 0 ? std::vector<std::string>{run.argument(0)} : model::config_kinds()));
  Table table({"KIND", "NAME", "INDEX", "BY"});
  for (const JsonValue& entry : entries) table.add({cell(entry, "Kind"), cell(entry, "Name"), cell(entry, "ModifyIndex"), cell(entry, "UpdatedBy")});
  run.show(JsonValue(std::move(entries)), table.text());
  return {};
}

Status show_entry(Invocation& run) {
  MESH_TRY(client, run.client());
  MESH_TRY(entry, client->get_json(entry_path(run)));
  run.print_json(entry);
  return {};
}

// The servers do not mind if there is none; who mistypes a name does.
Status remove_entry(Invocation& run) {
  MESH_TRY(client, run.client());
  MESH_TRY(entry, client->get_json(entry_path(run)));
  MESH_TRY(answer, client->call(net::HttpMethod::Delete, entry_path(run)));
  run.show(JsonValue(true), fmt::format("deleted {}/{}\n", cell(entry, "Kind"), cell(entry, "Name")));
  return {};
}

// The entry that there is, or a new one without anybody.
Result<model::ConfigEntry> provider_of_keys(Client& client, const std::string& name) {
  const auto present = client.get_json("/v1/config/jwt-provider/" + url_escape(name));
  if (present.ok()) return read_back(*present);
  if (present.error().code != Code::NotFound) return present.error();
  model::ConfigEntry entry;
  entry.kind = model::ConfigKind::JwtProvider;
  entry.name = name;
  return entry;
}

// Only its hash leaves this process by another way than what is printed.
Status make_key(Invocation& run) {
  MESH_TRY(client, run.client());
  MESH_TRY(entry, provider_of_keys(*client, run.argument(0)));
  const std::string& name = run.argument(1);
  auto consumer = std::find_if(entry.consumers.begin(), entry.consumers.end(), [&name](const model::ApiConsumer& one) { return model::same_name(one.name, name); });
  if (consumer == entry.consumers.end()) consumer = entry.consumers.insert(consumer, model::ApiConsumer{.name = name});
  if (run.has("replace")) consumer->key_hashes.clear();
  const std::string key = base64url_encode(net::random_bytes(kKeyBytes));
  consumer->key_hashes.push_back(to_hex(net::sha256(key)));
  MESH_TRY_STATUS(write_entry(*client, entry));
  run.show(JsonValue(JsonMembers{{"Provider", JsonValue(run.argument(0))}, {"Consumer", JsonValue(name)}, {"Key", JsonValue(key)}}), key + "\n");
  return {};
}

// What follows a key or a dash, up to the end of its last line.
std::string tree_yaml(const YamlNode& node, const std::string& indent) {
  if (node.kind == YamlNode::Kind::Scalar) return fmt::format(" {}\n", node.quoted ? yaml_text(node.scalar) : node.scalar);
  if (node.items.empty() && node.entries.empty()) return node.kind == YamlNode::Kind::List ? " []\n" : " {}\n";
  std::string text = "\n";
  for (const YamlNode::Entry& entry : node.entries) text += fmt::format("{}{}:{}", indent, yaml_text(entry.name), tree_yaml(entry.value, indent + "  "));
  for (const YamlNode& item : node.items) {
    const std::string inner = tree_yaml(item, indent + "  ");
    text += fmt::format("{}- {}", indent, inner.substr(inner.find_first_not_of(" \n")));
  }
  return text;
}

Status import_config(Invocation& run) {
  model::ConfigSources sources;
  sources.consul = {run.argument(0)};
  MESH_TRY(checked, load_config(sources));
  MESH_TRY(files, consul_files(run.argument(0)));
  model::ConsulSettings config;
  std::vector<YamlFinding> none;  // they were looked for above
  for (const std::string& file : files) {
    MESH_TRY(text, read_file(file, ByteCount{YamlLimits{}.size_max}));
    config.add(text, file, none);
  }
  if (files.empty()) config.add({}, {}, none);  // Consul's defaults
  const YamlNode root = model::combine_translated_files(model::translate_consul_config(config, none));
  const std::vector<std::string> warnings = model::config_warnings(checked);
  std::string text;
  for (const std::string& warning : warnings) text += fmt::format("# {}\n", printable(warning));
  const std::string yaml = tree_yaml(root, "").substr(1);
  run.show(JsonValue(JsonMembers{{"YAML", JsonValue(yaml)}, {"Warnings", JsonValue(JsonList(warnings.begin(), warnings.end()))}}), text + yaml);
  return {};
}

std::vector<Argument> entry_arguments() {
  return {{.name = "KIND", .help = "service-defaults, -resolver, -splitter, -router, proxy-defaults, jwt-provider, ingress-gateway, api-gateway, http-route or tcp-route"}, {.name = "NAME", .help = "of the service, provider or route"}};
}

}  // namespace

std::vector<Command> config_commands() {
  return {{.path = "config list",
           .summary = "Configuration entries: where requests to services go",
           .arguments = {{.name = "KIND", .help = "default: all kinds", .optional = true}},
           .examples = {{"meshctl config list service-router", "every router, and who wrote it"}},
           .run = list_entries},
          {.path = "config show",
           .summary = "One entry, as JSON that 'apply' reads",
           .arguments = entry_arguments(),
           .examples = {{"meshctl config show service-router web", "the routes of web"}},
           .run = show_entry},
          {.path = "config key",
           .summary = "Make an API key for a consumer, and show it this once",
           .details = "The mesh keeps its hash alone, in Consumers of the jwt-provider, which is made if there is none. Requests need a key where an intention asks\n"
                      "for one: 'meshctl intentions allow SOURCE DESTINATION --jwt PROVIDER'.",
           .arguments = {{.name = "PROVIDER", .help = "the jwt-provider"}, {.name = "CONSUMER", .help = "who gets the key"}},
           .flags = {{.name = "replace", .help = "the consumer's other keys do not count any more"}},
           .examples = {{"meshctl config key partners acme", "requests of acme carry it as X-API-Key"}},
           .run = make_key},
          {.path = "config import",
           .summary = "Turn an agent's configuration of Consul into one of meshd",
           .details = "Keys without an effect stand in comments, with what takes their place. 'meshd --consul-config' reads the same files as they are.",
           .arguments = {{.name = "PATH", .help = "a file, or a folder of *.hcl and *.json"}},
           .examples = {{"meshctl config import /etc/consul.d > /etc/meshd/conf.d/consul.yaml", "services, checks, ports, DNS"}},
           .run = import_config},
          {.path = "config delete",
           .summary = "Delete an entry; refused while another one needs it",
           .arguments = entry_arguments(),
           .examples = {{"meshctl config delete service-router web", "requests to web go by its splitter and resolver alone"}},
           .run = remove_entry}};
}

}  // namespace mesh::cli
