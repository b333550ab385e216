// The HTTP/2 connections from other agents that have no request. When the host's connection limit is getting
// close, each connection that arrives or becomes idle displaces the one that has been idle longest. Closing
// takes a round trip, so this begins well before any connection would be rejected. Worker loop only.
#pragma once

#include <atomic>
#include <cstddef>
#include <list>

#include "agent/proxy/limits/proxy_limits.h"
#include "base/function.h"

namespace mesh::proxy {

class IdleConnections {
 public:
  // One connection, which is busy at first. It must not outlive its owner.
  class Entry {
   public:
    // `close` is called at most once. It must still serve a request that is already on its way.
    Entry(IdleConnections& owner, UniqueFunction<void()> close) : owner_(owner), close_(std::move(close)) {}
    ~Entry() { set_busy(); }
    Entry(const Entry&) = delete;
    Entry& operator=(const Entry&) = delete;

    void set_idle();  // may close another connection
    void set_busy();

   private:
    friend IdleConnections;

    IdleConnections& owner_;
    UniqueFunction<void()> close_;
    std::list<Entry*> node_{this};  // moves to the owner's list while idle, so that requests do not allocate
    const std::list<Entry*>::iterator position_ = node_.begin();
  };

  // `open` counts the connections of all workers.
  IdleConnections(const std::atomic<std::size_t>& open, const ProxyLimits& limits);

  // Closes at most one connection.
  void make_room();

 private:
  const std::atomic<std::size_t>& open_;
  const std::size_t open_max_;
  const std::size_t idle_min_;  // so that a host that is full of other connections still reuses some
  std::list<Entry*> idle_;      // oldest first
};

}  // namespace mesh::proxy
