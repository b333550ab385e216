// What the watch stream has reported besides the catalog. A value; any thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "model/rpc/protocol.h"
#include "model/rpc/relay.h"
#include "net/rpc/rpc.h"

namespace mesh::agent {

struct WatchNews {
  std::optional<model::ServerNotice> notice{};  // none without a stream, or from an older server
  // Rises whenever this node's member row may have changed, which includes every new stream.
  std::uint64_t member_revision = 0;
  std::uint64_t index = 0;  // of the agent's catalog
};

inline constexpr Duration kHeartbeatDelayMax = seconds(1);        // a later one causes a ping
inline constexpr Duration kIdleServerPingInterval = seconds(35);  // the server's own pings come first

// A server that slows its heartbeats has many agents, so they ping it less often too. This is for the channel
// that carries the watch stream.
[[nodiscard]] constexpr net::RpcPingIntervals watch_channel_pings(Duration heartbeat_interval) {
  if (heartbeat_interval <= model::kWatchHeartbeatMin) return {};
  return {.in_use = std::min(heartbeat_interval, model::kWatchHeartbeatMax) + kHeartbeatDelayMax};
}

// For the API's channel. A blocking query may guard a lock, so pings are unchanged while a call is open.
[[nodiscard]] constexpr net::RpcPingIntervals api_channel_pings(Duration heartbeat_interval) {
  if (heartbeat_interval <= model::kWatchHeartbeatMin) return {};
  return {.idle = kIdleServerPingInterval, .standing = {model::kRelayListenPath}};
}

}  // namespace mesh::agent
