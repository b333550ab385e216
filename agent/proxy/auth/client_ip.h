// Which address a caller has, for a service with preserve_client_ip. No caller can choose it: it comes from
// the kernel, from meshd-netns, or from an agent whose report the catalog confirms. Worker loop only.
#pragma once

#include <memory>
#include <optional>
#include <string_view>

#include "agent/proxy/balancing/service_loader.h"
#include "agent/proxy/transport/shown_addresses.h"

namespace mesh::proxy {

inline constexpr Duration kCallerLookupWaitMax = seconds(2);

// REQUIRES source.is_person(). It applies to every instance, and nothing that is reported changes it.
[[nodiscard]] ClientIp person_client(const CallerName& source);

// A client that connected to an ingress listener or a direct port.
[[nodiscard]] ClientIp connected_client(const net::Endpoint& address);

// A process of this host, or of the container with this address.
[[nodiscard]] ClientIp local_client(const ProxySnapshot& snapshot, const net::Endpoint& address,
                                    const std::optional<net::IpAddress>& container);

// A call that arrived at the mesh port.
struct ReportedCall {
  const CallerName& source;   // from the certificate
  std::string_view node_id;   // likewise
  net::IpAddress agent;       // the source of the connection
  std::string_view reported;  // what that agent says of its client; it proves nothing
};
// Empty while the catalog lacks the instance that could confirm the report.
[[nodiscard]] std::optional<ClientIp> reported_client(const ProxySnapshot& snapshot,
                                                      const ReportedCall& call);
// Calls `then` once reported_client() has a result, or there is no point in waiting for one.
[[nodiscard]] std::unique_ptr<ServiceWait> await_reported_client(net::Loop& loop, ServiceLoader& loader,
                                                                 const ProxySnapshot& snapshot,
                                                                 const ReportedCall& call,
                                                                 UniqueFunction<void()> then);

}  // namespace mesh::proxy
