// HTTP redirects, for clients that follow them. Pure; any thread.
#pragma once

#include <string_view>

#include "net/url.h"

namespace mesh::net {

[[nodiscard]] bool is_redirect(int http_status);

// The URL that a Location header means when `from` has answered with it (RFC 3986 section 5.2; a fragment is
// dropped). Invalid for what is no http or https URL.
[[nodiscard]] Result<HttpUrl> redirect_target(const HttpUrl& from, std::string_view location);

}  // namespace mesh::net
