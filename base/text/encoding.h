// Decodes text files as editors and shells save them. Any thread.
#pragma once

#include <string>
#include <string_view>

namespace mesh {

// Removes a byte order mark and a final Ctrl-Z, converts UTF-16 to UTF-8, and converts CR line endings if the
// text has no LF. Invalid UTF-16 and all other encodings are returned unchanged, for the parser to reject.
[[nodiscard]] std::string decode_text(std::string_view bytes);

}  // namespace mesh
