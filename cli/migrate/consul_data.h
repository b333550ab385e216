// Consul's state in the shapes of its HTTP API, read from a running cluster or from a snapshot.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "base/text/json.h"
#include "cli/invocation.h"
#include "model/acl/acl.h"
#include "model/kv/kv.h"

namespace mesh::cli {

using KeyMap = std::map<std::string, model::KvEntry>;

struct ConsulNode {
  JsonValue node;
  JsonList services;
  JsonList checks;
};

// Agent settings, which a snapshot does not contain.
struct ConsulPolicy {
  bool acls_enabled = false;
  bool api_denies = false;
  bool traffic_denies = false;
  bool key_list_policy = false;
};

// State that is not copied. It is read only to be reported.
struct ConsulInventory {
  std::set<std::string> datacenters;  // of a WAN federation; may include this one
  std::set<std::string> peerings;
  std::set<std::string> tenants;  // such as "namespace team"
  std::size_t sessions = 0;
  std::string ca_provider;  // empty if Connect is off
  std::string leaf_ttl;     // empty if Connect is off
  std::vector<std::string> errors;
};

struct ConsulData {
  std::string source;      // address or file name
  std::string datacenter;  // empty if unknown
  std::optional<ConsulPolicy> policy;
  std::uint64_t key_index = 0;
  std::shared_ptr<const KeyMap> keys;  // the same object as long as no key changes
  std::map<model::AclKind, JsonList> acl;
  std::string acl_datacenter;                    // the primary, if this datacenter stores no tokens
  std::map<std::string, std::string> templates;  // rules of the templated policies; a snapshot has none
  JsonList intentions;                           // before Consul 1.9; later versions have them in `entries`
  JsonList entries;
  JsonList queries;
  std::map<std::string, ConsulNode> nodes;
  std::map<std::string, std::uint64_t> skipped;  // snapshot records by kind
  std::optional<ConsulInventory> inventory;      // `sync` does not read it
};

// LeafCertTTL of a CA configuration, or Consul's default. Empty if no CA is configured.
[[nodiscard]] std::string consul_leaf_ttl(const JsonValue& ca);

// The value is separate because the API and snapshots encode it differently.
void add_consul_key(KeyMap& keys, const JsonValue& entry, Bytes value);

}  // namespace mesh::cli
