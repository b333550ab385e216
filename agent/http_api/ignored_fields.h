// Rejects request bodies that would grant more than their author meant once unknown fields are dropped.
// model/config/unsupported_fields.h has the rules. Pure; any thread.
#pragma once

#include <span>

#include "base/result.h"
#include "base/schema/message_json.h"
#include "base/text/json.h"

namespace mesh::agent {

// `tables` describe the object together; the first one decides how strict the check is. The error is
// Invalid and names the field by its path.
[[nodiscard]] Status check_ignored_fields(const JsonValue& object,
                                          std::span<const MessageTable* const> tables);

// from_json() for input from API clients.
template <Message M>
[[nodiscard]] Result<M> from_request_json(const JsonValue& json, const FromJsonOptions& options = {}) {
  const MessageTable* const tables[] = {&M::table()};
  MESH_TRY_STATUS(check_ignored_fields(json, tables));
  return from_json<M>(json, options);
}

}  // namespace mesh::agent
