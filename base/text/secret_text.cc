#include "base/text/secret_text.h"

namespace mesh {
namespace {

std::string without_byte_order_mark(std::string_view bytes) {
  if (bytes.starts_with("\xef\xbb\xbf")) return std::string(bytes.substr(3));
  const bool big_endian = bytes.starts_with("\xfe\xff");
  if ((!big_endian && !bytes.starts_with("\xff\xfe")) || bytes.size() % 2 != 0) return std::string(bytes);
  std::string text;
  for (std::size_t i = 2; i < bytes.size(); i += 2) {
    if (bytes[big_endian ? i : i + 1] != '\0') return std::string(bytes);
    text += bytes[big_endian ? i + 1 : i];
  }
  return text;
}

}  // namespace

std::string decode_secret_text(std::string_view bytes) {
  constexpr std::string_view kWhitespace = " \t\r\n";
  std::string text = without_byte_order_mark(bytes);
  text.erase(0, text.find_first_not_of(kWhitespace));
  text.erase(text.find_last_not_of(kWhitespace) + 1);
  return text;
}

}  // namespace mesh
