// Advice that accompanies a command's result. It never fails the command, and it is omitted if the agent
// denies the query or responds slowly. Main thread only.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "base/text/json.h"

namespace mesh::cli {

class Client;

struct CallPair {
  std::string_view source;
  std::string_view destination;
};

// Each is empty if the name is in the catalog, as far as the token can read it.
struct NameWarnings {
  std::string source;
  std::string destination;

  void print() const;  // on standard error
};
[[nodiscard]] NameWarnings unknown_name_warnings(Client& client, const CallPair& pair);

// Whether some host does not report its traffic. True if that is unknown.
[[nodiscard]] bool has_unreported_hosts(Client& client);

// Empty if `name` is among `known`. `kind` is "service" or "node".
[[nodiscard]] std::string unknown_name_warning(std::string_view kind, std::string_view name,
                                               std::span<const std::string_view> known);

// One sentence about the pair's failed calls in the last minute. Empty if none failed.
[[nodiscard]] std::string recent_failures(Client& client, const CallPair& pair);
// The same, from a response of /v1/mesh/traffic/history?by=reason.
[[nodiscard]] std::string describe_failures(const JsonValue& history);

}  // namespace mesh::cli
