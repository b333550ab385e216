// Bounded waits at boot. Units such as nginx resolve mesh names as soon as the agent reports readiness or
// fails, and they do not retry. Main thread.
#pragma once

#include <string>
#include <string_view>

#include "base/function.h"
#include "base/time.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"

namespace mesh::daemon {

// Their sum must stay below TimeoutStartSec of meshd.service.
inline constexpr Duration kAddressWaitMax = seconds(10);
inline constexpr Duration kReadyWaitMax = seconds(10);

// Blocks until the host has the address `bind`, or a default route if that is empty, for up to
// kAddressWaitMax. On many hosts network-online.target does not wait for DHCP.
void wait_for_address(const std::string& bind);

// Calls on_ready once: when nothing is pending, or with a warning after kReadyWaitMax.
class ReadinessGate {
 public:
  // Names what the agent is still waiting for, or returns an empty string.
  using Pending = UniqueFunction<std::string_view()>;

  ReadinessGate(net::Loop& loop, Pending pending, UniqueFunction<void()> on_ready);

 private:
  void poll();

  net::Loop& loop_;
  Pending pending_;
  UniqueFunction<void()> on_ready_;
  MonoTime deadline_;
  net::Timer timer_;
};

}  // namespace mesh::daemon
