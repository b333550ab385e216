// Threads for background work. A process has one pool for computation and one for calls that block.
// Components use them through a WorkQueue (work_queue.h), which provides order, limits and cancellation.
//
// Threads start on demand and end when enough others are idle. Any thread may use a pool.
#pragma once

#include <cstddef>
#include <deque>
#include <list>
#include <string>

#include "base/function.h"
#include "base/monitor.h"
#include "base/os/thread.h"

namespace mesh::net {

inline constexpr std::size_t kCpuThreadsMax = 4;
// More than all queues and hostname lookups can occupy, so that a stalled call never delays another queue.
inline constexpr std::size_t kBlockingThreadsMax = 256;

class WorkerPool {
 public:
  [[nodiscard]] static WorkerPool& cpu();
  [[nodiscard]] static WorkerPool& blocking();

  WorkerPool(std::string name, std::size_t threads_max);
  // Waits for all tasks.
  ~WorkerPool();
  WorkerPool(const WorkerPool&) = delete;
  WorkerPool& operator=(const WorkerPool&) = delete;

  // If the system refuses a new thread, the task waits for a busy one. If there is none, it runs here.
  void start(UniqueFunction<void()> task);

 private:
  using Threads = std::list<Thread>;
  struct State {
    std::deque<UniqueFunction<void()>> tasks;
    Threads threads;
    Threads ended;  // at most one, to be joined
    std::size_t busy = 0;
    bool closed = false;
  };

  void add_thread(State& state);
  void serve(Threads::iterator self);

  const std::string name_;
  const std::size_t threads_max_;
  Monitor<State> state_;
};

}  // namespace mesh::net
