// Connections that are addressed to one instance instead of its service: to an instance's mesh address, or by
// capture with DialedDirectly or of a secondary address. Both arrive at an address in the service's
// model::InstanceBlock, or the former in one of its chunks. Pure; any thread.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "agent/proxy/snapshot/snapshot.h"
#include "model/service/instance_name.h"

namespace mesh::proxy {

struct InstanceRoute {
  model::InstanceHash instance = model::kAnyInstance;
  std::string port;         // its name
  net::Address captured{};  // the registered address that the client dialed; port 0 for an instance name
  model::InstanceHash preferred = model::kAnyInstance;  // instead of `instance`, see DirectAddress::pinned
};

// Where capture sends datagrams for a registered address, and connections if its service has DialedDirectly.
// The result is the only information that reaches the proxy, so both its address and its port are hashes of
// `registered`. For a service without a block, it is a mesh address that has no route.
[[nodiscard]] net::Address direct_capture_address(const net::IpAddress& service,
                                                  const net::Address& registered);

// The mesh address of the service whose block or chunk contains `ip`.
[[nodiscard]] std::optional<net::IpAddress> find_block_service_ip(const ProxySnapshot& snapshot,
                                                                  const net::IpAddress& ip);

// `endpoints` are those of a service's main port.
[[nodiscard]] std::vector<model::AddressedInstance> addressed_endpoints(
    const std::vector<MeshEndpoint>& endpoints);

// The service whose block or chunk contains the address, or null. The service need not be loaded.
[[nodiscard]] const ServiceName* find_block_service(const ProxySnapshot& snapshot, const net::IpAddress& ip);

// `service` is the result of find_block_service(). Empty if no loaded instance has the address and port.
[[nodiscard]] std::optional<InstanceRoute> find_instance_route(const ProxySnapshot& snapshot,
                                                               const std::string& service,
                                                               const net::Address& dialed);

// The way of an HTTP request that is addressed to an instance of `service` and matches `rule`. The rule still
// applies, because operators use routes to block paths and remove headers, but splits, subsets, redirects and
// failover do not. Null if the rule sends the request to another service, where the instance has no meaning.
[[nodiscard]] std::shared_ptr<const model::RouteWay> pinned_way(const model::RouteChain::Rule& rule,
                                                                const std::string& service);

[[nodiscard]] inline model::InstanceHash hash_of(const MeshEndpoint& endpoint) {
  return model::instance_hash(endpoint.node_id.text(), endpoint.instance_id);
}

}  // namespace mesh::proxy
