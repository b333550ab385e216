// UTF-8 validity (RFC 3629, Unicode table 3-7), for text that leaves the process: log lines, metric labels. Any thread.
#pragma once

#include <cstddef>
#include <string_view>

namespace mesh {

// Bytes of the well-formed character at the front: 1 to 4; 0 if text is empty or the front is not well-formed (overlong,
// surrogate, above U+10FFFF, stray or missing continuation byte).
[[nodiscard]] std::size_t utf8_length(std::string_view text);

[[nodiscard]] bool is_utf8(std::string_view text);

// At most `bytes_max` bytes, not cut inside a character.
[[nodiscard]] inline std::string_view cut_text(std::string_view text, std::size_t bytes_max) {
  if (text.size() <= bytes_max) return text;
  std::size_t end = bytes_max;
  while (end > 0 && (static_cast<unsigned char>(text[end]) & 0xc0) == 0x80) --end;
  return text.substr(0, end);
}

}  // namespace mesh
