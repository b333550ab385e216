// Shared by the commands that set up this host by running meshd (host.cc, backup.cc).
#pragma once

#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

#include "base/text/json.h"
#include "cli/command.h"

namespace mesh::cli {

// `own`, followed by the flags that name this host's files and address.
[[nodiscard]] std::vector<Flag> with_host_flags(std::vector<Flag> own);

// Runs `meshd VERB` with the host flags, the given value flags and `more`, and parses its output.
[[nodiscard]] Result<JsonValue> run_host_verb(Invocation& run, std::string_view verb,
                                              std::initializer_list<std::string_view> flags,
                                              const std::vector<std::string>& more = {});

// One line for each of the report's `Peerings`, after `label`.
[[nodiscard]] std::string peering_lines(const JsonValue& report, std::string_view label);

// Starts the server and waits until it is ready. Returns a line that reports this, or how to start it.
[[nodiscard]] Result<std::string> start_server_unit(Invocation& run);

}  // namespace mesh::cli
