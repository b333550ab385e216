// Applies a KeepAlivePolicy to the connections that the pools of all threads have to one server.
//
// Cost: a request takes the server's lock only if its connection is new, or was idle for longer than the
// pool's idle time. Nothing is allocated per request.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "base/monitor.h"
#include "net/address.h"
#include "net/http/keep_alive_policy.h"
#include "net/http1/message.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"

namespace mesh::net {

class KeepAliveLease;
class KeepAliveObserver;
class KeepAliveServer;

// The servers to which some pool belongs. Any thread. REQUIRES that a shared_ptr owns it.
class KeepAliveTable : public std::enable_shared_from_this<KeepAliveTable> {
 public:
  // kept_max: connections to all servers together.
  explicit KeepAliveTable(std::size_t kept_max) : kept_max_(kept_max) {}

  [[nodiscard]] std::shared_ptr<KeepAliveServer> server_at(const Endpoint& address);
  // Calls KeepAliveServer::forget_capacity(), if the server is known.
  void forget_capacity(const Endpoint& address);

 private:
  friend class KeepAliveServer;
  using Servers = std::map<Endpoint, std::weak_ptr<KeepAliveServer>>;

  const std::size_t kept_max_;
  std::atomic<std::size_t> kept_ = 0;
  Monitor<Servers> servers_;
};

// Any thread.
class KeepAliveServer {
 public:
  explicit KeepAliveServer(std::shared_ptr<KeepAliveTable> table) : table_(std::move(table)) {}

  // For a pool that relies on has_room(). It gets on_revoked() whenever the capacity is lost.
  void subscribe(const Loop& loop, std::weak_ptr<KeepAliveObserver> pool);
  // A hint that KeepAliveLease::keep() would succeed.
  [[nodiscard]] bool has_room() const { return has_room_.load(std::memory_order_relaxed); }
  [[nodiscard]] Duration idle_time_max() const { return idle_time_max_.load(std::memory_order_relaxed); }
  // Closes the kept connections, because a client may be waiting for a worker, or the server may be
  // restarting.
  void forget_capacity();
  // Revokes kept connections for which the policy has no room: the oldest first, and the witness last.
  void revoke_surplus();

 private:
  friend class KeepAliveLease;
  using Pools = std::vector<std::pair<LoopRef, std::weak_ptr<KeepAliveObserver>>>;
  struct State {
    KeepAlivePolicy policy;
    Pools subscribers;
    bool lost_capacity = false;         // and the subscribers do not know yet
    std::vector<KeepAliveLease*> kept;  // the oldest first
    const KeepAliveLease* witness = nullptr;
  };

  template <class Fn>
  void change(Fn&& fn);
  [[nodiscard]] bool try_keep(State& state, KeepAliveLease& lease);
  void unkeep(State& state, KeepAliveLease& lease);
  void remove(State& state, KeepAliveLease& lease);

  const std::shared_ptr<KeepAliveTable> table_;
  Monitor<State> state_;
  // Copies of the policy's answers, for use without the lock.
  std::atomic<bool> has_room_ = false;
  std::atomic<bool> has_surplus_ = false;
  std::atomic<Duration> idle_time_max_ = kKeptIdleTimeMax;
};

// A pool. It is called on its own loop, and may destroy the lease.
class KeepAliveObserver {
 public:
  virtual ~KeepAliveObserver() = default;
  // KeepAliveLease::keep() may now fail for its connections.
  virtual void on_revoked() = 0;
};

// One connection, from the start of its dial. Destroy it before closing the connection. Loop thread only.
class KeepAliveLease {
 public:
  // The server must outlive it.
  KeepAliveLease(KeepAliveServer& server, Loop& loop, std::weak_ptr<KeepAliveObserver> pool);
  ~KeepAliveLease();
  KeepAliveLease(const KeepAliveLease&) = delete;
  KeepAliveLease& operator=(const KeepAliveLease&) = delete;

  void on_request(const HttpRequest& head);
  void on_response(const HttpHeaders& headers);
  void on_idle(MonoTime now);
  // The pool did not choose this. cancelled: the request's owner did.
  void on_closed(bool cancelled);

  // These REQUIRE an idle connection.
  // Keeps it, or continues to. Returns when to call again, or kNever if the connection must be closed.
  [[nodiscard]] MonoTime keep(MonoTime now);
  // Whether a request may use it after the pool's idle time. If not, it may become the witness.
  [[nodiscard]] bool try_reuse(bool repeatable);
  // It stays unused, to show how long the server allows that. A server has at most one.
  [[nodiscard]] bool is_witness() const { return witness_; }

  [[nodiscard]] bool has_served() const { return served_; }

 private:
  friend class KeepAliveServer;
  enum class Phase : std::uint8_t { Dialing, Idle, Requested, Responding };
  enum class Standing : std::uint8_t { Open, Kept, Gone };

  void watch();
  void stalled();

  KeepAliveServer& server_;
  Loop& loop_;
  const std::weak_ptr<KeepAliveObserver> pool_;
  Standing standing_ = Standing::Open;  // under the server's lock
  bool served_ = false;                 // written under that lock
  bool witness_ = false;
  bool upgrading_ = false;
  Phase phase_ = Phase::Dialing;
  Duration stall_time_{};
  Duration announced_{};
  const MonoTime dialed_at_ = loop_.now();
  MonoTime requested_at_{};
  MonoTime responded_at_{};
  MonoTime idle_since_{};
  MonoTime check_at_{};
  std::optional<Timer> stall_timer_;
};

}  // namespace mesh::net
