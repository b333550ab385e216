// Prepares PEM text for mbedTLS, which is strict about whitespace. Any thread.
#pragma once

#include "base/bytes.h"

namespace mesh::net {

// Decodes the text as decode_text() does, and removes indentation, trailing whitespace and blank lines.
// Input without a PEM header, such as DER, is returned unchanged.
[[nodiscard]] Bytes normalize_pem(ByteView input);

}  // namespace mesh::net
