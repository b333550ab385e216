// How long a host may be down before the leader reaps it (docs/servers.md). Plain value; any thread.
#pragma once

#include "base/time.h"

namespace mesh::model {

// The shortest timeout that can be configured for reaping or for removing dead servers. Gossip needs time to
// detect a mass failure, and reaping cannot pause before it has.
inline constexpr Duration kReapTimeoutMin = seconds(30);

// Zero disables reaping for that kind of host.
struct ReapTimeouts {
  Duration ordinary = hours(72);
  Duration ephemeral = minutes(5);
  Duration removal = hours(90 * 24);  // of an ordinary host that was reaped
  friend bool operator==(const ReapTimeouts&, const ReapTimeouts&) = default;
};

}  // namespace mesh::model
