// Which unknown fields are unsafe to ignore. Consul's clients and files carry many fields that mean nothing
// here, and most are harmless. Dropping one that narrows access would widen it. Pure; any thread.
#pragma once

#include <string>
#include <string_view>

#include "base/schema/message.h"

namespace mesh::model {

struct UnknownField {
  std::string_view name;
  std::string_view text;  // its value, if that is a string
};

// Why a non-empty field that `table` lacks must be rejected, with the remedy. Empty: it can be ignored.
[[nodiscard]] std::string unsafe_to_ignore(const MessageTable& table, const UnknownField& field);

// Whether an unknown field of a configuration entry only tunes Envoy or Consul's gateways, and so neither
// routes nor protects anything here. For the may_ignore option of from_json() and from_yaml().
[[nodiscard]] bool is_inert_entry_field(const MessageTable& table, std::string_view name,
                                        std::string_view text);

// What to use instead of an entry field that Consul has, but that is rejected here. Empty for any other name.
// For the replacement option of from_json() and from_yaml().
[[nodiscard]] std::string_view entry_field_replacement(const MessageTable& table, std::string_view name);

// Whether this key of a proxy's Config replaces an Envoy listener or cluster.
[[nodiscard]] bool is_envoy_override(std::string_view name);

}  // namespace mesh::model
