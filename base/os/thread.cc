#include "base/os/thread.h"

#include <pthread.h>
#include <signal.h>

#include <cstring>
#include <memory>
#include <utility>
#include <vector>

#include "base/monitor.h"
#include "base/os/resources.h"
#include "base/os/signal_stack.h"

namespace mesh {
namespace {

// Threads inherit the mask of their creator: block everything around the creation, so that no signal slips in between.
class AllSignalsBlocked {
 public:
  AllSignalsBlocked() {
    sigset_t all;
    sigfillset(&all);
    // A blocked fault would kill the process without running the crash handler.
    for (const int fault : {SIGSEGV, SIGBUS, SIGFPE, SIGILL}) sigdelset(&all, fault);
    const int rc = pthread_sigmask(SIG_SETMASK, &all, &before_);
    CHECK(rc == 0, "pthread_sigmask: {}", std::strerror(rc));
  }
  AllSignalsBlocked(const AllSignalsBlocked&) = delete;
  AllSignalsBlocked& operator=(const AllSignalsBlocked&) = delete;
  ~AllSignalsBlocked() { pthread_sigmask(SIG_SETMASK, &before_, nullptr); }

 private:
  sigset_t before_{};
};

constexpr std::size_t kNameBytesMax = 15;  // pthread_setname_np(3)

struct ThreadStart {
  std::string name;
  UniqueFunction<void()> body;
};

void* run_thread(void* argument) {
  const std::unique_ptr<ThreadStart> start(static_cast<ThreadStart*>(argument));
  pthread_setname_np(pthread_self(), start->name.c_str());
  const SignalStack signal_stack;
  start->body();
  return nullptr;
}

}  // namespace

Result<Thread> Thread::start(const std::string& name, UniqueFunction<void()> body) {
  CHECK(body, "thread {} without a body", name);
  auto start = std::make_unique<ThreadStart>(ThreadStart{name.substr(0, kNameBytesMax), std::move(body)});
  const AllSignalsBlocked blocked;
  pthread_t id{};
  if (const int rc = pthread_create(&id, nullptr, run_thread, start.get()); rc != 0)
    return error(Code::Overloaded, "cannot start thread {}: {}; raise the task limit (TasksMax in the systemd unit, or ulimit -u)", name,
                 std::strerror(rc)).because(ErrorCause::ResourceShortage);
  (void)start.release();  // the new thread owns it
  Thread thread;
  thread.thread_ = id;
  return thread;
}

Thread::Thread(const std::string& name, UniqueFunction<void()> body) {
  Result<Thread> started = start(name, std::move(body));
  if (!started.ok()) fail_startup(started.error());
  *this = std::move(*started);
}

Thread& Thread::operator=(Thread&& other) noexcept {
  join();
  thread_ = std::exchange(other.thread_, std::nullopt);
  return *this;
}

void Thread::join() {
  if (!thread_) return;
  const int rc = pthread_join(*thread_, nullptr);
  CHECK(rc == 0, "pthread_join: {}", std::strerror(rc));
  thread_.reset();
}

Status check_room_for_threads(const std::string& name, int count) {
  Monitor<bool> released(false);
  const auto hold = [&released] {
    released.wait([](bool done, MonoTime) { return done ? std::nullopt : std::optional(kNever); });
  };
  std::vector<Thread> threads;
  Status status;
  for (int started = 0; started < count && status.ok(); ++started) {
    Result<Thread> thread = Thread::start(name, hold);
    if (thread.ok())
      threads.push_back(std::move(*thread));
    else
      status = thread.error();
  }
  released.change([](bool& done) { done = true; });
  return status;
}

}  // namespace mesh
