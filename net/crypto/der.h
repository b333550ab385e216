// Splits DER into elements, for the few structures that mbedTLS does not expose. Private to net/.
#pragma once

#include <mbedtls/asn1.h>

#include <optional>

#include "net/crypto/mbedtls.h"

namespace mesh::net {

inline constexpr int kDerSequence = MBEDTLS_ASN1_CONSTRUCTED | MBEDTLS_ASN1_SEQUENCE;

struct DerElement {
  int tag = 0;
  ByteView content;
};

[[nodiscard]] inline ByteView der_view(const mbedtls_asn1_buf& buffer) {
  return {reinterpret_cast<const char*>(buffer.p), buffer.len};
}

// Removes the first element from `input`. Returns nothing, and leaves `input` alone, if there is no valid
// one.
[[nodiscard]] inline std::optional<DerElement> take_der(ByteView& input) {
  if (input.empty()) return std::nullopt;
  const unsigned char* begin = mbedtls_bytes(input);
  auto* at = const_cast<unsigned char*>(begin) + 1;
  std::size_t size = 0;
  if (mbedtls_asn1_get_len(&at, begin + input.size(), &size) != 0) return std::nullopt;
  const auto offset = static_cast<std::size_t>(at - begin);
  const DerElement element{*begin, input.substr(offset, size)};
  input.remove_prefix(offset + size);
  return element;
}

// The same, but only if the element has this tag.
[[nodiscard]] inline std::optional<ByteView> take_der(ByteView& input, int tag) {
  if (!input.starts_with(static_cast<char>(tag))) return std::nullopt;
  const auto element = take_der(input);
  return element ? std::optional(element->content) : std::nullopt;
}

}  // namespace mesh::net
