// The sizes and timeouts of a proxy. Plain values; any thread.
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/silence.h"
#include "base/time.h"

namespace mesh::proxy {

inline constexpr std::size_t kConnectionsMax = 65'536;
inline constexpr std::size_t kConnectionsPerServiceMax = 16'384;  // unless the service sets its own limit
inline constexpr std::size_t kQueuedBytesMax = std::size_t{256} << 20;    // waiting for slow readers
inline constexpr std::size_t kCollectedBytesMax = std::size_t{64} << 20;  // request bodies, per worker
inline constexpr int kSocketBufferBytesMax = 512 << 10;                   // see Loop::limit_socket_buffers()
inline constexpr std::size_t kInboundPendingMax = 4'096;                  // not past their preface
inline constexpr std::size_t kOutboundPendingMax = 2'048;    // being set up; fewer than another host accepts
inline constexpr std::size_t kPooledConnectionsMax = 1'024;  // idle, between agents
inline constexpr std::size_t kParkedConnectionsMax = 4'096;  // idle for a minute, between agents, by HTTP
inline constexpr Duration kRelayStallMax = hours(24 * 365);  // a reader may pause indefinitely
// For replies to a closing UDP tunnel, and of replies for their flow to resume. DNS clients wait as long.
inline constexpr Duration kUdpReplyWait = seconds(5);

struct CandidateOptions {
  Duration ejection_time = seconds(5);  // doubles with each failed retry
  Duration ejection_time_max = seconds(60);
  Duration slow_start = seconds(10);       // 0: none
  std::uint32_t failures_max = 5;          // consecutive HTTP failures, as Envoy's consecutive_5xx
  std::uint32_t ejected_percent_max = 50;  // of the instances, but at least one
  std::uint32_t enforced_percent = 100;    // of the ejections; 0: none
  Duration comparison_interval = seconds(10);
};

struct ProxyLimits {
  std::size_t connections_max = kConnectionsMax;
  std::size_t connections_per_service_max = kConnectionsPerServiceMax;
  std::size_t inbound_pending_max = kInboundPendingMax;
  std::size_t outbound_pending_max = kOutboundPendingMax;
  std::size_t queued_bytes_max = kQueuedBytesMax;
  std::size_t collected_bytes_max = kCollectedBytesMax;
  Duration silence_timeout = kSilenceTimeout;
  Duration attempt_time = seconds(2);  // each of connect, handshake and status, if there is another instance
  std::uint32_t attempts_max = 3;      // instances tried for one connection
  CandidateOptions candidates{};
  Duration preface_time = seconds(5);       // for the first message of an ingress client
  Duration dial_time = seconds(1);          // to an application on this host, if there is another instance
  Duration outside_dial_time = seconds(4);  // likewise, to an external or TLS service, with the handshake
  Duration bind_retry = seconds(5);         // of a listener that could not be opened
  std::size_t pooled_max = kPooledConnectionsMax;
  std::size_t parked_max = kParkedConnectionsMax;
  std::uint32_t workers = 1;
  Duration pool_status_timeout = milliseconds(500);  // then a new connection replaces the pooled one
  Duration pool_idle_timeout = seconds(15);          // of a pooled TCP connection between agents
  std::size_t client_bytes_max = kQueuedBytesMax;    // for the HTTP connections of one external address
  Duration udp_reply_wait = kUdpReplyWait;
};

}  // namespace mesh::proxy
