// Shell completion for meshctl. The scripts for Bash, zsh and fish pass the command line to `meshctl
// __complete`, which prints the candidates. Main thread only.
#pragma once

#include <array>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace mesh::cli {

inline constexpr std::string_view kCompleteCommand = "__complete";
inline constexpr std::array<std::string_view, 3> kCompletionShells = {"bash", "zsh", "fish"};

// Nothing if `shell` is not bash, zsh or fish.
[[nodiscard]] std::optional<std::string_view> completion_script(std::string_view shell);

// `words` follow the program name, and the last one, which may be empty, is being completed. Returns one
// "CANDIDATE<tab>DESCRIPTION" line for each match. Names come from the agent, and are omitted if it does not
// respond promptly or if a shell would need quotes around them.
[[nodiscard]] std::string completion_candidates(std::span<const std::string> words);

}  // namespace mesh::cli
