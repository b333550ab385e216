// A login over HTTPS records its address and TLS flags, so that `forward`, `logout` and the next `login`
// need none. Main thread.
#pragma once

#include <string>

#include "base/result.h"
#include "base/schema/message.h"

namespace mesh::cli {

class Invocation;

// The values for SavedLogin::flags, with absolute paths. Empty unless `agent` is an HTTPS address.
[[nodiscard]] MapOf<std::string> connection_flags(const Invocation& run, const std::string& agent);

// Sets the flags that neither the command line nor the environment gives, from the login at the given
// address, or else from the only login over HTTPS. Call it before run.client(). Errors: Invalid if there are
// several to choose from.
[[nodiscard]] Status use_saved_address(Invocation& run);

[[nodiscard]] bool has_https_login();

// By --address or MESHD_HTTP_ADDR; empty if there is none.
[[nodiscard]] std::string given_address(const Invocation& run);

}  // namespace mesh::cli
