// Consul's agent configuration, in HCL or JSON, as a tree of ours (config.h; docs/from-consul.md has the table of keys). A key that has no
// effect here, or that nobody knows, is told and left out; only what cannot be read is a fault. Pure; any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/yaml.h"

namespace mesh::model {

struct ConsulConfig {
  // A further file: its lists are appended, single values replace. `file` is only for messages.
  void add(std::string_view text, std::string_view file, std::vector<YamlFinding>& findings);

  YamlNode root{};                            // whose marks are places in those files
  std::vector<std::string> without_effect{};  // "file:line:column: key has no effect (why)"
};

}  // namespace mesh::model
