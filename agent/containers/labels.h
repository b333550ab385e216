// Turns what Docker and Podman report about a container into a service definition. No I/O; any thread.
#pragma once

#include <optional>
#include <string_view>

#include "agent/containers/state.h"
#include "base/text/json.h"

namespace mesh::agent::containers {

inline constexpr std::string_view kServiceLabel = "mesh.service";
inline constexpr std::string_view kGuardLabel = "mesh.guard";
inline constexpr std::string_view kPreserveClientIpLabel = "mesh.preserve-client-ip";

// Trims spaces and omits empty items.
[[nodiscard]] std::vector<std::string> split_items(std::string_view text, char separator);
// Accepts tcp, http, http2 and grpc, in any case.
[[nodiscard]] std::optional<model::Protocol> parse_protocol(std::string_view text);

// `details` and `image` are the responses to GET /containers/ID/json and /images/ID/json. `cgroups` is the
// content of /proc/PID/cgroup. An invalid container has `failure` set.
[[nodiscard]] Container labelled_container(const JsonValue& details, const JsonValue& image,
                                           std::string_view cgroups);

// Whether Nomad started the container. A job's author chooses its labels, but cannot remove these marks.
[[nodiscard]] bool is_nomad_task(const JsonValue& details);

// What the labels alone determine, before the container starts: the port, the upstreams and the firewall.
[[nodiscard]] Container announced_container(const JsonValue& labels);

// The part of an image's description that labelled_container() reads.
[[nodiscard]] JsonValue image_summary(const JsonValue& image);

// A check with the engine's verdict, if the container is paused or has a HEALTHCHECK.
[[nodiscard]] std::optional<model::CheckDefinition> engine_check(const JsonValue& details);
// A check that the agent does not run. Its status is `healthy` until the helper redefines it.
[[nodiscard]] model::CheckDefinition reported_check(std::string name, bool healthy, std::string reason);
// Adds such a check to a labelled container's service. Its own check keeps its ID.
void add_engine_check(model::ServiceDefinition& service, model::CheckDefinition check);

// The addresses of Podman's resolvers on the container's networks. `networks` is the response to
// GET /libpod/networks/json.
[[nodiscard]] std::vector<std::string> network_resolvers(const JsonValue& details, const JsonValue& networks);

// In the definition of a service with `netns`, loopback means the namespace's own. Replaces it with the
// namespace's alias in the address and the checks, and returns whether the alias is used.
[[nodiscard]] Result<bool> redirect_loopback(model::ServiceDefinition& service);

}  // namespace mesh::agent::containers
