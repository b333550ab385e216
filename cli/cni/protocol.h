// What the CNI plugins for Nomad and Kubernetes share. Both are chained after the plugin that creates the
// network, and delay ADD until meshd-netns has attached the namespace. Main thread; blocks.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/function.h"
#include "base/result.h"
#include "base/text/json.h"

namespace mesh::cli {

// A value in CNI_ARGS, which has the form KEY=VALUE;KEY=VALUE.
[[nodiscard]] std::optional<std::string_view> cni_argument(std::string_view cni_args, std::string_view key);
// The result of an ADD that changes nothing. Error Invalid.
[[nodiscard]] Result<JsonValue> cni_previous_result(const JsonValue& network_config);

struct CniOutput {
  std::string text;  // for standard output
  bool failed = false;
};
// Reads the network configuration from standard input. The other commands have nothing to do, because
// meshd-netns notices when a namespace disappears.
[[nodiscard]] CniOutput run_cni_command(const std::string& command,
                                        UniqueFunction<Result<JsonValue>(const JsonValue& config)> add);

// Sends one request to a socket of meshd-netns. `remedy` is shown if nothing listens there. Error Unavailable
// means that the request may succeed later.
[[nodiscard]] Status send_helper_request(const std::string& path, const JsonValue& request,
                                         std::string_view remedy);

}  // namespace mesh::cli
