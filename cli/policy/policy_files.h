// Reads files and directories of configuration entries and intentions. Needs no agent.
#pragma once

#include "model/plan/policy_file.h"

namespace mesh::cli {

inline constexpr ByteCount kPolicyFileBytesMax{4 << 20};

// `path` is a file, a directory, or "-" for standard input. Prints the warnings.
[[nodiscard]] Result<model::PolicyFile> policy_file_at(const std::string& path);

// These two leave the warnings to the caller.
[[nodiscard]] Result<model::PolicyFile> parse_policy_text(const std::string& text, const std::string& path);
[[nodiscard]] Result<model::PolicyFile> read_policy_directory(const std::string& directory);

[[nodiscard]] bool names_directory(const std::string& path);
// Tells a file for `meshctl apply` from an agent's configuration. Both can begin with `services:`.
[[nodiscard]] bool looks_like_policy(std::string_view text);

}  // namespace mesh::cli
