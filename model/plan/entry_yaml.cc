#include "model/plan/entry_yaml.h"

#include <algorithm>

#include "base/schema/message_yaml.h"
#include "base/text/yaml_writer.h"
#include "model/policy/service_intentions.h"
#include "model/routing/entry_json.h"

namespace mesh::model {
namespace {

void erase_yaml_keys(YamlNode& map, std::initializer_list<std::string_view> keys) {
  std::erase_if(map.entries, [keys](const YamlNode::Entry& field) {
    return std::find(keys.begin(), keys.end(), field.name) != keys.end();
  });
}

}  // namespace

std::string entry_yaml(const JsonValue& entry) {
  const JsonValue* kind = entry.find("Kind");
  const bool is_intentions = kind != nullptr && kind->string().value_or("") == kServiceIntentions;
  YamlNode root = is_intentions ? yaml_from_json(entry, ServiceIntentions::table())
                                : yaml_from_json(editable_entry_json(entry), ConfigEntry::table());
  erase_yaml_keys(root, {"create_index", "modify_index", "updated_by", "canary_status", "Status"});
  if (is_intentions) {
    erase_yaml_keys(root, {"meta"});  // a write preserves each rule's metadata
    for (YamlNode::Entry& field : root.entries)
      for (YamlNode& source : field.value.items) erase_yaml_keys(source, {"precedence", "type"});
  }
  return tree_yaml(root, "").substr(1);
}

}  // namespace mesh::model
