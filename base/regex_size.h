// What a regular expression (regex.h) may cost, for who runs a stranger's over much text. Any thread.
#pragma once

#include <cstddef>
#include <string_view>

namespace mesh {

// Of its program: at worst each byte of a text takes so many steps. REQUIRES that it compiles.
[[nodiscard]] std::size_t regex_size(std::string_view expression);

}  // namespace mesh
