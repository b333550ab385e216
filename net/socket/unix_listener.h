// Tests an application's Unix socket without making a connection that the application could see. Any thread.
#pragma once

#include <string>

#include "base/result.h"

namespace mesh::net {

// Succeeds if a process listens on a stream socket at `path`, and this process may connect to it. Timeout:
// the accept queue is full.
[[nodiscard]] Status check_unix_listener(const std::string& path);

// What to change so that the packaged agent, with its user and sandbox, can connect to `path`. Empty if any
// user can, or if the socket is simply missing.
[[nodiscard]] std::string agent_access_advice(const std::string& path);
// The same, but empty unless it explains this failure of check_unix_listener().
[[nodiscard]] std::string agent_access_advice(const std::string& path, const Error& failure);

}  // namespace mesh::net
