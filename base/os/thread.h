// Thread: a named thread that is joined when its owner is destroyed. The only user of pthread_create in the product, so that
// every thread has a name in top and gdb, and none is detached.
//
// The new thread blocks all signals except faults: signals are the business of the thread that runs the main loop. The owner keeps the
// object; start, join and destruction happen on one thread. What body uses must outlive the object.
#pragma once

#include <pthread.h>

#include <optional>
#include <string>
#include <utility>

#include "base/function.h"
#include "base/result.h"

namespace mesh {

class Thread {
 public:
  Thread() = default;
  // Runs body at once. The kernel keeps the first 15 bytes of the name.
  // Overloaded: the process is at its task or memory limit. The body is then destroyed without running.
  static Result<Thread> start(const std::string& name, UniqueFunction<void()> body);
  // Only while a process starts: like start(), but a failure ends the process with status 1.
  Thread(const std::string& name, UniqueFunction<void()> body);
  Thread(Thread&& other) noexcept : thread_(std::exchange(other.thread_, std::nullopt)) {}
  Thread& operator=(Thread&& other) noexcept;
  ~Thread() { join(); }

  // Waits until body has returned; nothing to do if it was never started or has been joined.
  // Whoever owns the thread tells body to end first.
  void join();
  [[nodiscard]] bool running() const { return thread_.has_value(); }  // started and not joined

 private:
  std::optional<pthread_t> thread_;
};

// Starts `count` threads and ends them. Only trying shows the room, because the limit can be the user's, the system's or
// that of any enclosing control group. Errors: as Thread::start.
[[nodiscard]] Status check_room_for_threads(const std::string& name, int count);

}  // namespace mesh
