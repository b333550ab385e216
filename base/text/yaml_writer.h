// Formats YAML in block style. Pure; any thread.
#pragma once

#include <string>
#include <string_view>

#include "base/text/yaml.h"

namespace mesh {

// A string scalar, quoted unless a reader would take it for a string anyway.
[[nodiscard]] std::string yaml_text(std::string_view text);

// The text that follows a key or a dash. A nonempty list or map starts with a newline.
[[nodiscard]] std::string tree_yaml(const YamlNode& node, const std::string& indent);

}  // namespace mesh
