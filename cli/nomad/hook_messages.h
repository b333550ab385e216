// What Nomad passes to the bootstrap command and to the CNI plugin, and what they return. Pure; any thread.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "base/result.h"
#include "base/text/json.h"

namespace mesh::cli {

struct BootstrapArguments {
  std::string proxy_id{};
  std::string token{};
};

// Parses `connect envoy FLAG...`. Errors: Unsupported for a gateway or for running Envoy; Invalid.
[[nodiscard]] Result<BootstrapArguments> parse_bootstrap_arguments(std::span<const std::string> words);

// Nomad joins the service name and the port label with a hyphen. Returns whether the ID could therefore
// belong to more than one service.
[[nodiscard]] bool is_ambiguous_proxy_id(std::string_view proxy_id, std::string_view allocation,
                                         std::string_view group);

// The ports that stay reachable in a transparent allocation, from the value of CNI_ARGS. Error Invalid.
[[nodiscard]] Result<JsonList> cni_open_ports(std::string_view cni_args);

// The result of ADD: the previous plugin's result, with the mesh's name server. Error Invalid.
[[nodiscard]] Result<JsonValue> cni_add_result(const JsonValue& network_config);

}  // namespace mesh::cli
