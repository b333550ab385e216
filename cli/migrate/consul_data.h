// Consul's state in the shapes of its HTTP API, read from a running cluster or from a snapshot.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <map>
#include <memory>
#include <optional>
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

struct ConsulData {
  std::string source;      // address or file name
  std::string datacenter;  // empty if unknown
  std::optional<ConsulPolicy> policy;
  std::uint64_t key_index = 0;
  std::shared_ptr<const KeyMap> keys;  // the same object as long as no key changes
  std::map<model::AclKind, JsonList> acl;
  JsonList intentions;  // before Consul 1.9; later versions have them in `entries`
  JsonList entries;
  JsonList queries;
  std::map<std::string, ConsulNode> nodes;
  std::map<std::string, std::uint64_t> skipped;  // snapshot records by kind
};

[[nodiscard]] JsonValue json_without(const JsonValue& object, std::initializer_list<std::string_view> names);
[[nodiscard]] JsonValue json_with(const JsonValue& object, std::string_view name, JsonValue value);

// The value is separate because the API and snapshots encode it differently.
void add_consul_key(KeyMap& keys, const JsonValue& entry, Bytes value);

}  // namespace mesh::cli
