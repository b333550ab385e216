// The policy for a host that does not respond. New calls avoid it within seconds. Its running calls,
// connections and sessions end only after `silence_timeout`. See docs/reference/networks.md.
#pragma once

#include "base/time.h"

namespace mesh {

// TCP's backoff can double a gap, so this tolerates 10 s with room to spare.
inline constexpr Duration kSilenceTimeout = seconds(30);
inline constexpr Duration kSilenceTimeoutMin = seconds(3);
inline constexpr Duration kSilenceTimeoutMax = hours(1);

}  // namespace mesh
