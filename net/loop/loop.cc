#include "net/loop/loop.h"

#include <sys/eventfd.h>
#include <unistd.h>
#include <uv.h>

#include <array>
#include <csignal>

#include "base/check.h"
#include "base/clock.h"
#include "base/os/fd.h"
#include "base/mailbox.h"
#include "base/os/resources.h"
#include "base/os/thread.h"
#include "net/loop/send_batch.h"
#include "net/loop/sweep.h"
#include "net/loop/timer.h"

namespace mesh::net {

namespace {

constexpr std::size_t kDeferredKeptMax = 1024;

// One byte per thread; its address names the thread.
const void* this_thread() {
  thread_local const char tag = 0;
  return &tag;
}

void wake(int event_fd) {
  const std::uint64_t one = 1;
  // Fails only when the counter is full, and then the reader is awake anyway.
  (void)!::write(event_fd, &one, sizeof one);
}

}  // namespace

// The mailbox and what wakes its reader, owned by the loop and by every LoopRef: a sender that comes after the loop's
// end finds a closed box, and the descriptor it may still write to is not reused. A loop that is awake looks by itself before it
// waits, so that only a waiting one costs its senders a system call.
class Mailslot {
 public:
  explicit Mailslot(UniqueFd event) : event_(std::move(event)), box_(1, [this] {
    filled_ = true;
    if (waiting_.exchange(false)) wake(event_.get());
  }) {}
  // What is posted is bounded by its senders (an answer, a change), not by this box.
  bool post(UniqueFunction<void()> fn) {
    const bool taken = box_.push_answer(std::move(fn));
    filled_ = true;  // an earlier sender may not have said so yet
    return taken;
  }
  bool take(std::vector<UniqueFunction<void()>>& out) {
    waiting_.store(false, std::memory_order_relaxed);
    if (!filled_) return false;
    filled_ = false;
    return box_.drain(out);
  }
  // The loop is about to wait: from here on a post wakes it. False: something is there already.
  bool rest() {
    waiting_ = true;  // a sender sets filled_ before it reads this, so one of the two sees the other
    if (!filled_) return true;
    waiting_ = false;
    return false;
  }
  void woken() {
    std::uint64_t count = 0;
    (void)!::read(event_.get(), &count, sizeof count);
  }
  void close() { box_.close(); }
  [[nodiscard]] int descriptor() const { return event_.get(); }

 private:
  UniqueFd event_;
  std::atomic<bool> waiting_{false};
  std::atomic<bool> filled_{false};  // spares most turns the box's lock
  Mailbox<UniqueFunction<void()>> box_;
};

bool LoopRef::post(UniqueFunction<void()> fn) const { return slot_ != nullptr && slot_->post(std::move(fn)); }

struct Loop::Handles {
  uv_loop_t loop;
  uv_poll_t posted;
  uv_prepare_t before_wait;
  uv_check_t after_wait;
  uv_idle_t busy;  // active while there is something to do: the loop then does not block
};

int init_uv_loop(uv_loop_s& loop) {
  // libuv aborts if its first loop gets an epoll descriptor but not the process's signal pipe.
  std::array<UniqueFd, 3> room;
  for (UniqueFd& probe : room) {
    probe = UniqueFd(eventfd(0, EFD_CLOEXEC));
    if (!probe) return -errno;
  }
  room = {};
  const int code = uv_loop_init(&loop);
  if (code != 0 && uv_backend_fd(&loop) > STDERR_FILENO) ::close(uv_backend_fd(&loop));
  return code;
}

Result<std::unique_ptr<Loop>> Loop::create(std::string name) {
  std::unique_ptr<Loop> loop(new Loop(std::move(name), Unopened{}));
  MESH_TRY_STATUS(loop->open());
  return loop;
}

Loop::Loop(std::string name) : Loop(std::move(name), Unopened{}) {
  if (const Status opened = open(); !opened.ok()) fail_startup(opened.error());
}

Loop::Loop(std::string name, Unopened)
    : name_(std::move(name)), read_buffer_(std::make_unique_for_overwrite<char[]>(kReadBufferBytes)),
      creator_(this_thread()), owner_(creator_) {}

Status Loop::open() {
  std::signal(SIGPIPE, SIG_IGN);  // libuv writes without MSG_NOSIGNAL
  auto handles = std::make_unique<Handles>();
  UniqueFd event(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  if (const int cause = event ? -init_uv_loop(handles->loop) : errno; cause != 0)
    return error(Code::Overloaded, "{}; raise the descriptor limit (LimitNOFILE in the systemd unit, or ulimit -n)",
                 io_error("cannot create event loop " + name_, cause).message).because(ErrorCause::ResourceShortage);
  handles_ = std::move(handles);
  slot_ = std::make_shared<Mailslot>(std::move(event));
  ref_ = LoopRef(slot_);
  Handles& h = *handles_;
  h.loop.data = this;
  uv_poll_init(&h.loop, &h.posted, slot_->descriptor());
  // epoll reports descriptors in the order in which they became ready, so a post runs before I/O that followed it.
  uv_poll_start(&h.posted, UV_READABLE, [](uv_poll_t* poll, int, int) {
    auto* self = static_cast<Loop*>(poll->loop->data);
    self->slot_->woken();
    self->run_posted();
  });
  uv_prepare_init(&h.loop, &h.before_wait);
  uv_prepare_start(&h.before_wait, [](uv_prepare_t* p) { static_cast<Loop*>(p->loop->data)->before_wait(); });
  uv_check_init(&h.loop, &h.after_wait);
  uv_check_start(&h.after_wait, [](uv_check_t* c) {
    static_cast<Loop*>(c->loop->data)->run_posted();
    static_cast<Loop*>(c->loop->data)->finish_turn();
  });
  uv_idle_init(&h.loop, &h.busy);
  return {};
}

Loop::~Loop() {
  if (handles_ == nullptr) return;  // create() failed
  DCHECK(owner_.load(std::memory_order_relaxed) == creator_, "loop {} is destroyed while another thread runs it", name_);
  take_ownership();
  slot_->close();
  // Destroying a function may destroy objects that defer more.
  std::vector<UniqueFunction<void()>> dropped;
  while (slot_->take(dropped) || !deferred_.empty() || !after_sends_.empty()) {
    (void)std::exchange(after_sends_, {});
    std::vector<UniqueFunction<void()>> batch = std::move(deferred_);
    deferred_.clear();
    dropped.clear();
  }
  sweep_.reset();
  Handles& h = *handles_;
  for (uv_handle_t* own : {reinterpret_cast<uv_handle_t*>(&h.posted), reinterpret_cast<uv_handle_t*>(&h.before_wait),
                           reinterpret_cast<uv_handle_t*>(&h.after_wait), reinterpret_cast<uv_handle_t*>(&h.busy)})
    uv_close(own, nullptr);
  int alive = 0;
  uv_walk(
      &h.loop,
      [](uv_handle_t* handle, void* count) {
        if (uv_is_closing(handle) == 0) ++*static_cast<int*>(count);
      },
      &alive);
  CHECK(alive == 0, "loop {} is destroyed before {} of its objects", name_, alive);
  uv_run(&h.loop, UV_RUN_DEFAULT);  // close callbacks
  CHECK(uv_loop_close(&h.loop) == 0, "loop {} does not close", name_);
}

Status Loop::batch_sends() {
  MESH_TRY(batch, SendBatch::open());
  send_batch_ = std::move(batch);
  return {};
}

void Loop::run() {
  const void* const owner = owner_.load(std::memory_order_relaxed);
  DCHECK(owner == nullptr || owner == this_thread(), "loop {} is used by a thread that does not own it", name_);
  take_ownership();
  while (!stopping_.load(std::memory_order_acquire)) uv_run(&handles_->loop, UV_RUN_ONCE);
  run_posted();
  finish_turn();
  stopping_.store(false, std::memory_order_relaxed);
  owner_.store(creator_, std::memory_order_relaxed);
}

Result<Thread> Loop::start_thread() {
  check_owner();
  owner_.store(nullptr, std::memory_order_relaxed);
  Result<Thread> thread = Thread::start(name_, [this] { run(); });
  if (!thread.ok()) owner_.store(creator_, std::memory_order_relaxed);
  return thread;
}

void Loop::stop() {
  stopping_.store(true, std::memory_order_release);
  post([] {});
}

bool Loop::run_until(UniqueFunction<bool()> done, Duration at_most) {
  check_owner();
  take_ownership();
  bool late = false;
  Timer limit(*this, [&late] { late = true; });
  limit.start_after(at_most);
  UniqueFunction<bool()> over = [&] { return late || done(); };
  until_ = &over;
  while (!over()) uv_run(&handles_->loop, UV_RUN_ONCE);
  until_ = nullptr;
  return done();
}

MonoTime Loop::now() const { return mono_now(); }

bool Loop::on_thread() const { return thread_.load(std::memory_order_relaxed) == this_thread(); }

bool Loop::is_owner() const { return owner_.load(std::memory_order_relaxed) == this_thread(); }

// Relaxed, so that the check adds no synchronization that would hide a race from ThreadSanitizer.
void Loop::take_ownership() {
  thread_.store(this_thread(), std::memory_order_relaxed);
  owner_.store(this_thread(), std::memory_order_relaxed);
}

void Loop::defer(UniqueFunction<void()> fn) {
  check_owner();
  deferred_.push_back(std::move(fn));
}

void Loop::after_sends(UniqueFunction<void()> fn) {
  check_owner();
  after_sends_.push_back(std::move(fn));
}

void Loop::run_posted() {
  std::vector<UniqueFunction<void()>> batch;
  if (!slot_->take(batch)) return;
  for (auto& fn : batch) {
    fn();
    fn = nullptr;  // what it owned goes before the next one runs
  }
}

// A timer or deferred work of this turn may have been what run_until waits for: then the turn must not block.
void Loop::before_wait() {
  ++turn_;
  finish_turn();
  const bool busy = extend_polling() || !deferred_.empty();
  const bool posted = !busy && !slot_->rest();
  if (posted) {  // while the loop was awake, so its descriptor will not report it
    run_posted();
    finish_turn();
  }
  const bool over = until_ != nullptr && (*until_)();
  if (busy || posted || over || !deferred_.empty())
    uv_idle_start(&handles_->busy, [](uv_idle_t*) {});
  else
    uv_idle_stop(&handles_->busy);
  for (UniqueFunction<void()>* hook : turn_hooks_) (*hook)();
  turn_began_ = {};  // with what the loop is about to wait for
}

// Whether the loop stays awake.
bool Loop::extend_polling() {
  if (busy_poll_ == Duration{}) return false;
  const MonoTime time = now();
  if (turn_began_ != MonoTime{}) poll_until_ = time + busy_poll_;  // a stream that reads asks for turn_began()
  return time < poll_until_;
}

void Loop::finish_turn() {
  run_deferred();
  for (;;) {
    if (send_batch_ != nullptr) send_batch_->flush();
    if (after_sends_.empty()) return;
    run_all(after_sends_);
  }
}

void Loop::run_deferred() {
  if (!deferred_.empty()) run_all(deferred_);
}

void Loop::run_all(std::vector<UniqueFunction<void()>>& queue) {
  std::vector<UniqueFunction<void()>> batch;
  batch.swap(queue);
  for (auto& fn : batch) {
    fn();
    fn = nullptr;
  }
  batch.clear();
  if (queue.empty() && batch.capacity() <= kDeferredKeptMax) batch.swap(queue);  // its memory, for the next turn
}

uv_loop_s* Loop::raw() {
  check_owner();
  return &handles_->loop;
}

char* Loop::read_buffer() { return read_buffer_.get(); }

}  // namespace mesh::net
