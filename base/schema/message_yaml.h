// Messages from YAML, by their field tables; every fault is collected, none ends the reading. Names are read as in
// JSON (snake_case is the documented spelling). Unknown names are always faults, with their near miss. Any thread.
#pragma once

#include <string_view>
#include <vector>

#include "base/schema/message.h"
#include "base/text/yaml.h"

namespace mesh {

class JsonValue;

// Converts the JSON of a message to a YAML tree with snake_case field names. Map keys and unknown fields keep their
// spelling, and null members are omitted.
[[nodiscard]] YamlNode yaml_from_json(const JsonValue& json, const MessageTable& table);
// The reverse, but names keep their spelling. The table decides which HCL blocks are lists.
[[nodiscard]] JsonValue json_from_yaml(YamlNode node, const MessageTable& table);

struct FromYamlOptions {
  bool allow_idle = false;  // what says nothing may have an unknown name, see message_tree.h
  // Unknown fields that this function accepts are skipped, and warnings are added to `ignored`.
  bool (*may_ignore)(const MessageTable& table, std::string_view name, std::string_view text) = nullptr;
  std::vector<std::string>* ignored = nullptr;
  std::string_view (*replacement)(const MessageTable& table, std::string_view name) = nullptr;  // see FromJsonOptions
  bool consul_blanks = false;  // see TreeOptions
};

void read_yaml_message(const YamlNode& node, std::string_view file, const MessageTable& table, void* message,
                       std::vector<YamlFinding>& findings, const FromYamlOptions& options);

// The message is complete if and only if nothing was added to `findings`.
template <Message M>
[[nodiscard]] M from_yaml(const YamlNode& node, std::string_view file, std::vector<YamlFinding>& findings, const FromYamlOptions& options = {}) {
  M message{};
  read_yaml_message(node, file, M::table(), &message, findings, options);
  return message;
}

}  // namespace mesh
