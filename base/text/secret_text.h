// Decodes a token file as editors and shells save it. Pure; any thread.
#pragma once

#include <string>
#include <string_view>

namespace mesh {

// Removes a byte order mark and surrounding whitespace, and converts UTF-16 that holds only ASCII. Any other
// encoding is returned unconverted, for the caller to reject.
[[nodiscard]] std::string decode_secret_text(std::string_view bytes);

}  // namespace mesh
