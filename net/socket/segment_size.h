// The segment size of TCP connections between the proxy and local applications.
//
// A receiver acknowledges immediately once it has more than one full segment, and otherwise delays for 40 ms.
// A loopback segment holds 64 KiB. An application that uses Nagle's algorithm or a small send buffer would
// therefore stall behind the proxy, although it does not on a direct connection to another host.
#pragma once

#include <netinet/tcp.h>

#include "net/socket/tcp_limits.h"

namespace mesh::net {

inline constexpr int kEthernetSegmentBytes = 1460;

// Call it on a listener, or before connect(). Segmentation offload still moves many segments in one packet.
inline void use_ethernet_segments(int descriptor) {
  set_tcp_option(descriptor, TCP_MAXSEG, kEthernetSegmentBytes);
}

}  // namespace mesh::net
