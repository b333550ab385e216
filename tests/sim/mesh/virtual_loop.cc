#include "tests/sim/mesh/virtual_loop.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/os/thread.h"
#include "net/loop/sweep.h"
#include "net/loop/timer.h"

namespace mesh::sim {
namespace {
Process* made_for = nullptr;  // by make_loop, during the call
}  // namespace

std::unique_ptr<net::Loop> make_loop(Process& process) {
  made_for = &process;
  return std::make_unique<net::Loop>("simulated");
}

}  // namespace mesh::sim

namespace mesh::net {

// What a LoopRef holds: the way to the process, until the loop is gone.
class Mailslot {
 public:
  explicit Mailslot(sim::Process& process) : process_(&process) {}
  [[nodiscard]] sim::Process* process() const { return process_; }
  void close() { process_ = nullptr; }

 private:
  sim::Process* process_;
};

class SendBatch {};  // there are no sockets

struct Loop::Handles {
  sim::Process& process;
};

bool LoopRef::post(UniqueFunction<void()> fn) const {
  if (slot_ == nullptr || slot_->process() == nullptr) return false;
  slot_->process()->after(Duration(0), [slot = slot_, inner = std::move(fn)]() mutable {
    if (slot->process() != nullptr) inner();
  });
  return true;
}

Loop::Loop(std::string name)
    : name_(std::move(name)),
      handles_(new Handles{*sim::made_for}),
      slot_(std::make_shared<Mailslot>(*sim::made_for)),
      ref_(slot_) {}

Result<std::unique_ptr<Loop>> Loop::create(std::string name) { return std::make_unique<Loop>(std::move(name)); }

int init_uv_loop(uv_loop_s&) { CHECK(false, "a simulated process resolves no names"); }

Loop::~Loop() {
  slot_->close();
  while (!deferred_.empty()) (void)std::exchange(deferred_, {});  // destroying one may defer more
}

MonoTime Loop::now() const { return handles_->process.now(); }
bool Loop::on_thread() const { return true; }
bool Loop::is_owner() const { return true; }

void Loop::defer(UniqueFunction<void()> fn) {
  if (deferred_.empty()) post([this] { run_deferred(); });
  deferred_.push_back(std::move(fn));
}

void Loop::after_sends(UniqueFunction<void()> fn) { defer(std::move(fn)); }

void Loop::run_deferred() {
  for (auto& fn : std::exchange(deferred_, {})) {
    fn();
    fn = nullptr;  // what it owned goes before the next one runs
  }
}

// For Timer, below.
uv_loop_s* Loop::raw() { return reinterpret_cast<uv_loop_s*>(&handles_->process); }

void Loop::run() { CHECK(false, "a simulated loop is run by the event queue"); }
Result<Thread> Loop::start_thread() { CHECK(false, "a simulated loop has no thread"); }
void Loop::stop() { run(); }
bool Loop::run_until(UniqueFunction<bool()>, Duration) {
  run();
  return false;
}
char* Loop::read_buffer() { CHECK(false, "a simulated process has no sockets"); }

// --- timers

struct Timer::Block {
  std::shared_ptr<Timer*> owner;  // null inside once the timer is gone
};

Timer::Timer(Loop& loop, UniqueFunction<void()> on_fire)
    : loop_(loop), on_fire_(std::move(on_fire)), block_(new Block{std::make_shared<Timer*>(this)}) {}

Timer::~Timer() {
  *block_->owner = nullptr;
  delete block_;
}

void Timer::arm() {
  armed_for_ = deadline_;
  auto& process = *reinterpret_cast<sim::Process*>(loop_.raw());
  process.at(deadline_, [owner = block_->owner, due = deadline_] {
    if (*owner != nullptr && (*owner)->armed_for_ == due) (*owner)->fired();
  });
}

void Timer::fired() {
  armed_for_ = kNever;
  if (deadline_ == kNever) return;
  if (loop_.now() < deadline_) return arm();
  deadline_ = kNever;
  const std::shared_ptr<Timer*> owner = block_->owner;  // the callback may destroy the timer
  UniqueFunction<void()> fn = std::move(on_fire_);
  fn();
  if (*owner != nullptr) on_fire_ = std::move(fn);
}

}  // namespace mesh::net
