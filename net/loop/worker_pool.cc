#include "net/loop/worker_pool.h"

namespace mesh::net {
namespace {

constexpr std::size_t kIdleWorkersKept = 2;

}  // namespace

WorkerPool& WorkerPool::cpu() {
  static WorkerPool pool("cpu", kCpuThreadsMax);
  return pool;
}

WorkerPool& WorkerPool::blocking() {
  static WorkerPool pool("blocking", kBlockingThreadsMax);
  return pool;
}

WorkerPool::WorkerPool(std::string name, std::size_t threads_max)
    : name_(std::move(name)), threads_max_(threads_max) {}

WorkerPool::~WorkerPool() {
  const Threads to_join = state_.change([](State& state) {
    state.closed = true;
    return std::move(state.threads);
  });
}

void WorkerPool::start(UniqueFunction<void()> task) {
  const auto enqueue = [&](State& state) {
    if (state.threads.size() < std::min(threads_max_, state.busy + state.tasks.size() + 1)) add_thread(state);
    if (state.threads.empty()) return false;
    state.tasks.push_back(std::move(task));
    return true;
  };
  if (!state_.change(enqueue, Monitor<State>::Wake::One)) task();
}

void WorkerPool::add_thread(State& state) {
  const auto slot = state.threads.emplace(state.threads.end());
  Result<Thread> thread = Thread::start(name_, [this, slot] { serve(slot); });
  if (thread.ok())
    *slot = std::move(*thread);
  else
    state.threads.erase(slot);
}

void WorkerPool::serve(Threads::iterator self) {
  Threads to_join;
  for (bool was_busy = false;; was_busy = true) {
    UniqueFunction<void()> task;
    state_.wait([&](State& state, MonoTime) -> std::optional<MonoTime> {
      if (std::exchange(was_busy, false)) --state.busy;
      if (!state.tasks.empty()) {
        task = std::move(state.tasks.front());
        state.tasks.pop_front();
        ++state.busy;
        return std::nullopt;
      }
      if (state.closed) return std::nullopt;
      if (state.threads.size() <= state.busy + kIdleWorkersKept) return kNever;
      // A thread cannot join itself, so it leaves that to the next one that ends.
      to_join.swap(state.ended);
      state.ended.splice(state.ended.end(), state.threads, self);
      return std::nullopt;
    });
    if (!task) return;
    task();
  }
}

}  // namespace mesh::net
