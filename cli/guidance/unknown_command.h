// The error for a command line that names no command, with what the user probably meant. Pure functions.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cli/command.h"

namespace mesh::cli {

// "acl token list" has three words.
[[nodiscard]] std::vector<std::string_view> words_of(std::string_view path);

// "; did you mean 'WORD'?" if a known word is near, and `otherwise` if none is.
[[nodiscard]] std::string suggestion(std::string_view word, const std::vector<std::string_view>& known,
                                     std::string otherwise = {});

// Code::Invalid. The message omits the arguments, which may be secrets.
// REQUIRES that `words` is not empty and does not begin with the path of a command.
[[nodiscard]] Error unknown_command(std::span<const std::string> words, const Program& program);

}  // namespace mesh::cli
