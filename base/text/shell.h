// Quoting for commands that are printed for the user to run. Pure; any thread.
#pragma once

#include <string>
#include <string_view>

#include "base/ascii.h"

namespace mesh {

// Escapes a name or path with backslashes, so that a shell reads it as one word.
[[nodiscard]] inline std::string shell_word(std::string_view text) {
  constexpr std::string_view kSafe = "-_./:@+,";
  std::string word;
  for (const char c : text) {
    const bool ascii = static_cast<unsigned char>(c) < 0x80;
    if (ascii && !is_letter(c) && !is_digit(c) && kSafe.find(c) == std::string_view::npos) word += '\\';
    word += c;
  }
  return word;
}

}  // namespace mesh
