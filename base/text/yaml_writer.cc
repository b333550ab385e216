#include "base/text/yaml_writer.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/ascii.h"
#include "base/text/json.h"

namespace mesh {

std::string yaml_text(std::string_view text) {
  const auto is_plain = [](char c) {
    return is_letter(c) || is_digit(c) || std::string_view("._-@").find(c) != std::string_view::npos;
  };
  const bool is_word =
      text == "true" || text == "false" || text == "null" || text == "Null" || text == "NULL";
  if (!text.empty() && is_letter(text.front()) && !is_word && std::all_of(text.begin(), text.end(), is_plain))
    return std::string(text);
  std::string quoted;
  JsonWriter(quoted).string(text);
  return quoted;
}

std::string tree_yaml(const YamlNode& node, const std::string& indent) {
  if (node.kind == YamlNode::Kind::Scalar)
    return fmt::format(" {}\n", node.quoted ? yaml_text(node.scalar) : node.scalar);
  if (node.items.empty() && node.entries.empty())
    return node.kind == YamlNode::Kind::List ? " []\n" : " {}\n";
  std::string text = "\n";
  for (const YamlNode::Entry& entry : node.entries)
    text += fmt::format("{}{}:{}", indent, yaml_text(entry.name), tree_yaml(entry.value, indent + "  "));
  for (const YamlNode& item : node.items) {
    const std::string inner = tree_yaml(item, indent + "  ");
    text += fmt::format("{}- {}", indent, inner.substr(inner.find_first_not_of(" \n")));
  }
  return text;
}

}  // namespace mesh
