// Serves the methods of another loop's RpcServer, at the pace of that loop. Calls wait here, in one queue per
// priority, so that a burst never makes a turn of the other loop long.
//
// Thread: the front loop, which receives the calls.
#pragma once

#include <array>
#include <list>

#include "net/loop/callback_scope.h"
#include "net/loop/loop.h"
#include "net/rpc/rpc_local.h"

namespace mesh::net {

// Paced is for a call that all clients make at the same moment. Its handler must not hold it for long.
enum class RpcPriority : std::uint8_t { High, Normal, Paced, Low };

struct RpcBridgeLimits {
  std::size_t queued_calls = 32'768;                 // of each priority
  std::size_t queued_bytes = std::size_t{64} << 20;  // of each priority
  Duration low_priority_wait = seconds(1);
  std::size_t low_priority_started = 128;  // and unanswered, so that a slow leader gets fewer of them
  std::size_t paced_started = 128;         // likewise
  std::size_t window =
      64;  // calls that the other loop has not dispatched yet; a large call counts as several
};

class RpcBridge {
 public:
  // `back` is the other loop, and `target` its listener, which must outlive the bridge.
  RpcBridge(Loop& front, LoopRef back, const LocalRpcListener& target, RpcBridgeLimits limits = {});
  ~RpcBridge();
  RpcBridge(const RpcBridge&) = delete;
  RpcBridge& operator=(const RpcBridge&) = delete;

  // Adds a handler to `server`, which must not be used after the bridge is destroyed. A call fails with
  // Overloaded if its queue is full, or if it has low priority and has waited too long.
  void serve(RpcServer& server, RpcMethod method, RpcServer::Shape shape, RpcPriority priority);

 private:
  class Exchange;
  class Call;
  class Stream;
  using Exchanges = std::list<std::unique_ptr<Exchange>>;
  struct Queue {
    Exchanges waiting;
    std::size_t bytes = 0;
    std::size_t turns = 0;    // left in this round
    std::size_t started = 0;  // and unanswered
    std::size_t started_max = SIZE_MAX;
  };

  void enqueue(std::unique_ptr<Exchange> exchange);
  void pump();
  [[nodiscard]] bool is_late(const Exchange& exchange) const;
  [[nodiscard]] Queue& queue_of(RpcPriority priority);
  [[nodiscard]] Queue* next_queue();
  void charge(std::size_t request_bytes);
  void remove(Exchange& exchange);

  Loop& loop_;
  LoopRef back_;
  const LocalRpcListener& target_;
  RpcBridgeLimits limits_;
  std::array<Queue, 4> queues_;  // by priority
  Exchanges started_;
  std::size_t undispatched_ = 0;
  std::size_t unconfirmed_ = 0;  // of those, the ones that no confirmation will cover
  CallbackScope callbacks_;
};

}  // namespace mesh::net
