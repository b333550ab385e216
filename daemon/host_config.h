// What a daemon's configuration leaves open and the host decides: its name, its address, who owns its files. Blocking;
// for the start of a process.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "model/config/config.h"
#include "net/address.h"

namespace mesh::daemon {

// Whether bind is unset and advertise is an address of this host, which then becomes the default for bind.
[[nodiscard]] bool binds_advertised_address(const model::Config& config);

// The address from which this host reaches the servers (ADDRESS:PORT each), if it has a route to one of them
// and reaches none from `usual`. Sends nothing.
[[nodiscard]] std::optional<net::IpAddress> other_source_towards(const std::vector<std::string>& servers,
                                                                 const Result<net::IpAddress>& usual);

// The servers whose route determines this host's address. Empty if the default route does.
[[nodiscard]] std::vector<std::string> route_servers(const model::Config& config);

// Fills in node, bind and advertise. Errors: Precondition, with the key to set, if the host has no usable name, or
// neither a route nor its last address.
[[nodiscard]] Status complete(model::Config& config);
// The same for a host that is about to join these servers.
[[nodiscard]] Status complete(model::Config& config, const std::vector<std::string>& servers);

// ADDRESS:PORT that other hosts dial for server RPC.
[[nodiscard]] std::string rpc_address(const model::Config& config);

// http_config.remote_diagnostics, which defaults to false on a host that joined with release 0.1.0.
[[nodiscard]] bool allows_remote_diagnostics(const model::Config& config);

// False on a host that joined before release 0.3.0, where a listener on ::1 needs a `process` rule.
[[nodiscard]] bool infers_ipv6_listeners(const model::Config& config);

// Gives a folder with all it holds to the user "meshd", under which the units run, if this process may do so and the user
// exists; else nothing is changed. Errors: Io.
[[nodiscard]] Status give_to_daemon_user(const std::string& folder);

}  // namespace mesh::daemon
