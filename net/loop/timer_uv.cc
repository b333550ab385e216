#include "net/loop/timer.h"

#include <uv.h>

#include "base/recycling.h"
#include "net/loop/loop.h"

namespace mesh::net {

namespace {

thread_local bool in_callback = false;  // of a timer, and so of the one loop of this thread

}  // namespace

struct Timer::Block {
  uv_timer_t handle;
  Timer* owner;                 // null: destroyed
  std::shared_ptr<Block> self;  // until libuv has closed the handle
};

Timer::Timer(Loop& loop, UniqueFunction<void()> on_fire) : loop_(loop), on_fire_(std::move(on_fire)) {
  const auto block = std::allocate_shared<Block>(RecyclingAllocator<Block>(), Block{{}, this, nullptr});
  block->self = block;
  block_ = block.get();
  uv_timer_init(loop.raw(), &block_->handle);
  block_->handle.data = block_;
}

Timer::~Timer() {
  loop_.check_owner();
  block_->owner = nullptr;
  uv_close(reinterpret_cast<uv_handle_t*>(&block_->handle),
           [](uv_handle_t* handle) { const auto last = std::move(static_cast<Block*>(handle->data)->self); });
}

// libuv fires all timers that are due before it looks for input again, those too that are started meanwhile. What a timer's callback
// starts for at once is therefore deferred twice: to the end of the turn, and past the input. Other times are told by libuv's
// own clock, which stands still while timers fire.
void Timer::arm() {
  armed_for_ = deadline_;
  const bool due = deadline_ <= loop_.now();
  if (due && in_callback) {
    loop_.defer([&loop = loop_, weak = std::weak_ptr(block_->self)] {
      loop.defer([weak] {
        if (const auto block = weak.lock(); block != nullptr && block->owner != nullptr) block->owner->fired();
      });
    });
    return;
  }
  const auto at_ms = static_cast<std::uint64_t>(to_millis(deadline_.time_since_epoch() + milliseconds(1) - nanoseconds(1)));
  const std::uint64_t now_ms = uv_now(loop_.raw());
  uv_timer_start(
      &block_->handle,
      [](uv_timer_t* handle) {
        if (Timer* owner = static_cast<Block*>(handle->data)->owner; owner != nullptr) owner->fired();
      },
      due || at_ms < now_ms ? 0 : at_ms - now_ms, 0);
}

void Timer::fired() {
  armed_for_ = kNever;
  if (deadline_ == kNever) return;
  if (loop_.now() < deadline_) return arm();
  deadline_ = kNever;
  // The callback may destroy the timer, and must not lose what it captured while it runs.
  const std::shared_ptr<Block> block = block_->self;
  UniqueFunction<void()> fn = std::move(on_fire_);
  in_callback = true;
  fn();
  in_callback = false;
  if (block->owner != nullptr) block->owner->on_fire_ = std::move(fn);
}

}  // namespace mesh::net
