// Preserves what API clients register about Envoy proxies, so that they can read it back. Pure; any thread.
#pragma once

#include <optional>

#include "base/text/json.h"
#include "model/service/service.h"

namespace mesh::model {

inline constexpr std::uint16_t kSidecarPortMin = 21000;  // as in Consul

// Copies the Proxy and SidecarService objects of `service`, from which the definition was read.
// As in Consul, only an agent gives upstreams a default DestinationType.
void retain_proxy_json(const JsonValue& service, ServiceDefinition& definition, Owner owner);

// Writes every registered field, with Consul's spelling and defaults.
void write_proxy(JsonWriter& out, const ServiceProxy& proxy);

// The SidecarService, or the sidecar that direct_port stands for, as a service with the inherited values.
// Invalid: the registered checks or weights are mistyped.
[[nodiscard]] Result<ServiceDefinition> sidecar_definition_of(const ServiceDefinition& definition);

// The instance that Consul would register for it. The port is 0 unless given.
[[nodiscard]] std::optional<ServiceInstance> sidecar_of(const ServiceDefinition& definition);

}  // namespace mesh::model
