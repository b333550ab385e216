// UniqueFunction<Sig>: a move-only callable, for completions that own what they need. Like std::function, but it
// accepts move-only captures and does not copy. Calling an empty one is a CHECK failure. One thread at a time.
//
// A completion is called exactly once and never from inside the call that was given it.
#pragma once

#include <cstddef>
#include <type_traits>
#include <utility>

#include "base/check.h"

namespace mesh {

template <class Signature>
class UniqueFunction;

template <class R, class... Args>
class UniqueFunction<R(Args...)> {
 public:
  UniqueFunction() = default;
  UniqueFunction(std::nullptr_t) {}  // NOLINT: implicit on purpose

  template <class F>
    requires(!std::is_same_v<std::decay_t<F>, UniqueFunction> && std::is_invocable_r_v<R, F&, Args...>)
  UniqueFunction(F&& f)  // NOLINT: implicit on purpose
      : target_(new std::decay_t<F>(std::forward<F>(f))), call_(&call_target<std::decay_t<F>>), destroy_(&destroy_target<std::decay_t<F>>) {}

  UniqueFunction(UniqueFunction&& other) noexcept
      : target_(std::exchange(other.target_, nullptr)), call_(other.call_), destroy_(other.destroy_) {}
  UniqueFunction& operator=(UniqueFunction&& other) noexcept {
    UniqueFunction before(std::move(other));
    std::swap(target_, before.target_);
    std::swap(call_, before.call_);
    std::swap(destroy_, before.destroy_);
    return *this;
  }
  ~UniqueFunction() {
    if (target_ != nullptr) destroy_(target_);
  }

  explicit operator bool() const { return target_ != nullptr; }

  R operator()(Args... args) {
    CHECK(target_ != nullptr, "empty function called");
    return call_(target_, std::forward<Args>(args)...);
  }

 private:
  // Two functions for each callable and no class: there are thousands, and classes are what compilers are slow at.
  template <class F>
  static R call_target(void* target, Args&&... args) {
    return (*static_cast<F*>(target))(std::forward<Args>(args)...);
  }
  template <class F>
  static void destroy_target(void* target) {
    delete static_cast<F*>(target);
  }

  void* target_ = nullptr;
  R (*call_)(void*, Args&&...) = nullptr;
  void (*destroy_)(void*) = nullptr;
};

}  // namespace mesh
