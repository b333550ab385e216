// Recognizes the key and certificate formats that cannot be loaded, so that an error can name the format and
// the command that converts it. Nothing is parsed or decrypted. Pure; any thread.
#pragma once

#include <string_view>

#include "base/bytes.h"

namespace mesh::net {

// Each returns the cause and the remedy, or nothing for a supported or unrecognized format.
[[nodiscard]] std::string_view key_format_error(ByteView file);
[[nodiscard]] std::string_view certificate_format_error(ByteView file);

}  // namespace mesh::net
