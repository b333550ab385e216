// Explains calls to the mesh name or the captured address of one instance, by reducing them to calls to its
// service. Pure; any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "agent/proxy/snapshot/snapshot.h"
#include "model/telemetry/connection.h"
#include "model/telemetry/finding.h"

namespace mesh::proxy {

// The key of the service in SELECTOR.SERVICE.virtual[.PEER][.DOMAIN][:PORT], or at a captured IP:PORT. Other
// text is returned unchanged.
[[nodiscard]] std::string explained_service(const ProxySnapshot& snapshot, const std::string& destination);

struct InstanceQuestion {
  ProxySnapshot snapshot;           // the service has only this instance, and pinned routes
  model::ExplainQuestion question;  // with the service as its destination
  model::Finding finding;           // about the name; after an error, nothing else needs explaining
  std::string unusable{};           // "ID on HOST", if its health or weight excludes it from load balancing
};

// Which captured connections to the service are not balanced. REQUIRES direct addresses.
[[nodiscard]] std::string describe_direct_addresses(const ServiceEndpoints& service);

// Empty if the destination is neither an instance name nor an address that capture redirects.
[[nodiscard]] std::optional<InstanceQuestion> about_instance(const ProxySnapshot& snapshot,
                                                             const model::ExplainQuestion& question);
[[nodiscard]] model::Diagnosis explain_instance(const InstanceQuestion& instance);

}  // namespace mesh::proxy
