// An alternate signal stack for the calling thread, so that a crash handler can run after a stack overflow.
// It uses no memory until then. Create and destroy it on the same thread.
#pragma once

#include <sys/mman.h>

#include <csignal>
#include <cstddef>

namespace mesh {

class SignalStack {
 public:
  // Does nothing if the thread already has one, as under a sanitizer, or if the allocation fails.
  SignalStack() {
    stack_t stack{};
    if (sigaltstack(nullptr, &stack) != 0 || (stack.ss_flags & SS_DISABLE) == 0) return;
    memory_ = mmap(nullptr, kBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
    stack = {.ss_sp = memory_, .ss_flags = 0, .ss_size = kBytes};
    if (memory_ != MAP_FAILED) sigaltstack(&stack, nullptr);
  }
  ~SignalStack() {
    if (memory_ == MAP_FAILED) return;
    const stack_t none{.ss_sp = nullptr, .ss_flags = SS_DISABLE, .ss_size = 0};
    sigaltstack(&none, nullptr);
    munmap(memory_, kBytes);
  }
  SignalStack(const SignalStack&) = delete;
  SignalStack& operator=(const SignalStack&) = delete;

 private:
  static constexpr std::size_t kBytes = std::size_t{64} << 10;
  void* memory_ = MAP_FAILED;
};

}  // namespace mesh
