// Stored changes name their author as "uid 0 on host-a, with token ACCESSOR (DESCRIPTION)". The description
// is ACL data, so only callers with acl:read may see it. Pure.
#pragma once

#include <string>

#include "model/acl/credentials.h"
#include "model/acl/rights.h"

namespace mesh::model {

// The end of an author string: ", with token ACCESSOR (DESCRIPTION)".
[[nodiscard]] std::string token_attribution(const AclObject& token);

// Makes text from a client unable to pass for a token_attribution().
[[nodiscard]] std::string without_attribution(std::string text);

// Identifies an author by the parts that it cannot choose: the peer, the token, or the user ID and host.
// The state machine uses it, so a change needs a new command level.
[[nodiscard]] std::pair<std::string_view, std::string_view> writer_of(std::string_view author);

// Removes the token description unless the caller has acl:read.
void redact_author(const Rights& rights, std::string& author);

// A row as the caller may see it. Apply filters to the result, or they would reveal what is hidden.
template <class Row>
[[nodiscard]] Row redacted(const Rights& rights, Row row) {
  if constexpr (requires { row.by; }) redact_author(rights, row.by);
  if constexpr (requires { row.updated_by; }) redact_author(rights, row.updated_by);
  if constexpr (requires { row.ended_by; }) redact_author(rights, row.ended_by);
  if constexpr (requires { shows_credentials(rights, row); })
    if (!shows_credentials(rights, row)) mask_credentials(Row::table(), &row);
  return row;
}
// The same, but the owner of a delegated route also sees its credentials.
[[nodiscard]] ConfigEntry redacted(const Rights& rights, const Catalog& catalog, ConfigEntry entry);

}  // namespace mesh::model
