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

// Joins field paths into bounded, printable ASCII for a log line or header.
[[nodiscard]] std::string field_list(const std::vector<std::string>& paths);

// Whether the path is that of a field which a served sidecar takes from the registered JSON, or which
// Nomad always adds.
[[nodiscard]] bool is_sidecar_field(const std::string& path);

// The field_list() of the non-empty fields that M lacks, except those that `is_known` accepts.
template <Message M>
[[nodiscard]] std::string unknown_fields(const JsonValue& json,
                                         bool (*is_known)(const std::string& path) = nullptr) {
  std::vector<std::string> paths;
  const auto any = [](const MessageTable&, std::string_view, std::string_view) { return true; };
  (void)from_json<M>(json, {.allow_idle = true, .may_ignore = any, .ignored = &paths});
  if (is_known != nullptr) std::erase_if(paths, is_known);
  return field_list(paths);
}

// from_json() for input from API clients.
template <Message M>
[[nodiscard]] Result<M> from_request_json(const JsonValue& json, const FromJsonOptions& options = {}) {
  const MessageTable* const tables[] = {&M::table()};
  MESH_TRY_STATUS(check_ignored_fields(json, tables));
  return from_json<M>(json, options);
}

}  // namespace mesh::agent
