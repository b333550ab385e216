// Finds and masks the credentials that users put into rows: header values, matches on them, and the queries
// and passwords of URLs. Only a caller who may write a row sees them. Pure.
#pragma once

#include <string>
#include <string_view>

#include "model/acl/rights.h"

namespace mesh::model {

struct Command;

// Whether a header or query parameter with this name usually holds a credential.
[[nodiscard]] bool is_credential_name(std::string_view name);

// Masks the query and the user information of each URL in free text.
[[nodiscard]] std::string with_masked_urls(std::string_view text);

void mask_credentials(const MessageTable& table, void* message);
template <Message M>
[[nodiscard]] M masked(M message) {
  mask_credentials(M::table(), &message);
  return message;
}

[[nodiscard]] bool shows_credentials(const Rights& rights, const ConfigEntry& entry);
[[nodiscard]] bool shows_credentials(const Rights& rights, const Intention& rule);
// If the node's name is unknown, only write access to all nodes counts as access to that one.
[[nodiscard]] bool shows_credentials(const Rights& rights, const Check& check, std::string_view node = {});
// A quick test that lets health queries skip the rest.
[[nodiscard]] bool may_have_credentials(const Check& check);

// Invalid: it contains a mask, which would replace the stored credential.
[[nodiscard]] Status check_unmasked(const MessageTable& table, const void* message);
[[nodiscard]] Status check_unmasked(const Command& command);

}  // namespace mesh::model
