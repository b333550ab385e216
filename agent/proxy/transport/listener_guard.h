// Keeps the agent from connecting one service's callers or checks to a listener in another service's port
// ranges. It queries the kernel each time, because such listeners come and go. Any thread.
#pragma once

#include "agent/proxy/snapshot/process_rules.h"
#include "agent/proxy/snapshot/range_owner.h"
#include "base/result.h"
#include "net/address.h"

namespace mesh::proxy {

// Fails with Unavailable if one of the owners listens at `to`, or if the kernel cannot be queried.
// Call it before connecting, because a connection can use up a listener, as in FTP. Call it again before
// sending or reading, because the listener may have opened in between.
[[nodiscard]] Status check_listener_owner(const RangeOwners& owners, const ProcessRules& rules,
                                          net::Address to);

}  // namespace mesh::proxy
