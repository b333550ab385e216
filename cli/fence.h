// The marker file that keeps a clone from starting. The daemon writes it, and meshctl reports it. Blocking.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/os/file.h"

namespace mesh::cli {

inline constexpr std::string_view kFenceRemedy =
    "run 'meshctl identity reset --yes', then join under a new node name; if the other host is gone "
    "permanently, meshctl identity claim keeps the identity here instead";

[[nodiscard]] inline std::string fence_path(const std::string& data_dir) { return data_dir + "/fenced"; }

// This empty file tells doctor why a server's last start was rejected. Unlike a fence, it does not prove that
// another copy of the data exists, so deleting the data still requires --force.
[[nodiscard]] inline std::string unclaimed_path(const std::string& data_dir) {
  return data_dir + "/unclaimed";
}

inline constexpr std::string_view kUnclaimedServer =
    "this server's data was created on another machine, and a clone must not vote in its place";
inline constexpr std::string_view kUnclaimedRemedy =
    "if the server has moved here with its latest data, run 'meshctl identity claim'; on a clone, use "
    "meshctl identity reset --force";

// Why this host is fenced, if it is.
[[nodiscard]] inline std::optional<std::string> fence_reason(const std::string& data_dir) {
  const auto text = read_file(fence_path(data_dir), ByteCount{4096});
  if (!text.ok()) return std::nullopt;
  return text->substr(0, text->find_first_of("\r\n"));
}

[[nodiscard]] inline Error fenced_error(std::string_view reason) {
  return error(Code::Denied, "fenced off from the mesh: {}; {}", reason, kFenceRemedy);
}

}  // namespace mesh::cli
