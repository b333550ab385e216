// Texts made from the command table: help, man page, bash completion and docs/reference/cli.md. Pure functions; any thread.
#pragma once

#include <optional>
#include <string>

#include "cli/command.h"

namespace mesh::cli {

[[nodiscard]] std::string overview_text(const Program& program, std::string_view noun = {});  // PROGRAM --help, PROGRAM NOUN --help, PROGRAM help TOPIC
[[nodiscard]] std::string command_text(const Program& program, const Command& command);  // PROGRAM VERB --help
[[nodiscard]] std::string man_page(const Program& program);                              // roff
[[nodiscard]] std::string bash_completion(const Program& program);
[[nodiscard]] std::string markdown(const Program& program);                              // docs/reference/cli.md

// For `PROGRAM completion`: its flag, and what it prints for the flag's value.
[[nodiscard]] Flag completion_format();
[[nodiscard]] std::string completion_text(const Program& program, std::string_view format);

// What a daemon or helper prints for --help, `version` and `completion`. Nothing for any other command.
[[nodiscard]] std::optional<std::string> builtin_text(const Program& program, const Parsed& parsed,
                                                      std::string_view version);

// "meshctl services register FILE [--json]"
[[nodiscard]] std::string usage_line(const Program& program, const Command& command);

}  // namespace mesh::cli
