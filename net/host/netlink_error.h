// The error code with which the kernel ends a netlink request or dump. Pure.
#pragma once

#include <string_view>

namespace mesh::net {

// The errno in the payload of an NLMSG_ERROR or NLMSG_DONE message, or 0 for success. EBADMSG if the payload
// is truncated or holds no error code.
[[nodiscard]] int netlink_errno(std::string_view payload);

}  // namespace mesh::net
