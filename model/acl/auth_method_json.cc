#include "model/acl/auth_method_json.h"

#include <algorithm>

#include "base/schema/message_json.h"
#include "base/schema/message_tree.h"
#include "model/acl/acl.h"

namespace mesh::model {
namespace {

// Credentials of Consul's other method types. They have no effect, and must not be replicated to agents.
bool is_method_credential(const JsonMembers::value_type& member) {
  constexpr std::string_view kNames[] = {"OIDCClientSecret", "OIDCClientAssertion", "ServiceAccountJWT"};
  const auto matches = [&member](std::string_view name) { return same_spelling(member.first, name); };
  return !member.second.is_null() && member.second.string() != "" && std::ranges::any_of(kNames, matches);
}

}  // namespace

void keep_written_config(const JsonValue& body, model::AuthMethod& method) {
  const auto is_config = [](const auto& member) { return same_spelling(member.first, "Config"); };
  const auto parsed = parse_json(to_json(method.config));
  if (!parsed.ok() || std::ranges::count_if(body.members(), is_config) != 1) return;
  JsonMembers written = std::ranges::find_if(body.members(), is_config)->second.members();
  std::erase_if(written, is_method_credential);
  const auto reads_back = [&parsed](const auto& member) {
    const JsonValue* value = parsed->find(member.first);
    return value != nullptr && json_text(*value) == json_text(member.second);
  };
  if (std::ranges::all_of(written, reads_back)) return;
  method.config_text = json_text(JsonValue(std::move(written)));
  if (encode(method).size() > model::kAclTextBytesMax) method.config_text.clear();
}

void write_auth_method_members(JsonWriter& out, const model::AuthMethod& method) {
  if (method.config_text.empty()) return write_members(out, method);
  const auto written = parse_json(method.config_text);
  const auto parsed = parse_json(to_json(method));
  if (!written.ok() || !parsed.ok()) return write_members(out, method);
  for (const auto& [name, value] : parsed->members()) {
    out.key(name);
    write_json(out, name == "Config" ? *written : value);
  }
}

}  // namespace mesh::model
