#include "model/config/consul_upgrade.h"

#include <algorithm>
#include <map>

#include "base/text/json.h"
#include "model/config/consul_settings.h"
#include "model/names.h"
#include "model/releases.h"

namespace mesh::model {
namespace {

using ConsulValues = std::map<std::string, std::string>;

constexpr const char* kHttpsMinVersionKey = "tls.https.tls_min_version";

// The access settings that 0.1.0 read, with the key that each one overwrote.
constexpr std::pair<std::string_view, std::string_view> kReleasedAccessKeys[] = {
    {"acl.tokens.default", "acl.tokens.default"},
    {"acl.tokens.dns", "acl.tokens.dns"},
    {"addresses.http", "client_addr"},
    {"bind_addr", "bind_addr"},
    {"client_addr", "client_addr"},
    {"enable_local_script_checks", "enable_local_script_checks"},
    {"enable_script_checks", "enable_script_checks"},
    {"ports.dns", "ports.dns"},
    {"ports.http", "ports.http"},
    {"ports.https", "ports.https"},
    {"tls.defaults.ca_file", "ca_file"},
    {"tls.defaults.cert_file", "cert_file"},
    {"tls.defaults.key_file", "key_file"},
    {"tls.defaults.verify_incoming", "verify_incoming"},
    {"tls.https.ca_file", "ca_file"},
    {"tls.https.cert_file", "cert_file"},
    {"tls.https.key_file", "key_file"},
    {"tls.https.verify_incoming", "verify_incoming"}};

bool is_wildcard_address(std::string_view ip) { return ip == "0.0.0.0" || ip == "::" || ip == "[::]"; }

bool release_ignored(const ConsulSetting& setting) {
  const std::string& value = setting.value.scalar;
  return setting.written != fold_name(setting.written) || value.find("{{") != value.npos ||
         (value.starts_with("unix://") && value.find(' ') == value.npos) ||
         (setting.key == "bind_addr" && is_wildcard_address(value));
}

// Within a file the last key won, except that HTTPS keys were read after their siblings.
ConsulValues released_values_in(const ConfigText& file) {
  ConsulSettings consul;
  std::vector<YamlFinding> reported_elsewhere;
  consul.add(file.text, file.path, reported_elsewhere);
  const auto order = [](const ConsulSetting& one) {
    return std::tuple(one.written.ends_with("https"), one.mark.line, one.mark.column);
  };
  std::stable_sort(consul.all.begin(), consul.all.end(),
                   [&](const auto& a, const auto& b) { return order(a) < order(b); });
  ConsulValues values;
  for (const ConsulSetting& setting : consul.all) {
    for (const auto& [key, overwritten] : kReleasedAccessKeys) {
      if (setting.key != key || release_ignored(setting)) continue;
      const bool has_sibling = setting.written.starts_with("tls.defaults.") &&
                               consul.find(fmt::format("tls.https.{}", overwritten));
      if (!has_sibling) values[std::string(overwritten)] = setting.value.scalar;
    }
  }
  return values;
}

// A later file could not reset a value to false or empty.
ConsulValues released_values(const std::vector<ConfigText>& files) {
  ConsulValues merged;
  for (const ConfigText& file : files) {
    for (const auto& [key, value] : released_values_in(file)) {
      if (value.empty() || same_name(value, "false")) continue;
      if (key == "enable_local_script_checks") merged.erase("enable_script_checks");
      merged[key] = value;
    }
  }
  return merged;
}

ConfigText as_consul_file(const ConsulValues& values) {
  ConfigText file{
      .path = fmt::format("(settings kept from meshd {})", last_release_without(kConsulRulesLevel)),
      .text = {}};
  JsonWriter json(file.text);
  json.begin_object();
  for (const auto& [key, value] : values) {
    json.key(key);
    json.string(value);
  }
  json.end_object();
  return file;
}

ConsulValues values_to_keep(const Config& before, const Config& now) {
  ConsulValues kept;
  const auto listener = [&](const std::string& name, std::int32_t Config::Ports::* port, auto address) {
    if (now.ports.*port == kPortOff) return;
    const std::string was = (before.*address)();
    const std::string is = (now.*address)();
    if (before.ports.*port == kPortOff)
      kept["ports." + name] = "-1";
    else if (is != was && !is_wildcard_address(was) && !is.starts_with("127.") && is != "::1")
      kept["addresses." + name] =
          name == "http" && !now.http_socket.empty() ? was + " unix://" + now.http_socket : was;
  };
  listener("http", &Config::Ports::http, &Config::http_address);
  listener("https", &Config::Ports::https, &Config::https_address);
  listener("dns", &Config::Ports::dns, &Config::dns_address);
  if (!before.bind.empty() && now.bind != before.bind) kept["bind_addr"] = before.bind;
  if (before.https.verify_clients && now.ports.https != kPortOff) {
    if (!now.https.verify_clients) kept["tls.https.verify_incoming"] = "true";
    if (now.https.ca != before.https.ca) kept["tls.https.ca_file"] = before.https.ca;
  }
  if (now.check_tls.api_checks && !before.check_tls.api_checks) kept["enable_agent_tls_for_checks"] = "false";
  if (now.tls_min_version != before.tls_min_version) kept[kHttpsMinVersionKey] = "TLSv1_2";
  if (now.script_checks > before.script_checks) {
    kept["enable_script_checks"] = "false";
    kept["enable_local_script_checks"] = before.script_checks == ScriptChecks::Local ? "true" : "false";
  }
  if (!now.tokens.for_anybody.empty() && now.tokens.for_anybody != before.tokens.for_anybody)
    kept["acl.tokens.default"] = before.tokens.for_anybody;
  if (now.tokens.for_dns != before.tokens.for_dns) kept["acl.tokens.dns"] = before.tokens.for_dns;
  return kept;
}

}  // namespace

Result<Config> parse_config_without_widening(const ConfigSources& sources, ConfigTexts texts,
                                             std::string_view remedy) {
  texts.legacy_addresses = true;
  MESH_TRY(now, parse_config(sources, texts));
  const auto before = parse_config(
      sources, {texts.yaml, {as_consul_file(released_values(texts.consul))}, texts.list_interfaces, true});
  if (!before.ok()) return now;  // 0.1.0 never ran with these files
  const ConsulValues kept = values_to_keep(*before, now);
  if (kept.empty()) return now;
  texts.consul.push_back(as_consul_file(kept));
  MESH_TRY(config, parse_config(sources, texts));
  for (const auto& entry : kept) {
    if (entry.first == kHttpsMinVersionKey) {
      config.without_effect.push_back(
          fmt::format("tls_min_version has no effect, as in meshd {}, whose agents need TLS 1.2; "
                      "set tls.min_version to 1.3 in meshd.yaml once every host is upgraded",
                      last_release_without(kTls13Level)));
      continue;
    }
    config.without_effect.push_back(fmt::format(
        "{} keeps the value that meshd {} used, because Consul's merge rules could allow more access; {}",
        entry.first, last_release_without(kConsulRulesLevel), remedy));
  }
  return config;
}

}  // namespace mesh::model
