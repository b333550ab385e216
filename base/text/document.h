// Reads a user's file in YAML, JSON or HCL, in any encoding that encoding.h handles. Any thread.
#pragma once

#include <string_view>
#include <vector>

#include "base/text/yaml.h"

namespace mesh {

// Whether the text is HCL, judging by its first statement. File names do not count: a pipe has none.
[[nodiscard]] bool looks_like_hcl(std::string_view bytes);
// Whether the text starts like a JSON object or a list of them.
[[nodiscard]] bool looks_like_json(std::string_view bytes);

// `file` is only for messages. The text is valid if and only if nothing was added to `findings`.
[[nodiscard]] YamlNode parse_document(std::string_view bytes, std::string_view file,
                                      std::vector<YamlFinding>& findings);
// Also accepts several YAML documents.
[[nodiscard]] std::vector<YamlNode> parse_documents(std::string_view bytes, std::string_view file,
                                                    std::vector<YamlFinding>& findings);
// HCL or JSON by HCL's rules, which allow repeated keys.
[[nodiscard]] YamlNode parse_hcl_document(std::string_view bytes, std::string_view file,
                                          std::vector<YamlFinding>& findings);

// Gives a hint to each finding in `file` whose line has a character that is hard to see, such as a no-break
// space.
void explain_lookalikes(std::string_view bytes, std::string_view file, std::vector<YamlFinding>& findings);

}  // namespace mesh
