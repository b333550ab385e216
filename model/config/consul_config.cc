#include "model/config/consul_config.h"

#include <algorithm>
#include <set>

#include "base/near_miss.h"
#include "base/text/hcl.h"
#include "base/text/time_text.h"
#include "model/config/address_template.h"
#include "model/config/config_addresses.h"
#include "model/config/consul_services.h"
#include "model/config/consul_writer.h"
#include "model/config/join_source.h"
#include "model/names.h"
#include "model/releases.h"
#include "model/service/service.h"

namespace mesh::model {
namespace {

using KeyPair = std::pair<std::string_view, std::string_view>;

// Consul's key and meshd's, for single values that need no conversion.
constexpr KeyPair kSameKeys[] = {
    {"acl.tokens.default", "tokens.default"},
    {"acl.tokens.dns", "tokens.dns"},
    {"autopilot.cleanup_dead_servers", "autopilot.cleanup_dead_servers"},
    {"autopilot.server_stabilization_time", "autopilot.server_stabilization_time"},
    {"autopilot.last_contact_threshold", "autopilot.last_contact_threshold"},
    {"autopilot.max_trailing_logs", "autopilot.max_trailing_logs"},
    {"autopilot.min_quorum", "autopilot.min_quorum"},
    {"datacenter", "datacenter"},
    {"dns_config.a_record_limit", "dns.a_record_limit"},
    {"dns_config.node_ttl", "dns.node_ttl"},
    {"dns_config.only_passing", "dns.only_passing"},
    {"dns_config.recursor_strategy", "dns.recursor_strategy"},
    {"dns_config.recursor_timeout", "dns.recursor_timeout"},
    {"limits.http_max_conns_per_client", "limits.http_max_conns_per_client"},
    {"locality.zone", "zone"},
    {"node_name", "node"},
    {"ports.serf_lan", "ports.gossip"},
    {"ports.server", "ports.rpc"},
    {"reconnect_timeout", "reap.after"}};

// The same for lists and maps, to which every file contributes.
constexpr KeyPair kCollectionKeys[] = {
    {"check", "checks"},
    {"checks", "checks"},
    {"dns_config.service_ttl", "dns.service_ttls"},
    {"http_config.allow_write_http_from", "http_config.allow_write_http_from"},
    {"http_config.block_endpoints", "http_config.block_endpoints"},
    {"node_meta", "meta"},
    {"service", "services"},
    {"services", "services"}};

// A misspelling of one of these is an error, as it is in Consul.
constexpr std::string_view kRestrictingKeys[] = {"addresses",
                                                 "addresses.dns",
                                                 "addresses.http",
                                                 "addresses.https",
                                                 "bind_addr",
                                                 "client_addr",
                                                 "enable_local_script_checks",
                                                 "enable_script_checks",
                                                 "http_config",
                                                 "http_config.allow_write_http_from",
                                                 "http_config.block_endpoints",
                                                 "ports.http",
                                                 "tls.defaults",
                                                 "tls.defaults.verify_incoming",
                                                 "tls.https",
                                                 "tls.https.verify_incoming",
                                                 "unix_sockets",
                                                 "unix_sockets.group",
                                                 "unix_sockets.mode",
                                                 "unix_sockets.user",
                                                 "verify_incoming",
                                                 "verify_incoming_https"};
constexpr int kMisspellingEditsMax = 2;

constexpr std::string_view kByPeering = "connect datacenters with 'meshctl peer token' and 'meshctl peer join'";
std::string until_consent() {
  return fmt::format("this host reads it as meshd {} did: see docs/reference/consul-configuration.md", last_release_without(kConsulRulesLevel));
}
constexpr std::string_view kByInit =
    "create the first server with 'meshctl cluster init' and add more with 'meshctl token join --server'";
constexpr std::string_view kAlwaysSecure =
    "traffic between hosts is always encrypted, with keys and certificates that the mesh issues";
constexpr std::string_view kNoGrpcPort =
    "the agent replaces Envoy; for proxyless gRPC, library_mode.enabled serves xDS on a Unix socket";

// Key prefixes and what replaces them. The first match counts.
constexpr KeyPair kKeysWithoutEffect[] = {
    {"acl.default_policy",
     "set it for the whole cluster with 'meshctl acl mode' and 'meshctl intentions default'"},
    {"acl.down_policy",
     "agents keep enforcing their copy of the tokens and policies while the servers are down"},
    {"acl.enabled", "ACLs are always enabled; see 'meshctl acl mode'"},
    {"acl.tokens.initial_management", "'meshctl cluster init' prints one"},
    {"acl.tokens.", "the agent authenticates with its certificate"},
    {"addresses.grpc", kNoGrpcPort},
    {"auto_reload_config", "run 'meshctl reload' after changing a file"},
    {"auto_config", "a host joins with a token from 'meshctl token join', and then receives its keys"},
    {"auto_encrypt", kAlwaysSecure},
    {"bootstrap", kByInit},
    {"config_entries", "write them once with 'meshctl apply'"},
    {"connect", "the mesh is always enabled"},
    {"data_dir", "meshd keeps its own state in a separate directory"},
    {"default_intention_policy", "set it for the whole cluster with 'meshctl intentions default'"},
    {"dns_config.enable_truncate", "truncated responses always have the TC flag"},
    {"dns_config.", "the agent responds from its own copy of the catalog"},
    {"encrypt", kAlwaysSecure},
    {"performance", "a leader is replaced within a second"},
    {"ports.grpc", kNoGrpcPort},
    {"peering", kByPeering},
    {"primary_gateways", kByPeering},
    {"retry_join_wan", kByPeering},
    {"retry_", "the agent repeats discovery whenever no known server responds"},
    {"server", kByInit},
    {"start_join_wan", kByPeering},
    {"telemetry", "/metrics is always enabled"},
    {"tls.defaults.tls_min_version", "set tls.min_version in meshd.yaml"},
    {"tls.internal_rpc.tls_min_version", "set tls.min_version in meshd.yaml"},
    {"tls.", kAlwaysSecure},
    {"ui", "the web UI is built in; configure it under ui in meshd.yaml"},
    {"verify_", kAlwaysSecure},
    {"watches", "run 'meshctl watch' in a separate unit"}};

// For values that Consul accepts and meshd does not: what applies instead. Empty for all others.
std::string_view value_without_effect(std::string_view key, std::string_view value) {
  if (key == "node_name" && !is_agent_name(value))
    return "it is not a valid node name; the host name up to its first dot is used, or --node";
  if (key == "datacenter" && !is_dns_label(value))
    return "it is not a DNS label; the mesh's datacenter is used";
  if (key == "locality.zone" && !is_dns_label(value)) return "it is not a DNS label";
  if (const auto time = parse_duration(value); key == "dns_config.recursor_timeout" && time && (*time < milliseconds(10) || *time > minutes(1)))
    return "it must be from 10ms to 1m; the default is used";
  return key == "limits.http_max_conns_per_client" && value.starts_with('-')
             ? "a client may hold as many connections as it leaves free"
             : "";
}

// What meshd can use of a space-separated address list.
struct ListenAddresses {
  std::string ip;
  std::string socket;
  bool templated = false;
};

class ConsulTranslator {
 public:
  ConsulTranslator(const ConsulSettings& settings, std::vector<YamlFinding>& findings)
      : settings_(settings), findings_(findings) {
    for (const std::string& path : settings.files) files_.push_back({.path = path});
  }

  std::vector<TranslatedFile> run() {
    if (files_.empty()) return {};
    plain_values();
    default_node_name();
    token_persistence();
    cluster_addresses();
    client_listeners();
    https();
    script_checks();
    check_tls();
    logging();
    dns();
    unenforceable();
    for (const ConsulSetting& setting : settings_.all)
      if (!taken_.contains(setting.key)) remaining(setting);
    apply_consul_service_rules(files_);
    return std::move(files_);
  }

 private:
  void plain_values() {
    for (const auto& [theirs, ours] : kSameKeys) {
      const ConsulSetting* setting = take(theirs);
      if (setting == nullptr) continue;
      const std::string_view why = value_without_effect(theirs, setting->value.scalar);
      if (why.empty())
        copy(setting, ours);
      else
        ignore(*setting, why);
    }
  }

  // Consul uses the whole host name, and meshd only its first label.
  void default_node_name() {
    const std::string& name = settings_.host_name;
    const ConsulSetting* given = settings_.find("node_name");
    if (given != nullptr && !given->value.scalar.empty()) return;
    if (name.find('.') == std::string::npos || !is_agent_name(name)) return;
    const auto is_definition = [](const ConsulSetting& one) {
      return one.key == "service" || one.key == "services" || one.key == "check" || one.key == "checks";
    };
    if (std::ranges::all_of(settings_.all, is_definition)) return;
    ConsulWriter last(files_.back(), findings_);
    last.put("node", text_node(name, {}));
    last.warn({}, fmt::format("node_name is not set, so the node is named {} after this host, as in Consul", name),
              "if Consul runs with -node, join with --node");
  }

  // Tokens that were set through Consul's API are in its data directory, or only in its memory.
  void token_persistence() {
    const auto text = [this](std::string_view key) {
      const ConsulSetting* setting = settings_.find(key);
      return setting == nullptr ? std::string() : setting->value.scalar;
    };
    const auto is_on = [&text](std::string_view key) { return same_name(text(key), "true") || text(key) == "1"; };
    constexpr std::string_view kKey = "acl.enable_token_persistence";
    const ConsulSetting* persistence = settings_.find(kKey);
    taken_.emplace(kKey);
    if (persistence != nullptr) put(*persistence, "token_persistence.enabled", is_on(kKey) ? "true" : "false");
    if (persistence != nullptr && is_on(kKey)) {
      if (text("data_dir").starts_with('/')) return put(*persistence, "token_persistence.import_from", text("data_dir"));
      return writer(*persistence).warn(persistence->mark, "Consul's saved tokens cannot be found without an absolute data_dir",
                                       "run 'meshctl services import DIRECTORY' after joining");
    }
    // A Consul agent under ACLs needs a token, so one that has none in its files got it through the API.
    const ConsulSetting* acls = settings_.find("acl.enabled");
    const bool has_token = !(text("acl.tokens.default") + text("acl.tokens.agent") + text("acl_agent_token")).empty();
    if (acls == nullptr || !is_on("acl.enabled") || has_token) return;
    writer(*acls).warn(acls->mark, "tokens that were set through Consul's API are lost, because enable_token_persistence is off",
                       "if this host had a default or dns token, set tokens.default or tokens.dns");
  }

  void cluster_addresses() {
    constexpr std::string_view kDefault = "the address of the default route";
    const ConsulSetting* bind = take("bind_addr");
    const ConsulSetting* advertise = take("advertise_addr");
    const std::string bound = addresses_in(bind, kDefault).ip;
    const std::string advertised = addresses_in(advertise, kDefault).ip;
    if (!advertised.empty()) put(*advertise, "advertise", advertised);
    // Consul listens on all addresses by default, and meshd on one. A template always yields a local address.
    // The daemon binds a literal one if the host has it.
    if (!bound.empty() && bound != "0.0.0.0" && bound != "::")
      put(*bind, "bind", bound);
    else if (is_address_template(advertised))
      put(*advertise, "bind", advertised);
    for (const std::string tag : {"wan", "ipv4", "ipv6"}) {
      const ConsulSetting* tagged = take("advertise_addr_" + tag);
      const std::string ip = addresses_in(tagged, "the advertised address").ip;
      if (ip.empty()) continue;
      if (const std::string why = address_setting_error("advertise_" + tag, ip); !why.empty())
        ignore(*tagged, why);
      else
        put(*tagged, "advertise_" + tag, ip);
    }
  }

  void join_entries(const ConsulSetting& setting) {
    if (settings_.legacy_addresses) return ignore(setting, until_consent());
    copy(&setting, "join");
  }

  void recursors(const ConsulSetting& setting) {
    for (const YamlNode* entry : blocks_of(setting.value)) {
      const auto host = parse_join_host(entry->scalar);
      if (host.ok() && !is_network(host->value))
        writer(setting).warn(entry->mark, fmt::format("recursor {} has no effect", entry->scalar), "use its IP address");
      else
        writer(setting).put("dns.recursors", *entry);
    }
  }

  // With auto_encrypt or auto_config, Consul serves HTTPS with a certificate from its servers.
  bool lacks_https_certificate() {
    const ConsulSetting* certificate = take_https("cert_file");
    return !settings_.has_https_certificate && (certificate == nullptr || certificate->value.scalar.empty());
  }

  void client_listeners() {
    const ConsulSetting* client = take("client_addr");
    const ListenAddresses shared = addresses_in(client, "127.0.0.1 by default");
    if (!shared.ip.empty()) put(*client, "client", shared.ip);
    const Listener http = listener("http", client, shared);
    serves_https_ =
        listener("https", client, shared).disabled_by == nullptr && settings_.find("ports.https") != nullptr;
    listener("dns", client, shared);
    socket_permissions(http);
  }

  struct Listener {
    const ConsulSetting* disabled_by = nullptr;  // the setting that turns TCP off
    bool has_socket = false;
  };

  // addresses.NAME replaces client_addr entirely, so an unusable value must not fall back to it.
  Listener listener(const std::string& name, const ConsulSetting* client, const ListenAddresses& shared) {
    const ConsulSetting* port = take("ports." + name);
    const ConsulSetting* own = take("addresses." + name);
    if (port != nullptr && (port->value.scalar == "0" || port->value.scalar.starts_with('-'))) {
      put(*port, "ports." + name, "-1");
      return {.disabled_by = port};
    }
    if (name == "https" && port != nullptr && lacks_https_certificate()) {
      ignore(*port, "HTTPS stays off without cert_file and key_file; the mesh CA does not issue API certificates");
      if (own != nullptr) ignore(*own, "HTTPS is off");
      return {.disabled_by = port};
    }
    if (own != nullptr && own->value.scalar.empty()) own = nullptr;
    const ConsulSetting* source = own != nullptr ? own : client;
    const ListenAddresses at = own != nullptr ? addresses_in(own, "127.0.0.1") : shared;
    const bool has_socket = source != nullptr && name == "http" && !at.socket.empty();
    if (has_socket)
      put(*source, "http_socket", at.socket);
    else if (own != nullptr && !at.socket.empty())
      ignore(*own, "only plain HTTP is served on a Unix socket");
    if (source != nullptr && at.ip.empty() && !at.templated) {
      put(*source, "ports." + name, "-1");
      return {.disabled_by = source, .has_socket = has_socket};
    }
    if (own != nullptr) put(*own, "addresses." + name, at.templated ? "127.0.0.1" : at.ip);
    copy(port, "ports." + name);
    return {.has_socket = has_socket};
  }

  // The agent always opens agent.sock. It must not admit the local users that Consul kept out.
  void socket_permissions(const Listener& http) {
    bool given = false;
    for (const std::string_view key : {"unix_sockets.mode", "unix_sockets.user", "unix_sockets.group"}) {
      const ConsulSetting* setting = take(key);
      if (setting == nullptr || setting->value.scalar.empty()) continue;
      if (http.has_socket)
        copy(setting, key);
      else
        ignore(*setting, "addresses.http does not open a Unix socket");
      given = http.has_socket;
    }
    if (given || http.disabled_by == nullptr) return;
    const ConsulSetting& cause = *http.disabled_by;
    put(cause, "unix_sockets.group", "mesh");
    writer(cause).warn(
        cause.mark,
        cause.written + " disables HTTP over TCP, so the API sockets admit only root and the group mesh",
        "unix_sockets changes that");
  }

  void https() {
    copy(take_https("cert_file"), "https.certificate");
    copy(take_https("key_file"), "https.key");
    const ConsulSetting* ca = take_https("ca_file");
    copy(ca, "https.ca");
    const ConsulSetting* verify = take_https("verify_incoming");
    const bool verifies = is_true(verify);
    if (verify != nullptr) put(*verify, "https.verify_clients", verifies ? "true" : "false");
    if (!serves_https_) return;
    if (verifies && ca == nullptr) {
      if (const ConsulSetting* folder = take_https("ca_path"))
        reject(*folder, "concatenate the certificates and set ca_file");
    }
    if (const ConsulSetting* version = take_https("tls_min_version")) tls_min_version(*version);
    if (const ConsulSetting* suites = take_https("tls_cipher_suites")) {
      const std::string& list = suites->value.scalar;
      const auto has = [&list](std::string_view key_type) {
        return list.find(fmt::format("TLS_ECDHE_{}_WITH_AES_128_GCM_SHA256", key_type)) != std::string::npos;
      };
      if (!list.empty() && !has("ECDSA") && !has("RSA"))
        reject(*suites,
               "the HTTPS API uses ECDHE with AES_128_GCM_SHA256; allow that suite or disable ports.https");
    }
  }

  // Consul's checks use the files of its internal RPC, however the check was registered.
  void check_tls() {
    const ConsulSetting* enabled = take("enable_agent_tls_for_checks");
    if (!is_true(enabled)) return;
    const auto file = [this](const std::string& name) {
      const ConsulSetting* general = take("tls.defaults." + name);
      const ConsulSetting* specific = take("tls.internal_rpc." + name);
      const ConsulSetting* setting = specific != nullptr ? specific : general;
      return setting == nullptr || setting->value.scalar.empty() ? nullptr : setting;
    };
    const ConsulSetting* ca = file("ca_file");
    copy(ca != nullptr ? ca : file("ca_path"), "check_tls.ca");
    const ConsulSetting* certificate = file("cert_file");
    const ConsulSetting* key = file("key_file");
    if (certificate == nullptr || key == nullptr)
      return writer(*enabled).warn(enabled->mark, "checks present no client certificate",
                                   "set cert_file and key_file if they need one");
    copy(certificate, "check_tls.certificate");
    copy(key, "check_tls.key");
    put(*enabled, "check_tls.api_checks", "true");
  }

  void tls_min_version(const ConsulSetting& setting) {
    const std::set<std::string> satisfied = {"",      "tls_auto", "tls10",   "tls11",
                                             "tls12", "tlsv1_0",  "tlsv1_1", "tlsv1_2"};
    const std::string version = fold_name(setting.value.scalar);
    if (satisfied.contains(version)) return;
    if (version != "tls13" && version != "tlsv1_3") return reject(setting, "use TLSv1_2 or TLSv1_3");
    put(setting, "tls.min_version", "1.3");
    writer(setting).warn(setting.mark, setting.written + " applies to all of this agent's TLS connections",
                         "other agents, gateway clients and health check targets must support TLS 1.3");
  }

  void script_checks() {
    const ConsulSetting* all = take("enable_script_checks");
    const ConsulSetting* local = take("enable_local_script_checks");
    if (all == nullptr && local == nullptr) return;
    const std::string_view otherwise = is_true(local) ? "local" : "off";
    put(all != nullptr ? *all : *local, "script_checks", is_true(all) ? "all" : otherwise);
  }

  void logging() {
    if (const ConsulSetting* setting = take("log_level")) {
      const std::string level = fold_name(setting->value.scalar);
      constexpr KeyPair kLevels[] = {{"", "info"}, {"trace", "debug"}, {"warning", "warn"}, {"err", "error"}};
      const auto* alias = std::ranges::find(kLevels, std::string_view(level), &KeyPair::first);
      put(*setting, "log.level", alias == std::end(kLevels) ? std::string_view(level) : alias->second);
    }
    if (const ConsulSetting* json = take("log_json"))
      put(*json, "log.format", same_name(json->value.scalar, "true") || json->value.scalar == "1" ? "json" : "text");
  }

  void dns() {
    if (const ConsulSetting* ttl = take("dns_config.soa.min_ttl"))
      put(*ttl, "dns.negative_ttl", ttl->value.scalar + "s");
    std::set<std::string> domains;
    for (const ConsulSetting* setting : {take("domain"), take("alt_domain")}) {
      std::string domain = setting == nullptr ? "" : fold_name(setting->value.scalar);
      if (domain.ends_with('.')) domain.pop_back();
      if (!domain.empty() && domains.insert(domain).second) put(*setting, "dns.alt_domains", domain);
    }
    if (!domains.contains("consul"))
      ConsulWriter(files_.back(), findings_).put("dns.alt_domains", text_node("consul", {}));
  }

  void unenforceable() {
    if (const ConsulSetting* setting = take("acl.enable_key_list_policy"); is_true(setting))
      reject(*setting, "a token can always list the keys that it can read; remove this key to accept that");
    if (const ConsulSetting* setting = take("audit.enabled"); is_true(setting))
      reject(*setting, "set log.audit_to in meshd.yaml and remove the audit block");
    const ConsulSetting* partition = take("partition");
    if (partition != nullptr && !partition->value.scalar.empty() && partition->value.scalar != "default")
      reject(*partition, "admin partitions are not supported; create a separate mesh for each");
  }

  void remaining(const ConsulSetting& setting) {
    if (setting.key == "retry_join" || setting.key == "start_join") return join_entries(setting);
    if (setting.key == "recursors") return recursors(setting);
    for (const auto& [theirs, ours] : kCollectionKeys)
      if (setting.key == theirs) return copy(&setting, ours);
    for (const std::string_view key : kRestrictingKeys)
      if (edit_distance(setting.key, key, kMisspellingEditsMax) <= kMisspellingEditsMax)
        return reject(setting, fmt::format("did you mean {}?", key));
    for (const auto& [prefix, why] : kKeysWithoutEffect)
      if (setting.key.starts_with(prefix)) return ignore(setting, why);
    ignore(setting, {});
  }

  // The effective value of a single-valued key, or null. Marks the key as handled.
  const ConsulSetting* take(std::string_view key) {
    taken_.emplace(key);
    const ConsulSetting* setting = settings_.find(key);
    if (setting == nullptr || setting->value.kind == YamlNode::Kind::Scalar) return setting;
    writer(*setting).reject(
        setting->value.mark,
        fmt::format("{} must be a single value, not {}", setting->written, setting->value.describe()), {});
    return nullptr;
  }

  const ConsulSetting* take_https(const std::string& name) {
    const ConsulSetting* general = take("tls.defaults." + name);
    const ConsulSetting* specific = take("tls.https." + name);
    return specific != nullptr ? specific : general;
  }

  bool is_true(const ConsulSetting* setting) {
    if (setting == nullptr) return false;
    const std::string text = fold_name(setting->value.scalar);
    if (text == "0" || text == "1") return text == "1";
    if (text != "true" && text != "false")
      writer(*setting).reject(
          setting->value.mark,
          fmt::format("{}: {} is not true or false", setting->written, setting->value.describe()), {});
    return text == "true";
  }

  // `fallback` describes what is used in place of a template.
  ListenAddresses addresses_in(const ConsulSetting* setting, std::string_view fallback) {
    constexpr std::string_view kUnix = "unix://";
    ListenAddresses out;
    if (setting == nullptr) return out;
    out.templated = settings_.legacy_addresses && is_address_template(setting->value.scalar);
    if (out.templated) {
      ignore(*setting, fmt::format("meshd uses {} in place of the template; {}", fallback, until_consent()));
      return out;
    }
    for (const std::string& word : split_addresses(setting->value.scalar)) {
      const bool is_socket = word.starts_with(kUnix);
      std::string& slot = is_socket ? out.socket : out.ip;
      if (slot.empty())
        slot = word.substr(is_socket ? kUnix.size() : 0);
      else if (!is_socket && !settings_.legacy_addresses)
        slot += " " + word;
      else
        writer(*setting).warn(setting->value.mark, fmt::format("{} {} has no effect", setting->written, word),
                              is_socket ? "only the first socket is used" : until_consent());
    }
    return out;
  }

  static YamlNode text_node(std::string_view text, YamlMark mark) {
    return {.kind = YamlNode::Kind::Scalar,
            .quoted = true,
            .mark = mark,
            .scalar = std::string(text),
            .items = {},
            .entries = {}};
  }

  ConsulWriter writer(const ConsulSetting& setting) { return {files_[setting.file], findings_}; }
  void copy(const ConsulSetting* setting, std::string_view path) {
    if (setting != nullptr) writer(*setting).put(path, setting->value);
  }
  void put(const ConsulSetting& origin, std::string_view path, std::string_view text) {
    writer(origin).put(path, text_node(text, origin.value.mark));
  }
  void ignore(const ConsulSetting& setting, std::string_view why) {
    writer(setting).warn(setting.mark, setting.written + " has no effect", why);
  }
  void reject(const ConsulSetting& setting, std::string_view remedy) {
    writer(setting).reject(setting.mark, setting.written + " cannot be enforced", remedy);
  }

  const ConsulSettings& settings_;
  std::vector<YamlFinding>& findings_;
  std::vector<TranslatedFile> files_;
  std::set<std::string> taken_;
  bool serves_https_ = false;
};

void merge_translated(YamlNode& into, YamlNode from) {
  if (from.kind == YamlNode::Kind::Null) return;
  if (from.kind != into.kind || from.kind == YamlNode::Kind::Scalar) {
    into = std::move(from);
    return;
  }
  std::move(from.items.begin(), from.items.end(), std::back_inserter(into.items));
  for (YamlNode::Entry& entry : from.entries) {
    const auto same = std::find_if(into.entries.begin(), into.entries.end(),
                                   [&entry](const YamlNode::Entry& one) { return one.name == entry.name; });
    if (same == into.entries.end())
      into.entries.push_back(std::move(entry));
    else
      merge_translated(same->value, std::move(entry.value));
  }
}

}  // namespace

std::vector<TranslatedFile> translate_consul_config(const ConsulSettings& settings,
                                                    std::vector<YamlFinding>& findings) {
  return ConsulTranslator(settings, findings).run();
}

YamlNode combine_translated_files(std::vector<TranslatedFile> files) {
  YamlNode root;
  for (TranslatedFile& file : files) merge_translated(root, std::move(file.root));
  return root;
}

}  // namespace mesh::model
