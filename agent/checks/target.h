// Where a check connects to, read from its definition. Pure; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.h"
#include "net/socket/reach.h"
#include "net/url.h"

namespace mesh::agent {

// "host:80", "10.0.0.1:80" or "[fd00::1]:80"; ":80" is this host. The port is required and not 0. Invalid says what is wrong.
[[nodiscard]] Result<net::HostPort> parse_host_port(std::string_view text);

// Invalid unless it is an http or https URL.
[[nodiscard]] Result<net::HttpUrl> parse_check_url(std::string_view text);

}  // namespace mesh::agent
