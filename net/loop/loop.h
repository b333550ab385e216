// The event loop of one thread (libuv behind it). Every socket, timer and operation of net/ belongs to one Loop for
// life and is touched on its thread only; post() and LoopRef are the ways in from other threads.
//
// The thread that runs a loop owns it. Before and after that, the thread that created the loop does, so it may build and
// destroy the loop's objects. Builds with DCHECK abort when any other thread uses them.
//
// Rules that all of net/ keeps:
// - A completion fires once, never from inside the call that started it. Destroying the object cancels; nothing fires
//   afterwards.
// - An observer may destroy the object that is calling it (stream, timer, exchange). An object whose own method is on
//   the stack is handed to destroy_later() instead.
// - libuv's handles live in heap blocks that outlive their wrapper until libuv has closed them.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/function.h"
#include "base/result.h"
#include "base/time.h"

extern "C" {
struct uv_loop_s;
}

namespace mesh {
class Thread;
}

namespace mesh::net {

class Mailslot;
class SendBatch;
class Sweep;

// How other threads reach a loop that may be gone by then. Copies are cheap; any thread.
class LoopRef {
 public:
  LoopRef() = default;
  // Queues fn for the loop's thread. False, and fn is destroyed here, if the loop no longer exists.
  bool post(UniqueFunction<void()> fn) const;

 private:
  friend class Loop;
  explicit LoopRef(std::shared_ptr<Mailslot> slot) : slot_(std::move(slot)) {}
  std::shared_ptr<Mailslot> slot_;
};

// For net/ only: uv_loop_init(), which in libuv 1.44 leaks a descriptor when it fails.
[[nodiscard]] int init_uv_loop(uv_loop_s& loop);

class Loop {
 public:
  // The name appears in logs and metrics. The process ignores SIGPIPE from here on.
  // Overloaded: no file descriptors are free.
  static Result<std::unique_ptr<Loop>> create(std::string name);
  // Only while a process starts: like create(), but a failure ends the process with status 1.
  explicit Loop(std::string name);
  // Any thread, while none runs the loop. Posted functions that have not run are destroyed, not called.
  // REQUIRES every object that belongs to this loop is destroyed first (CHECK).
  ~Loop();
  Loop(const Loop&) = delete;
  Loop& operator=(const Loop&) = delete;

  [[nodiscard]] const std::string& name() const { return name_; }

  // Not while it runs. For so long after a stream has read, the loop looks again instead of sleeping, which spares what comes next
  // the time of a wake-up and costs that much CPU. 0, the default: it sleeps at once.
  void set_busy_poll(Duration time) { busy_poll_ = time; }
  // Not while it runs. Bounds the kernel's memory for the loop's new TCP sockets: half as many bytes may wait unsent, and a loopback
  // socket gets this SO_RCVBUF, which the kernel doubles for its overhead. 0, the default: the host's sysctls apply.
  void limit_socket_buffers(int bytes) { socket_buffer_bytes_ = bytes; }
  [[nodiscard]] int socket_buffer_bytes() const { return socket_buffer_bytes_; }
  // Not while it runs. Small writes of its streams leave together, before the loop waits (send_batch.h). Error: the kernel does not
  // offer that, and each leaves at once.
  [[nodiscard]] Status batch_sends();

  // Serves until stop(). REQUIRES that the caller owns the loop.
  void run();
  // Calls run() on a new thread with the loop's name. The caller loses ownership immediately, unless this fails.
  [[nodiscard]] Result<Thread> start_thread();
  // Any thread. run() returns after the callback in progress; what was posted before is run first.
  void stop();
  // Serves until done() is true (looked at before each wait and after each turn) or the time is over; returns done().
  // For tests and for programs such as meshctl that do one thing at a time. REQUIRES that the caller owns the loop.
  bool run_until(UniqueFunction<bool()> done, Duration at_most);

  [[nodiscard]] MonoTime now() const;  // a fresh reading of the monotonic clock
  [[nodiscard]] bool on_thread() const;  // true on the thread that last ran the loop
  void check_owner() const { DCHECK(is_owner(), "loop {} is used by a thread that does not own it", name_); }

  // Any thread: fn runs on the loop's thread, in the order of arrival. Not for data that a
  // peer sizes: whoever posts bounds what is on its way.
  void post(UniqueFunction<void()> fn) const { (void)ref_.post(std::move(fn)); }
  [[nodiscard]] LoopRef ref() const { return ref_; }

  // Loop thread. fn runs after the callback in progress returns, before the loop waits again.
  void defer(UniqueFunction<void()> fn);
  // Loop thread. fn runs once the output of this turn has been sent, so that it delays none of it.
  void after_sends(UniqueFunction<void()> fn);
  template <class T>
  void destroy_later(std::unique_ptr<T> object) {
    defer([object = std::move(object)]() mutable { object.reset(); });
  }

  // For net/ only: the libuv loop, and the loop's read buffer that all its streams share (kReadBufferBytes, valid
  // within one callback).
  [[nodiscard]] uv_loop_s* raw();
  [[nodiscard]] char* read_buffer();
  [[nodiscard]] SendBatch* send_batch() { return send_batch_.get(); }  // null: there is none
  [[nodiscard]] Sweep& sweep();                                        // created on first use
  // What is read is written elsewhere. With the heads and tags of TLS it still fits into one offloaded packet, 64 KiB rounded down to whole
  // segments, also of jumbo frames (7 x 8,948); a rest behind that would take the way through the kernel a second time.
  static constexpr std::size_t kReadBufferBytes = 62'500;

  // Loop thread. Grows each time that the loop looks for what has happened.
  [[nodiscard]] std::uint64_t turn() const { return turn_; }
  // When this turn began with what has come: one reading of the clock for all of it. Loop thread.
  [[nodiscard]] MonoTime turn_began() {
    if (turn_began_ == MonoTime{}) turn_began_ = now();
    return turn_began_;
  }

 private:
  friend class TurnHook;
  struct Handles;
  struct Unopened {};

  Loop(std::string name, Unopened);
  [[nodiscard]] Status open();
  [[nodiscard]] bool is_owner() const;
  void take_ownership();
  void run_posted();
  void run_deferred();
  static void run_all(std::vector<UniqueFunction<void()>>& queue);
  void finish_turn();
  void before_wait();
  [[nodiscard]] bool extend_polling();

  std::string name_;
  std::unique_ptr<Handles> handles_;
  std::shared_ptr<Mailslot> slot_;
  LoopRef ref_;
  std::vector<UniqueFunction<void()>> deferred_;
  std::vector<UniqueFunction<void()>> after_sends_;
  std::vector<UniqueFunction<void()>*> turn_hooks_;
  UniqueFunction<bool()>* until_ = nullptr;  // inside run_until
  std::unique_ptr<char[]> read_buffer_;
  std::unique_ptr<SendBatch> send_batch_;
  std::unique_ptr<Sweep> sweep_;
  std::uint64_t turn_ = 1;
  MonoTime turn_began_{};  // none yet
  Duration busy_poll_{};
  int socket_buffer_bytes_ = 0;
  MonoTime poll_until_{};
  std::atomic<bool> stopping_{false};
  std::atomic<const void*> thread_{nullptr};
  const void* creator_ = nullptr;
  std::atomic<const void*> owner_{nullptr};  // null while the loop's thread starts
};

}  // namespace mesh::net
