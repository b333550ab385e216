#include "base/text/encoding.h"

#include <algorithm>
#include <cstdint>
#include <optional>

namespace mesh {
namespace {

void append_code_point(std::string& text, std::uint32_t code) {
  constexpr std::uint32_t kLeadBytes[] = {0x00, 0xc0, 0xe0, 0xf0};
  unsigned continuations = 0;
  for (const std::uint32_t limit : {0x80U, 0x800U, 0x10000U})
    if (code >= limit) ++continuations;
  text += static_cast<char>(kLeadBytes[continuations] | (code >> (6 * continuations)));
  while (continuations-- > 0) text += static_cast<char>(0x80U | ((code >> (6 * continuations)) & 0x3fU));
}

// Without a byte order mark, UTF-16 is recognized by two leading ASCII characters.
std::optional<std::string> from_utf16(std::string_view bytes) {
  const auto zeros_at = [bytes](std::size_t i) {
    return bytes.size() >= 4 && bytes[i] == 0 && bytes[i + 2] == 0;
  };
  const bool big_endian = bytes.starts_with("\xfe\xff") || zeros_at(0);
  if (bytes.size() % 2 != 0 || !(big_endian || bytes.starts_with("\xff\xfe") || zeros_at(1)))
    return std::nullopt;
  const auto unit = [&](std::size_t i) {
    const std::uint32_t high = static_cast<unsigned char>(bytes[big_endian ? i : i + 1]);
    return (high << 8U) | static_cast<unsigned char>(bytes[big_endian ? i + 1 : i]);
  };
  std::string text;
  for (std::size_t i = 0; i < bytes.size(); i += 2) {
    std::uint32_t code = unit(i);
    if (code == 0) return std::nullopt;
    if ((code & 0xf800U) == 0xd800) {
      i += 2;
      if (code >= 0xdc00 || i == bytes.size() || (unit(i) & 0xfc00U) != 0xdc00) return std::nullopt;
      code = 0x10000 + ((code & 0x3ffU) << 10U) + (unit(i) & 0x3ffU);
    }
    append_code_point(text, code);
  }
  return text;
}

}  // namespace

std::string decode_text(std::string_view bytes) {
  std::string text = from_utf16(bytes).value_or(std::string(bytes));
  if (text.starts_with("\xef\xbb\xbf")) text.erase(0, 3);
  if (text.ends_with('\x1a')) text.pop_back();
  if (text.find('\n') == std::string::npos) std::replace(text.begin(), text.end(), '\r', '\n');
  return text;
}

}  // namespace mesh
