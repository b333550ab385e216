// Splits and trims text. Results are borrowed from the input. Pure; any thread.
#pragma once

#include <algorithm>
#include <string_view>

namespace mesh {

// Removes the text up to the first delimiter, and the delimiter, and returns that text.
inline std::string_view take_until(std::string_view& text, char delimiter) {
  const std::string_view taken = text.substr(0, text.find(delimiter));
  text.remove_prefix(std::min(taken.size() + 1, text.size()));
  return taken;
}

[[nodiscard]] inline std::string_view trimmed(std::string_view text, std::string_view blanks = " \t") {
  text.remove_prefix(std::min(text.find_first_not_of(blanks), text.size()));
  return text.substr(0, text.find_last_not_of(blanks) + 1);
}

// `words` are separated by spaces.
[[nodiscard]] inline bool is_among(std::string_view word, std::string_view words) {
  while (!words.empty())
    if (take_until(words, ' ') == word) return true;
  return false;
}

}  // namespace mesh
