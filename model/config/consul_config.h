// Translates Consul's agent configuration into meshd's (config.h). docs/reference/consul-configuration.md lists the
// keys. A key without an equivalent produces a warning, or an error if ignoring it would widen access. Pure;
// any thread.
#pragma once

#include <string>
#include <vector>

#include "base/text/yaml.h"
#include "model/config/consul_settings.h"

namespace mesh::model {

// The settings of one file that survive the merge.
struct TranslatedFile {
  std::string path;
  YamlNode root{};                      // its marks are positions in that file
  std::vector<std::string> warnings{};  // "file:line:column: key has no effect (why)"
};

// One result per file of `settings`, in order.
[[nodiscard]] std::vector<TranslatedFile> translate_consul_config(const ConsulSettings& settings,
                                                                  std::vector<YamlFinding>& findings);

// The same configuration as a single document.
[[nodiscard]] YamlNode combine_translated_files(std::vector<TranslatedFile> files);

}  // namespace mesh::model
