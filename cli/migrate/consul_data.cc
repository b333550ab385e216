#include "cli/migrate/consul_data.h"

#include <algorithm>

namespace mesh::cli {

JsonValue json_without(const JsonValue& object, std::initializer_list<std::string_view> names) {
  JsonMembers members;
  for (const auto& member : object.members())
    if (std::find(names.begin(), names.end(), member.first) == names.end()) members.push_back(member);
  return JsonValue(std::move(members));
}

JsonValue json_with(const JsonValue& object, std::string_view name, JsonValue value) {
  JsonMembers members = json_without(object, {name}).members();
  members.emplace_back(name, std::move(value));
  return JsonValue(std::move(members));
}

void add_consul_key(KeyMap& keys, const JsonValue& entry, Bytes value) {
  const std::string key = string_at(entry, "Key");
  keys[key] = {.key = key,
               .value = std::move(value),
               .flags = number_at(entry, "Flags"),
               .lock_index = number_at(entry, "LockIndex"),
               .session = string_at(entry, "Session"),
               .create_index = number_at(entry, "CreateIndex"),
               .modify_index = number_at(entry, "ModifyIndex")};
}

}  // namespace mesh::cli
