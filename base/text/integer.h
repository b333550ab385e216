// Parses integers without regard to the locale. Any thread.
#pragma once

#include <charconv>
#include <optional>
#include <string_view>

namespace mesh {

// Returns nothing unless the entire text is a number that fits in Integer. A minus sign is valid for signed
// types only. Spaces, a plus sign and a "0x" prefix are invalid.
template <class Integer>
[[nodiscard]] std::optional<Integer> parse_integer(std::string_view text, int base = 10) {
  Integer value = 0;
  const auto [end, failure] = std::from_chars(text.data(), text.data() + text.size(), value, base);
  if (failure != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return value;
}

}  // namespace mesh
