// Expansion of ${NAME} references in a string. Pure; any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"

namespace mesh {

// Replaces each ${NAME} with lookup(NAME), a std::optional<std::string_view>. Substituted values are not
// expanded again. Errors: Invalid, if a reference has no closing brace or lookup returns no value.
template <class Lookup>
[[nodiscard]] Result<std::string> interpolate(std::string_view text, const Lookup& lookup) {
  std::string out;
  for (std::size_t start = text.find("${"); start != std::string_view::npos; start = text.find("${")) {
    const std::size_t end = text.find('}', start);
    std::optional<std::string_view> value;
    if (end != std::string_view::npos) value = lookup(text.substr(start + 2, end - start - 2));
    if (!value) return error(Code::Invalid, "invalid variable at \"{}\"", text.substr(start, 64));
    out.append(text.substr(0, start)).append(*value);
    text.remove_prefix(end + 1);
  }
  out.append(text);
  return out;
}

}  // namespace mesh
