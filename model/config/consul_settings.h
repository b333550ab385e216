// Consul's agent configuration files, merged by Consul's rules and still under Consul's names:
//
// - Keys are case-insensitive.
// - A deprecated key is an alias of its replacement, which wins if one file has both.
// - A later file replaces single values and extends lists and maps.
//
// Inheritance between keys, such as tls.https from tls.defaults, applies after the merge. Pure; any thread.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "base/text/yaml.h"

namespace mesh::model {

struct ConsulSetting {
  std::string key;      // the current name in lower case, such as "tls.defaults.ca_file"
  std::string written;  // the name in the file
  std::size_t file;     // index into ConsulSettings::files
  YamlMark mark;
  YamlNode value;
};

struct ConsulSettings {
  // Adds the next file. `file` is only for messages.
  void add(std::string_view text, std::string_view file, std::vector<YamlFinding>& findings);
  // The occurrence that takes effect for a single-valued key, or null. Valid until the next add().
  [[nodiscard]] const ConsulSetting* find(std::string_view key) const;

  std::vector<std::string> files;
  std::vector<ConsulSetting> all;  // lowest precedence first
  // As release 0.1.0 did, ignore templates, all but the first address of a list, and retry_join.
  bool legacy_addresses = false;
  bool has_https_certificate = false;  // from meshd's own files
  std::string host_name{};             // Consul's default for node_name; empty to keep meshd's default
};

// Whether the text is HCL or JSON with a key that only Consul has, or with nothing but services and checks.
[[nodiscard]] bool is_consul_file(std::string_view text, std::string_view file);

}  // namespace mesh::model
