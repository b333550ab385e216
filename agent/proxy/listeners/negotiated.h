// Connections to ports that a service does not declare one by one (docs/reference/port-ranges.md). The
// caller's agent sends a number instead of a port's name, which a released agent rejects as unknown. The
// instance's agent connects only to a listener of the service. Worker loop only.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "agent/proxy/balancing/selector.h"
#include "agent/proxy/snapshot/snapshot.h"

namespace mesh::proxy {

// ---- on the caller's host ----

struct NegotiatedCall {
  struct Target {
    ServiceName service;
    model::InstanceHash instance = model::kAnyInstance;
  };

  net::Address dialed;
  bool captured = false;          // `dialed` is a host's address, and not the service's mesh address
  bool may_bypass = false;        // if no target has the port, the agent connects to `dialed` directly
  std::vector<Target> targets{};  // that may have the port; the next one is last
};

// For a connection that matched no route. `dialed` is its destination before any nftables redirect. Null if
// no service can have the port.
[[nodiscard]] std::unique_ptr<NegotiatedCall> plan_negotiated_call(const ProxySnapshot& snapshot,
                                                                   const net::Address& dialed,
                                                                   bool in_container);

// ":30005", or with the host's address that was dialed, "10.0.0.2:30005".
[[nodiscard]] std::string port_number_name(const net::Address& dialed, bool with_ip);

// ---- on the instance's host ----

// Like select_port() for an opaque payload, but also takes a port_number_name(). The result may point to
// `storage`.
[[nodiscard]] LocalPort select_listener(const ProxySnapshot& snapshot, const CgroupNow& cgroups,
                                        const LocalInstance* instance, std::string_view port,
                                        net::Endpoint& storage);

}  // namespace mesh::proxy
