// HashiCorp's configuration language, version 1, as Consul's files and ACL rules use it, and JSON, which may stand for it. Both give the
// tree of yaml.h, in which every node knows where it stands. Any thread.
//
//   name = VALUE                  a text, <<HEREDOC, number, true, false, null, [list] or {block}
//   name "a" "b" { ... }          the same as name = { a = { b = { ... } } }
//
// A name that comes several times in a block is one entry with the list of its values: read blocks by blocks_of(). Comments begin with
// #, // or /*. Nothing is evaluated: ${...} stays text.
#pragma once

#include <string_view>
#include <vector>

#include "base/text/yaml.h"

namespace mesh {

// A map; `file` is only for messages. The first fault ends the reading: the text is good if and only if nothing was added to `findings`.
[[nodiscard]] YamlNode parse_hcl(std::string_view text, std::string_view file, std::vector<YamlFinding>& findings, const YamlLimits& limits = {});

// What was written once or several times: the items of a list, else the node itself. Borrowed from it.
[[nodiscard]] std::vector<const YamlNode*> blocks_of(const YamlNode& node);

}  // namespace mesh
