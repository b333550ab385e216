// Tracks the captured addresses whose pinned instance refuses connections, so that the kernel can refuse
// captured connections too, and their callers can fail over.
//
// The first refused call marks its address, and starts a watch at the instance's agent, which reports the end
// of the refusal (port_watch.h). An address also counts as refusing while the watch finds that agent
// unreachable, or finds it silent and the service has another instance. In every other case the watch ends,
// and calls are accepted as usual.
//
// One worker has the tracker of the host. Worker loop only.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "agent/proxy/probe/port_watch.h"

namespace mesh::proxy {

// Between attempts, if the instance's agent is unreachable or too old to keep a watch open.
inline constexpr Duration kRefusalRetryInterval = milliseconds(200);
// Watches of such old agents, for which each attempt is a TLS handshake.
inline constexpr std::size_t kPolledRefusalsMax = 16;

class RefusalTracker {
 public:
  struct Observer {
    // All refusing addresses: after each change, and every kRefusalRenewInterval while there are any.
    std::function<void(std::vector<PinnedDial>)> on_list;
    // The port of this instance has begun to refuse connections.
    std::function<void(model::InstanceHash instance, const std::string& port)> on_refusing;
  };

  // The `inherited` addresses count as refusing until their watches find otherwise.
  RefusalTracker(WorkerContext& worker, PortPolls& polls, Observer observer,
                 std::vector<PinnedDial> inherited);
  ~RefusalTracker();
  RefusalTracker(const RefusalTracker&) = delete;
  RefusalTracker& operator=(const RefusalTracker&) = delete;

  // A call could not reach its instance.
  void suspect(const PinnedDial& dial, model::ReasonCode reason);
  // Call it for the first snapshot, and when the endpoints change.
  void on_snapshot();

 private:
  class Watch;
  void add(const PinnedDial& dial, bool refusing);
  void remove(const Watch& watch);
  [[nodiscard]] std::size_t polled_count() const;
  void publish();

  WorkerContext& worker_;
  PortPolls& polls_;
  Observer observer_;
  std::vector<PinnedDial> inherited_;  // until the first snapshot
  std::map<net::Address, std::unique_ptr<Watch>> watches_;
  net::Timer publish_timer_;
};

}  // namespace mesh::proxy
