// SessionHost: what a server does for sessions while it leads, by the product's own timers (server/kv/session_timers.h), over a
// simulated server and the rows that it has applied. It stands in for SessionService, which does the same on a loop.
//
// One thread; queue and server must outlive it.
#pragma once

#include <optional>
#include <string>

#include "raft/types.h"
#include "server/kv/session_timers.h"
#include "tests/sim/event_queue.h"
#include "tests/sim/server.h"

namespace mesh::sim {

class SessionHost {
 public:
  enum class Renewal : std::uint8_t { Done, Gone, Refused };  // Refused: ask again

  SessionHost(EventQueue& queue, Server& server, HostId host) : queue_(queue), server_(server), host_(host) {}

  void on_start() { timers_.stop(); }  // its process began
  void on_leads();
  // Now and then, while the process is up and not paused.
  void look();
  [[nodiscard]] Renewal renew(const std::string& session);  // REQUIRES the same

 private:
  [[nodiscard]] const server::State& state() const { return server_.machine()->state(); }
  [[nodiscard]] bool leads() const;
  void keep_up();

  EventQueue& queue_;
  Server& server_;
  const HostId host_;
  server::SessionTimers timers_{seconds(1)};  // a short silence timeout, so that runs reach it
  // As the timers know them.
  server::SessionTable sessions_;
  model::RowTable<model::LockDelay> delays_;
  std::optional<raft::Index> ending_;  // once this is applied it is clear what came of the command, also if it was refused
};

}  // namespace mesh::sim
