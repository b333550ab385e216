#include "model/consul_config.h"

#include <algorithm>

#include "base/hcl.h"
#include "base/message_tree.h"
#include "model/config.h"
#include "model/names.h"

namespace mesh::model {
namespace {

using KeyPair = std::pair<std::string_view, std::string_view>;

// Consul's key, and ours for the same value.
constexpr KeyPair kSameKeys[] = {
    {"acl.tokens.default", "tokens.default"}, {"acl.tokens.dns", "tokens.dns"}, {"acl_token", "tokens.default"},
    {"autopilot.cleanup_dead_servers", "autopilot.cleanup_dead_servers"}, {"autopilot.server_stabilization_time", "autopilot.server_stabilization_time"},
    {"autopilot.last_contact_threshold", "autopilot.last_contact_threshold"}, {"autopilot.max_trailing_logs", "autopilot.max_trailing_logs"},
    {"autopilot.min_quorum", "autopilot.min_quorum"}, {"reconnect_timeout", "reap.after"},
    {"ca_file", "https.ca"}, {"cert_file", "https.certificate"}, {"check", "checks"}, {"checks", "checks"}, {"datacenter", "datacenter"},
    {"dns_config.a_record_limit", "dns.a_record_limit"}, {"dns_config.node_ttl", "dns.node_ttl"}, {"dns_config.only_passing", "dns.only_passing"},
    {"dns_config.recursor_strategy", "dns.recursor_strategy"}, {"dns_config.recursor_timeout", "dns.recursor_timeout"},
    {"dns_config.service_ttl", "dns.service_ttls"}, {"key_file", "https.key"}, {"limits.http_max_conns_per_client", "limits.http_max_conns_per_client"},
    {"locality.zone", "zone"}, {"node_meta", "meta"}, {"node_name", "node"}, {"ports.dns", "ports.dns"}, {"ports.http", "ports.http"},
    {"ports.https", "ports.https"}, {"ports.serf_lan", "ports.gossip"}, {"ports.server", "ports.rpc"}, {"recursors", "dns.recursors"},
    {"service", "services"}, {"services", "services"}, {"tls.defaults.ca_file", "https.ca"}, {"tls.defaults.cert_file", "https.certificate"},
    {"tls.defaults.key_file", "https.key"}, {"tls.defaults.verify_incoming", "https.verify_clients"}, {"tls.https.ca_file", "https.ca"},
    {"tls.https.cert_file", "https.certificate"}, {"tls.https.key_file", "https.key"}, {"tls.https.verify_incoming", "https.verify_clients"},
    {"verify_incoming", "https.verify_clients"}, {"verify_incoming_https", "https.verify_clients"}};

// Blocks that are looked into.
constexpr std::string_view kConsulBlocks[] = {"acl", "acl.tokens", "addresses", "autopilot", "dns_config", "dns_config.soa", "limits", "locality", "ports", "tls", "tls.defaults", "tls.https"};

constexpr std::string_view kByToken = "a host joins once, by a token that names the servers: meshctl join";
constexpr std::string_view kByInit = "'meshctl cluster init' makes the first server, and further ones join by 'meshctl token join --server'";
constexpr std::string_view kAlwaysSecure = "all between hosts is encrypted, by keys and certificates that the mesh makes itself";
constexpr std::string_view kByCertificate = "the agent is known by its certificate";

// By how a key begins: what stands in its place.
constexpr KeyPair kKeysWithoutEffect[] = {
    {"acl.default_policy", "it is one setting of the cluster: meshctl acl mode"}, {"acl.down_policy", "every agent has all tokens and policies"},
    {"acl.enabled", "ACL is always on; 'meshctl acl mode allow' opens the API"}, {"acl.tokens.initial_management", "'meshctl cluster init' prints one"},
    {"acl.tokens.", kByCertificate}, {"addresses.", "HTTP, HTTPS and DNS share one address: client_addr"}, {"auto_", kAlwaysSecure}, {"bootstrap", kByInit},
    {"config_entries", "they are written once, by 'meshctl apply'"}, {"connect", "the mesh is always on"},
    {"data_dir", "Consul's state cannot be read; meshd has a folder of its own"}, {"dns_config.enable_truncate", "an answer that does not fit always says so"},
    {"dns_config.", "answers come from this agent's own copy of the catalog"}, {"encrypt", kAlwaysSecure},
    {"http_config", "no endpoint or address is blocked: tokens decide who may do what, by 'meshctl acl mode deny'"}, {"performance", "a leader is replaced within a second"},
    {"ports.grpc", "no Envoy is served"}, {"retry_", kByToken}, {"server", kByInit}, {"start_join", kByToken}, {"telemetry", "/metrics is always there"},
    {"tls.", kAlwaysSecure}, {"ui", "there is no web interface; 'meshctl top' shows the traffic"}, {"verify_", kAlwaysSecure},
    {"watches", "run 'meshctl watch' in a unit of its own"}};

// Of values that Consul takes and we do not: what stands in their place. Empty: it is none of them.
std::string_view value_without_effect(std::string_view path, std::string_view value) {
  if (path == "node_name" && !is_dns_label(value)) return "it is no DNS label; the host's name counts, up to its first dot, or --node";
  if (path == "datacenter" && !is_dns_label(value)) return "it is no DNS label; the mesh's own counts";
  return path == "limits.http_max_conns_per_client" && value.starts_with('-') ? "a client gets as many as are still free" : "";
}

YamlNode scalar_like(const YamlNode& like, std::string text) { return {.kind = YamlNode::Kind::Scalar, .quoted = true, .mark = like.mark, .scalar = std::move(text), .items = {}, .entries = {}}; }

YamlNode& entry_in(YamlNode& map, std::string_view name, YamlMark mark) {
  map.kind = YamlNode::Kind::Map;
  const auto found = std::find_if(map.entries.begin(), map.entries.end(), [name](const YamlNode::Entry& one) { return same_spelling(one.name, name); });
  if (found != map.entries.end()) return found->value;
  map.entries.push_back({std::string(name), mark, {}});
  map.entries.back().value.mark = mark;
  return map.entries.back().value;
}

class ConsulReader {
 public:
  ConsulReader(ConsulConfig& config, std::string_view file) : config_(config), file_(file) {}

  // What is for HTTPS alone comes last, and wins.
  void block(const YamlNode& blocks, const std::string& path) {
    std::vector<const YamlNode::Entry*> entries;
    for (const YamlNode* one : blocks_of(blocks))
      for (const YamlNode::Entry& entry : one->entries) entries.push_back(&entry);
    std::stable_partition(entries.begin(), entries.end(), [](const YamlNode::Entry* one) { return !one->name.ends_with("https"); });
    for (const YamlNode::Entry* entry : entries)
      if (entry->value.kind != YamlNode::Kind::Null) key(path + entry->name, *entry);
  }

 private:
  void key(const std::string& path, const YamlNode::Entry& entry) {
    if (std::find(std::begin(kConsulBlocks), std::end(kConsulBlocks), path) != std::end(kConsulBlocks)) return block(entry.value, path + ".");
    if (const std::string_view why = value_without_effect(path, entry.value.scalar); !why.empty()) return leave_out(path, entry.mark, why);
    for (const auto& [theirs, ours] : kSameKeys)
      if (theirs == path) return put(ours, entry.value);
    if (convert(path, entry.value)) return;
    for (const auto& [beginning, why] : kKeysWithoutEffect)
      if (path.starts_with(beginning)) return leave_out(path, entry.mark, why);
    leave_out(path, entry.mark, {});
  }

  // Keys whose values are written otherwise here. False: it is none of them.
  bool convert(const std::string& path, const YamlNode& value) {
    const std::string text = fold_name(value.scalar);
    const bool on = text == "true";
    if (path == "bind_addr" || path == "advertise_addr" || path == "client_addr" || path == "addresses.http") addresses(path, value);
    else if (path == "domain" || path == "alt_domain") put("dns.alt_domains", scalar_like(value, text.substr(0, text.size() - text.ends_with('.'))));
    else if (path == "dns_config.soa.min_ttl") put("dns.negative_ttl", scalar_like(value, text + "s"));
    else if (path == "log_level") put("log.level", scalar_like(value, text == "trace" ? "debug" : text == "err" ? "error" : text));
    else if (path == "log_json") put("log.format", scalar_like(value, on ? "json" : "text"));
    else if (path != "enable_script_checks" && path != "enable_local_script_checks") return false;
    else if (on && (path == "enable_script_checks" || config_.root.find("script_checks") == nullptr)) put("script_checks", scalar_like(value, path == "enable_script_checks" ? "all" : "local"));
    return true;
  }

  // Several may stand in one text.
  void addresses(const std::string& path, const YamlNode& value) {
    constexpr std::string_view kUnix = "unix://";
    if (value.scalar.find("{{") != std::string::npos) return leave_out(path, value.mark, "templates are not filled in: write the address; the default route's is the default");
    bool has_address = false;
    for (std::string_view rest = value.scalar; !rest.empty();) {
      const std::string word(rest.substr(0, rest.find(' ')));
      rest.remove_prefix(std::min(rest.size(), word.size() + 1));
      const std::string address = word.starts_with('[') && word.ends_with(']') ? word.substr(1, word.size() - 2) : word;
      if (word.starts_with(kUnix)) put("http_socket", scalar_like(value, word.substr(kUnix.size())));
      else if (word.empty() || (path == "bind_addr" && (address == "0.0.0.0" || address == "::"))) continue;  // the default
      else if (std::exchange(has_address, true)) leave_out(fmt::format("{} {}", path, word), value.mark, "there is one address: the first");
      else put(path == "bind_addr" ? "bind" : path == "advertise_addr" ? "advertise" : "client", scalar_like(value, address));
    }
  }

  // ours: a path in ConfigFile.
  void put(std::string_view ours, const YamlNode& value) {
    YamlNode* place = &config_.root;
    const MessageTable* table = &ConfigFile::table();
    for (std::string_view rest = ours;; rest.remove_prefix(rest.find('.') + 1)) {
      const std::string_view name = rest.substr(0, rest.find('.'));
      const FieldRow& row = *row_named(*table, name);
      place = &entry_in(*place, name, value.mark);
      if (name == rest) return field(*place, row, value, std::string(name));
      table = &row.element->message();
    }
  }

  // HCL does not tell one block from a list of one, nor a list of blocks from one that is written in parts: the field does.
  void field(YamlNode& place, const FieldRow& row, const YamlNode& value, const std::string& path) {
    if (row.shape == FieldShape::List) place.kind = YamlNode::Kind::List;
    for (const YamlNode* one : blocks_of(value)) {
      if (row.shape == FieldShape::List) element(place.items.emplace_back(), row, *one, path);
      else if (row.shape != FieldShape::Map || one->kind != YamlNode::Kind::Map) element(place, row, *one, path);
      else
        for (const YamlNode::Entry& pair : one->entries) element(entry_of_map(place, pair), row, pair.value, path);
    }
  }

  static YamlNode& entry_of_map(YamlNode& map, const YamlNode::Entry& pair) {
    map.kind = YamlNode::Kind::Map;
    std::erase_if(map.entries, [&pair](const YamlNode::Entry& one) { return one.name == pair.name; });
    map.entries.push_back({pair.name, pair.mark, {}});
    return map.entries.back().value;
  }

  void element(YamlNode& place, const FieldRow& row, const YamlNode& value, const std::string& path) {
    if (row.kind != FieldKind::Message || value.kind != YamlNode::Kind::Map) {
      place = value;
      place.quoted = row.kind != FieldKind::Bool && row.kind != FieldKind::Int && row.kind != FieldKind::Uint;  // Consul takes "8080", too
      return;
    }
    place.kind = YamlNode::Kind::Map;
    place.mark = value.mark;
    for (const YamlNode::Entry& entry : value.entries) {
      const bool several = entry.name == "check" && entry.value.items.size() > 1;
      const std::string_view name = several ? "checks" : std::string_view(entry.name);
      const FieldRow* inner = row_named(row.element->message(), name);
      if (inner == nullptr || inner->name == "token") leave_out(path + "." + entry.name, entry.mark, inner == nullptr ? std::string_view() : kByCertificate);
      else if (entry.value.kind != YamlNode::Kind::Null) field(entry_in(place, name, entry.mark), *inner, entry.value, path + "." + entry.name);
    }
  }

  void leave_out(const std::string& path, YamlMark mark, std::string_view why) {
    config_.without_effect.push_back(YamlFinding{std::string(file_), mark, path + " has no effect", std::string(why)}.to_string());
  }

  ConsulConfig& config_;
  std::string_view file_;
};

}  // namespace

void ConsulConfig::add(std::string_view text, std::string_view file, std::vector<YamlFinding>& findings) {
  ConsulReader(*this, file).block(parse_hcl(text, file, findings), {});
}

}  // namespace mesh::model
