// Many providers let a user enter any email address or phone number, and report in another claim whether it
// was verified (OpenID Connect Core section 5.1). Pure; any thread.
#pragma once

#include <string_view>

#include "base/text/json.h"

namespace mesh::model {

// A member of `object`. Null if it is missing, or if the provider reports it as unverified.
[[nodiscard]] inline const JsonValue* verified_claim(const JsonValue& object, std::string_view name) {
  const JsonValue* claim = object.find(name);
  if (claim == nullptr) return nullptr;
  if (name == "preferred_username") {
    const JsonValue* email = object.find("email");
    if (email != nullptr && email->string() == claim->string()) name = "email";
  }
  if (!name.ends_with("email") && !name.ends_with("phone_number")) return claim;  // Auth0 adds a prefix
  for (const auto& [other, flag] : object.members())
    if (other.starts_with(name) && std::string_view(other).substr(name.size()) == "_verified")
      return flag.boolean() == true || flag.string() == "true" ? claim : nullptr;  // Cognito sends a string
  return claim;
}

}  // namespace mesh::model
