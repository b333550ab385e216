// Stored changes name their author as "uid 0 on host-a, with token ACCESSOR (DESCRIPTION)". The description
// is ACL data, so only callers with acl:read may see it. Pure.
#pragma once

#include <string>

#include "model/acl/credentials.h"
#include "model/acl/rights.h"

namespace mesh::model {

// The end of an author string: ", with token ACCESSOR (DESCRIPTION)".
[[nodiscard]] std::string token_attribution(const AclObject& token);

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

}  // namespace mesh::model
