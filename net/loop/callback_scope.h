// A handle for callbacks that cannot be withdrawn, such as posted ones. Destroying it cancels them.
// It belongs to one thread, and allocates nothing until it is used.
#pragma once

#include <memory>
#include <utility>

namespace mesh::net {

class CallbackScope {
 public:
  // A predicate that turns false when the scope is cancelled or destroyed.
  class Watch {
   public:
    explicit Watch(const std::shared_ptr<char>& token) : token_(token) {}
    bool operator()() const { return !token_.expired(); }

   private:
    std::weak_ptr<char> token_;
  };

  // For a method whose observer may destroy the object: a predicate that turns false with the scope's
  // destruction. It must be a local variable, and needs neither an allocation nor an atomic operation.
  class StackWatch {
   public:
#pragma GCC diagnostic push
#if __GNUC__ >= 12
#pragma GCC diagnostic ignored "-Wdangling-pointer"  // the pointer remains only in a destroyed scope
#endif
    explicit StackWatch(CallbackScope& scope) : scope_(&scope), outer_(scope.innermost_) {
      scope.innermost_ = this;
    }
#pragma GCC diagnostic pop
    ~StackWatch() {
      if (scope_ != nullptr) scope_->innermost_ = outer_;
    }
    StackWatch(const StackWatch&) = delete;
    StackWatch& operator=(const StackWatch&) = delete;
    bool operator()() const { return scope_ != nullptr; }

   private:
    friend class CallbackScope;
    mutable CallbackScope* scope_;
    const StackWatch* outer_;
  };

  template <class Callback>
  struct Bound {
    template <class... Arguments>
    void operator()(Arguments&&... arguments) {
      if (alive()) callback(std::forward<Arguments>(arguments)...);
    }
    template <class... Arguments>
    void operator()(Arguments&&... arguments) const {
      if (alive()) callback(std::forward<Arguments>(arguments)...);
    }

    Watch alive;
    Callback callback;
  };

  CallbackScope() = default;
  ~CallbackScope() {
    for (const StackWatch* frame = innermost_; frame != nullptr; frame = frame->outer_)
      frame->scope_ = nullptr;
  }
  CallbackScope(const CallbackScope&) = delete;
  CallbackScope& operator=(const CallbackScope&) = delete;

  // Any thread may copy or destroy the result. Only the thread that owns the scope may call it.
  template <class Callback>
  [[nodiscard]] Bound<Callback> bind(Callback callback) const {
    return {watch(), std::move(callback)};
  }
  // For skipping work whose result would be dropped.
  [[nodiscard]] Watch watch() const {
    if (token_ == nullptr) token_ = std::make_shared<char>();
    return Watch(token_);
  }
  // Cancels the results of earlier calls to bind() and watch(), and releases the scope's memory.
  void cancel() { token_.reset(); }

 private:
  mutable std::shared_ptr<char> token_;
  const StackWatch* innermost_ = nullptr;
};

}  // namespace mesh::net
