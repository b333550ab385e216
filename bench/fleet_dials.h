// DialQueue: lets the simulated hosts of one process take turns to connect. A real host has its own CPU for
// a handshake. Thousands that share one would all miss their deadlines, and repeat the work indefinitely.
//
// A dial's time limit starts with its turn.
//
// Thread: the loop's. The queue outlives its dialers and their dials.
#pragma once

#include <list>
#include <memory>

#include "net/loop/timer.h"
#include "net/rpc/rpc_dial.h"

namespace mesh::bench {

class DialQueue {
 public:
  explicit DialQueue(net::Loop& loop) : loop_(loop) {}

  // For ServerChannelOptions::wrap_dialer.
  [[nodiscard]] std::unique_ptr<net::RpcDialer> wrap(net::RpcDialer& dialer);

 private:
  class Dial;
  class Dialer;

  void start_dials();

  net::Loop& loop_;
  std::list<Dial*> waiting_;
  std::list<Dial*> running_;
  net::Timer timer_{loop_, [this] { start_dials(); }};
};

}  // namespace mesh::bench
