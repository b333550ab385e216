#include "agent/http_api/ignored_fields.h"

#include <algorithm>

#include "base/schema/message_tree.h"
#include "base/text/utf8.h"
#include "model/config/unsupported_fields.h"

namespace mesh::agent {
namespace {

constexpr std::size_t kFieldNameShownMax = 64;

// Go clients send every field they know, with its zero value.
bool is_zero_value(const JsonValue& value) {
  if (value.is_list()) return value.items().empty();
  if (!value.is_object())
    return value.is_null() || value.boolean() == false || value.real() == 0.0 || value.string() == "";
  return std::all_of(value.members().begin(), value.members().end(),
                     [](const auto& member) { return is_zero_value(member.second); });
}

// The error message continues the path of `row`.
Status check_nested_fields(const FieldRow& row, const JsonValue& value) {
  if (row.kind != FieldKind::Message || row.has(kOutput)) return {};
  const MessageTable* const tables[] = {&row.element->message()};
  const auto check = [&tables](const JsonValue& object, const std::string& path) -> Status {
    const Status status = check_ignored_fields(object, tables);
    if (status.ok()) return {};
    return error(Code::Invalid, "{}.{}", path, status.error().message).because(status.error().cause);
  };
  if (row.shape == FieldShape::One || row.shape == FieldShape::Optional) return check(value, "");
  for (std::size_t i = 0; i < value.items().size(); ++i)
    MESH_TRY_STATUS(check(value.items()[i], fmt::format("[{}]", i)));
  for (const auto& [key, object] : value.members()) MESH_TRY_STATUS(check(object, "." + key));
  return {};
}

}  // namespace

std::string field_list(const std::vector<std::string>& paths) {
  std::string list;
  for (const std::string& path : paths) {
    if (list.size() > 4 * kFieldNameShownMax) return list + ", ...";
    if (!list.empty()) list += ", ";
    for (const char c : cut_text(path, kFieldNameShownMax)) list += c > ' ' && c <= '~' ? c : '?';
  }
  return list;
}

bool is_sidecar_field(const std::string& path) {
  constexpr std::string_view kNames[] = {"Check", "Checks",           "Weights",         "Expose",
                                         "Mode",  "TransparentProxy", "envoy_stats_tags"};
  const std::string_view text = path;
  const std::string_view name = text.substr(text.rfind('.') + 1);
  return same_spelling(text.substr(0, text.find('.')), "Connect") &&
         std::ranges::any_of(kNames, [name](std::string_view known) { return same_spelling(known, name); });
}

Status check_ignored_fields(const JsonValue& object, std::span<const MessageTable* const> tables) {
  for (const auto& [name, value] : object.members()) {
    const FieldRow* row = nullptr;
    for (const MessageTable* table : tables)
      if (row == nullptr) row = row_named(*table, name);
    if (row != nullptr) {
      const Status nested = check_nested_fields(*row, value);
      if (!nested.ok())
        return error(Code::Invalid, "{}{}", name, nested.error().message).because(nested.error().cause);
    } else if (!is_zero_value(value) || resembles_field(*tables.front(), name, kSecurity)) {
      const std::string why = model::unsafe_to_ignore(*tables.front(), {name, value.string().value_or("")});
      if (!why.empty()) return error(Code::Invalid, "{}: {}", cut_text(name, kFieldNameShownMax), why);
    }
  }
  return {};
}

}  // namespace mesh::agent
