// Advice that accompanies a command's result. It never fails the command, and it is omitted if the agent
// denies the query or responds slowly. Main thread only.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "base/text/json.h"

namespace mesh::cli {

class Client;
class Invocation;
struct Command;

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
// The same for an intention or grant, in which a dot or a colon selects nothing.
[[nodiscard]] NameWarnings rule_name_warnings(Client& client, const CallPair& pair);

// The same for a service of this datacenter that a route names.
[[nodiscard]] std::string unknown_target_warning(Client& client, std::string_view service);

// The same for a name that filters traffic. It may also be a caller, or a service that had calls within the
// last day.
[[nodiscard]] std::string unknown_filter_warning(Client& client, std::string_view name);
// Prints that warning for the commands that would show nothing for a mistyped service.
void warn_of_unknown_filters(const Command& command, Invocation& run);

// Whether the catalog has a node with this name, which a user may have given in place of a service.
[[nodiscard]] bool is_catalog_node(Client& client, std::string_view name);
// The error for a service without instances, with the nearest known name.
[[nodiscard]] Error no_such_service(Client& client, std::string_view name);

enum class ProblemScope : std::uint8_t {
  Calls,  // for output that shows health checks, which can look good during an outage
  CallsOrCritical,
};
// The titles of the worst problems that affect `service`, or any service if it is empty.
[[nodiscard]] std::vector<std::string> problem_titles(Client& client, std::string_view service,
                                                      ProblemScope scope = ProblemScope::Calls);
// Prints them as warnings.
void warn_of_problems(Invocation& run, std::string_view service, ProblemScope scope = ProblemScope::Calls);

// Whether some host does not report its traffic. True if that is unknown.
[[nodiscard]] bool has_unreported_hosts(Client& client);

// Empty if `name` is among `known`. `kind` is "service" or "node".
[[nodiscard]] std::string unknown_name_warning(std::string_view kind, std::string_view name,
                                               std::span<const std::string_view> known);

// One sentence about the pair's failed calls in the last minute. Empty if none failed.
[[nodiscard]] std::string recent_failures(Client& client, const CallPair& pair);
// The same, from a response of /v1/mesh/traffic/history?by=reason.
[[nodiscard]] std::string describe_failures(const JsonValue& history);

struct FailingInstance {
  std::string name;  // "ID on NODE"
  std::string evidence;
};
// The instances on which at least a tenth of the pair's attempts failed in the last minute.
[[nodiscard]] std::vector<FailingInstance> failing_instances(Client& client, const CallPair& pair);
// The same, from a response of /v1/mesh/traffic/history?by=instance. `revoked` calls per second were closed
// by a policy change, and count against no instance.
[[nodiscard]] std::vector<FailingInstance> find_failing_instances(const JsonValue& history,
                                                                  double revoked = 0);

}  // namespace mesh::cli
