// A handle for callbacks that cannot be withdrawn, such as posted ones. Destroying it cancels them.
#pragma once

#include <memory>
#include <utility>

namespace mesh::net {

class CallbackScope {
 public:
  CallbackScope() = default;
  CallbackScope(const CallbackScope&) = delete;
  CallbackScope& operator=(const CallbackScope&) = delete;

  // Any thread may copy or destroy the result. Only the thread that owns the scope may call it.
  template <class Callback>
  [[nodiscard]] auto bind(Callback callback) const {
    return [scope = std::weak_ptr<char>(token_), run = std::move(callback)](auto&&... arguments) {
      if (!scope.expired()) run(std::forward<decltype(arguments)>(arguments)...);
    };
  }
  // A predicate that turns false with the scope's destruction, for skipping work whose result would be
  // dropped.
  [[nodiscard]] auto watch() const {
    return [scope = std::weak_ptr<char>(token_)] { return !scope.expired(); };
  }

 private:
  std::shared_ptr<char> token_ = std::make_shared<char>();
};

}  // namespace mesh::net
