// A way to find servers: an entry of the `join` setting, or a server address in a join token. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace mesh::model {

inline constexpr std::size_t kJoinSourcesMax = 64;  // later entries of `join` are ignored
inline constexpr std::size_t kServerNamesMax = 8;   // in a join token

struct JoinSource {
  enum class Kind : std::uint8_t { Host, Exec, Provider };
  Kind kind = Kind::Host;
  std::string value{};     // the DNS name or IP address, the shell command, or the go-discover arguments
  std::uint16_t port = 0;  // of a host; 0 if omitted

  // For messages. Omits the arguments of commands and providers, which may contain credentials.
  [[nodiscard]] std::string label() const;
};

// Parses HOST, HOST:PORT or [IPV6]:PORT, and never yields a command. Use it for all text that does not come
// from local configuration. Errors: Invalid.
[[nodiscard]] Result<JoinSource> parse_join_host(std::string_view text);

// Also accepts exec=COMMAND and provider=NAME KEY=VALUE.... Errors: Invalid.
[[nodiscard]] Result<JoinSource> parse_join_source(std::string_view text);

// Validates the additional server addresses of a join token. Errors: Invalid.
[[nodiscard]] Status check_server_names(const std::vector<std::string>& names);

}  // namespace mesh::model
