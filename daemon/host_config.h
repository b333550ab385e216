// What a daemon's configuration leaves open and the host decides: its name, its address, who owns its files. Blocking;
// for the start of a process.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "model/config/config.h"

namespace mesh::daemon {

// Whether bind is unset and advertise is an address of this host, which then becomes the default for bind.
[[nodiscard]] bool binds_advertised_address(const model::Config& config);

// Fills in node, bind and advertise. Errors: Precondition, with the key to set, if the host has no usable name, or
// neither a default route nor its last address.
[[nodiscard]] Status complete(model::Config& config);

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
