// Characters of ASCII, whatever the locale: names, domains and numbers in text are made of them. Any thread.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>

namespace mesh {

constexpr bool is_digit(char c) { return c >= '0' && c <= '9'; }
constexpr bool is_upper(char c) { return c >= 'A' && c <= 'Z'; }
constexpr char to_lower(char c) { return is_upper(c) ? static_cast<char>(c - 'A' + 'a') : c; }
constexpr char to_upper(char c) { return c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c; }
constexpr bool is_letter(char c) { return to_lower(c) >= 'a' && to_lower(c) <= 'z'; }
constexpr bool is_printable(char c) { return c >= ' ' && c <= '~'; }
constexpr bool is_control_byte(char c) { return static_cast<unsigned char>(c) < ' ' || c == '\x7f'; }

// Of a hexadecimal digit; -1: it is none.
constexpr int hex_value(char c) {
  if (is_digit(c)) return c - '0';
  const char letter = to_lower(c);
  return letter >= 'a' && letter <= 'f' ? letter - 'a' + 10 : -1;
}

// Letters without case, other bytes as they are (RFC 4343 for DNS).
constexpr bool same_text(std::string_view a, std::string_view b) {
  return std::equal(a.begin(), a.end(), b.begin(), b.end(), [](char x, char y) { return to_lower(x) == to_lower(y); });
}

// Not empty, printable and without spaces.
constexpr bool is_printable_word(std::string_view text) {
  return !text.empty() && std::all_of(text.begin(), text.end(), [](char c) { return c > ' ' && c <= '~'; });
}

// Replaces each byte that is not printable.
[[nodiscard]] inline std::string printable_text(std::string_view text, char replacement = '?') {
  std::string out(text);
  std::replace_if(out.begin(), out.end(), [](char c) { return !is_printable(c); }, replacement);
  return out;
}

}  // namespace mesh
