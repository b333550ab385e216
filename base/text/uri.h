// Percent escapes and dot segments (RFC 3986). Pure; any thread.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>

#include "base/ascii.h"

namespace mesh {

// The byte that the escape "%XX" at this position stands for, if there is one. REQUIRES at < text.size().
[[nodiscard]] inline std::optional<char> escaped_byte(std::string_view text, std::size_t at) {
  const int high = text[at] == '%' && at + 2 < text.size() ? hex_value(text[at + 1]) : -1;
  const int low = high >= 0 ? hex_value(text[at + 2]) : -1;
  return low < 0 ? std::nullopt : std::optional(static_cast<char>(high * 16 + low));
}

// An invalid escape stands for itself. A '+' stands for `plus`, which is a space in a form.
[[nodiscard]] inline std::string percent_decoded(std::string_view text, char plus = '+') {
  std::string out;
  for (std::size_t at = 0; at < text.size(); ++at) {
    const auto byte = escaped_byte(text, at);
    out += byte.value_or(text[at] == '+' ? plus : text[at]);
    if (byte) at += 2;
  }
  return out;
}

// RFC 3986 section 5.2.4, for a decoder that does not see %2E as a dot.
[[nodiscard]] inline std::string without_dot_segments(std::string_view path) {
  std::string out;
  while (!path.empty()) {
    const std::string_view segment = path.substr(0, path.find('/', 1));
    path.remove_prefix(segment.size());
    if (segment == "/..") out.resize(std::min(out.rfind('/'), out.size()));
    if (segment != "/." && segment != "/..")
      out += segment;
    else if (path.empty())
      out += '/';
  }
  return out;
}

}  // namespace mesh
