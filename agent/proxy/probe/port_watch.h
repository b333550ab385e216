// Reports whether a local instance's port refuses connections, until it no longer does.
//
// A listener is looked up in the kernel's socket table, so the application sees no connection. Only if that
// shows none is the port dialed, which confirms the refusal. An application that the table cannot show, as in
// a container, behind NAT or on another machine, therefore gets one empty connection when it returns. So
// does one that starts to listen between the lookup and the dial.
//
// Worker loop only.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <utility>

#include "agent/proxy/probe/application_check.h"

namespace mesh::proxy {

inline constexpr Duration kPortPollInterval = milliseconds(20);
inline constexpr Duration kExternalPortPollInterval = milliseconds(200);  // for another machine
// While the port refuses connections, the status is repeated this often.
inline constexpr Duration kPortStatusInterval = seconds(1);

class PortPoll;
// By instance and port. All watches of a port share one poll, so its cost does not depend on the callers.
using PortPolls = std::map<std::pair<std::string, std::string>, std::weak_ptr<PortPoll>>;

class PortWatch {
 public:
  // Another status follows if this one has `watching`. The last one is a denial, or reports a port that does
  // not refuse connections. It is never called from the constructor, and may destroy the object.
  using OnStatus = UniqueFunction<void(PrefaceStatus)>;

  PortWatch(WorkerContext& worker, PortPolls& polls, ApplicationCheck::Options options, OnStatus on_status);
  ~PortWatch();
  PortWatch(const PortWatch&) = delete;
  PortWatch& operator=(const PortWatch&) = delete;

 private:
  friend class PortPoll;
  [[nodiscard]] ProbePermission authorize() const;
  void on_polled(model::ReasonCode result);
  void report();

  WorkerContext& worker_;
  ApplicationCheck::Options options_;
  OnStatus on_status_;
  std::shared_ptr<PortPoll> poll_;  // null if the caller was denied at the start
  model::ReasonCode result_ = model::ReasonCode::InstanceUnknown;
  net::Timer timer_;
};

}  // namespace mesh::proxy
