// A process after it has been replaced. It finishes the HTTP requests in flight, sends each connection to the
// main process as soon as it can be moved, and polls that process for policy. If it cannot learn the policy,
// it closes all connections. One loop.
#pragma once

#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "daemon/gateway_thread.h"
#include "daemon/process/parcel.h"
#include "daemon/replace/drain_policy.h"
#include "daemon/replace/protocol.h"
#include "net/loop/timer.h"

namespace mesh::daemon {

inline constexpr Duration kPolicyPollInterval = milliseconds(100);
// A main process does not respond while it has no catalog or cannot export it.
inline constexpr Duration kPolicyPollRetry = seconds(1);
// A server that is being replaced itself does not respond while it stops, which can take several seconds.
inline constexpr Duration kPolicySilenceMax = seconds(15);

class Drainer {
 public:
  struct Options {
    proxy::Proxy& proxy;
    GatewayThread* gateway;  // may be null; its tunnels cannot be moved, so they finish here
    DrainPolicy& policy;
    std::string socket_path;
    Duration timeout;
    // Once, when the main process first responds.
    UniqueFunction<void(const model::DaemonProcesses&)> on_registered;
    // Once. The caller destroys the proxy, which resets any remaining connections.
    UniqueFunction<void()> on_done;
  };
  Drainer(net::Loop& loop, Options options);

  // Ends the drain early: requests get one more second, as in a plain restart.
  void stop(std::string_view reason);

 private:
  void poll();
  [[nodiscard]] Status connect();
  void on_readable();
  [[nodiscard]] Status on_policy(const RestartPacket& packet);
  void queue(Parcel contents);
  void on_empty();
  void flush();
  void pass_quota_counts();
  void report_calls();
  [[nodiscard]] bool has_tunnels() const {
    return options_.gateway != nullptr && !options_.gateway->is_drained();
  }
  void fail_closed(const Error& reason);

  net::Loop& loop_;
  Options options_;
  const MonoTime started_;
  std::unique_ptr<net::PacketSocket> main_;  // null: reconnect at the next poll
  std::uint64_t policy_version_ = 0;
  MonoTime next_poll_{};
  bool stopping_ = false;
  bool drained_ = false;
  std::deque<UniqueFd> parcels_;  // not sent yet
  net::Timer poll_timer_;
  net::Timer silence_timer_;
  net::Timer drain_timer_;
};

}  // namespace mesh::daemon
