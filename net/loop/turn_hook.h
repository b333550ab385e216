// Calls a function at the end of each turn of a loop, just before the loop waits. The function must not start
// timers or defer work, because the loop has already decided how long to wait. It may post.
//
// Thread: the loop's. A hook must not be created or destroyed by a hook.
#pragma once

#include "net/loop/loop.h"

namespace mesh::net {

class TurnHook {
 public:
  TurnHook(Loop& loop, UniqueFunction<void()> fn) : loop_(loop), fn_(std::move(fn)) {
    loop_.check_owner();
    loop_.turn_hooks_.push_back(&fn_);
  }
  ~TurnHook() { std::erase(loop_.turn_hooks_, &fn_); }
  TurnHook(const TurnHook&) = delete;
  TurnHook& operator=(const TurnHook&) = delete;

 private:
  Loop& loop_;
  UniqueFunction<void()> fn_;
};

}  // namespace mesh::net
