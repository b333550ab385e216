// Checks that the agent can take an adopted service, and waits until it has. Main thread; blocks.
#pragma once

#include <string>

#include "base/result.h"
#include "cli/adopt/sight.h"

namespace mesh::cli {

class Client;

// Denied, with the command that allows it, if the servers say that this host may not register the service.
[[nodiscard]] Status check_host_may_register(Client& client, const std::string& name);

// Until the service is in the catalog or, if it registers itself, has its settings. Errors: Timeout.
[[nodiscard]] Status wait_until_registered(Client& client, const Sight& sight, const std::string& name);

// Until the proxy identifies the unit's processes as the service, and has its certificate. Errors: Timeout.
[[nodiscard]] Status wait_for_identity(Client& client, const Sight& sight, const std::string& name);

}  // namespace mesh::cli
