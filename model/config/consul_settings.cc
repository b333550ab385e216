#include "model/config/consul_settings.h"

#include <algorithm>

#include "base/text/document.h"
#include "base/text/hcl.h"
#include "model/names.h"

namespace mesh::model {
namespace {

constexpr std::string_view kConsulBlocks[] = {"acl",
                                              "acl.tokens",
                                              "addresses",
                                              "audit",
                                              "autopilot",
                                              "dns_config",
                                              "dns_config.soa",
                                              "http_config",
                                              "limits",
                                              "locality",
                                              "ports",
                                              "tls",
                                              "tls.defaults",
                                              "tls.https",
                                              "tls.internal_rpc",
                                              "unix_sockets"};

constexpr std::pair<std::string_view, std::string_view> kDeprecatedConsulKeys[] = {
    {"acl_default_policy", "acl.default_policy"},
    {"acl_down_policy", "acl.down_policy"},
    {"acl_enable_key_list_policy", "acl.enable_key_list_policy"},
    {"acl_token", "acl.tokens.default"},
    {"ca_file", "tls.defaults.ca_file"},
    {"ca_path", "tls.defaults.ca_path"},
    {"cert_file", "tls.defaults.cert_file"},
    {"key_file", "tls.defaults.key_file"},
    {"tls_cipher_suites", "tls.defaults.tls_cipher_suites"},
    {"tls_min_version", "tls.defaults.tls_min_version"},
    {"verify_incoming", "tls.defaults.verify_incoming"},
    {"verify_incoming_https", "tls.https.verify_incoming"}};

// Prefixes of top-level keys that meshd's own files never have.
constexpr std::string_view kConsulOnlyPrefixes[] = {
    "acl",         "advertise_addr", "auto_",     "bind_addr", "bootstrap",   "ca_",      "cert_file",
    "client_addr", "config_entries", "connect",   "disable_",  "dns_config",  "enable_",  "encrypt",
    "key_file",    "leave_on",       "log_",      "node_",     "performance", "primary_", "recursors",
    "retry_",      "start_join",     "telemetry", "ui_",       "verify_",     "watches"};
// Top-level keys that Consul's files never have.
constexpr std::string_view kMeshdOnlyKeys[] = {"advertise", "bind",    "client",        "dns",
                                               "https",     "join",    "log",           "meta",
                                               "node",      "run_dir", "script_checks", "tokens"};

bool has_yaml_name(std::string_view file) { return file.ends_with(".yaml") || file.ends_with(".yml"); }

std::string current_consul_key(std::string_view written) {
  std::string key = fold_name(written);
  for (const auto& [deprecated, replacement] : kDeprecatedConsulKeys)
    if (key == deprecated) return std::string(replacement);
  return key;
}

// The parser turns a repeated key into a list that, having no bracket, starts where its first item does.
std::vector<const YamlNode*> occurrences_of(const YamlNode& value) {
  const bool repeated = !value.items.empty() && value.items.front().mark.line == value.mark.line &&
                        value.items.front().mark.column == value.mark.column;
  return repeated ? blocks_of(value) : std::vector{&value};
}

void flatten_consul_block(const YamlNode& block, const std::string& prefix, ConsulSettings& settings,
                          std::vector<YamlFinding>& findings) {
  for (const YamlNode::Entry& entry : block.entries) {
    const std::string written = prefix + entry.name;
    const std::string key = current_consul_key(written);
    const bool is_block =
        std::find(std::begin(kConsulBlocks), std::end(kConsulBlocks), key) != std::end(kConsulBlocks);
    for (const YamlNode* value : is_block ? blocks_of(entry.value) : occurrences_of(entry.value)) {
      if (value->kind == YamlNode::Kind::Null) continue;
      if (!is_block)
        settings.all.push_back({key, written, settings.files.size() - 1, entry.mark, *value});
      else if (value->kind == YamlNode::Kind::Map)
        flatten_consul_block(*value, written + ".", settings, findings);
      else
        findings.push_back({settings.files.back(), value->mark, written + " must be a block",
                            "write " + entry.name + " { ... }"});
    }
  }
}

}  // namespace

void ConsulSettings::add(std::string_view text, std::string_view file, std::vector<YamlFinding>& findings) {
  files.emplace_back(file);
  const auto first = static_cast<std::ptrdiff_t>(all.size());
  const YamlNode root =
      has_yaml_name(file) ? parse_document(text, file, findings) : parse_hcl_document(text, file, findings);
  if (root.kind != YamlNode::Kind::Map && root.kind != YamlNode::Kind::Null)
    findings.push_back({files.back(), root.mark, root.describe() + " where settings are expected", {}});
  flatten_consul_block(root, {}, *this, findings);
  const auto is_deprecated = [](const ConsulSetting& one) { return !same_name(one.key, one.written); };
  std::stable_partition(all.begin() + first, all.end(), is_deprecated);
}

const ConsulSetting* ConsulSettings::find(std::string_view key) const {
  const auto last =
      std::find_if(all.rbegin(), all.rend(), [key](const ConsulSetting& one) { return one.key == key; });
  return last == all.rend() ? nullptr : &*last;
}

bool is_consul_file(std::string_view text, std::string_view file) {
  if (has_yaml_name(file)) return false;
  std::vector<YamlFinding> findings;
  const YamlNode root = parse_hcl_document(text, file, findings);
  bool has_consul_key = false;
  bool only_definitions = !root.entries.empty();
  for (const YamlNode::Entry& entry : root.entries) {
    const std::string key = fold_name(entry.name);
    if (std::ranges::count(kMeshdOnlyKeys, key) != 0) return false;
    only_definitions = only_definitions && (key == "services" || key == "checks");
    has_consul_key = has_consul_key || key == "service" || key == "check" ||
                     (key == "server" && entry.value.boolean()) ||
                     std::ranges::any_of(kConsulOnlyPrefixes,
                                         [&key](std::string_view prefix) { return key.starts_with(prefix); });
  }
  return has_consul_key || only_definitions;
}

}  // namespace mesh::model
