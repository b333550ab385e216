// LocalPtr<T>: shared ownership within one thread, without the atomic operations of std::shared_ptr. The
// count is the object's member `references`, so a plain pointer can become another owner.
#pragma once

#include <cstddef>
#include <utility>

namespace mesh {

template <class T>
class LocalPtr {
 public:
  LocalPtr() = default;
  LocalPtr(std::nullptr_t) {}
  // The object must come from make_local().
  explicit LocalPtr(T* object) : object_(object) {
    if (object_ != nullptr) ++object_->references;
  }
  LocalPtr(const LocalPtr& other) : LocalPtr(other.object_) {}
  LocalPtr(LocalPtr&& other) noexcept : object_(std::exchange(other.object_, nullptr)) {}
  LocalPtr& operator=(LocalPtr other) noexcept {
    std::swap(object_, other.object_);
    return *this;
  }
  ~LocalPtr() {
    if (object_ != nullptr && --object_->references == 0) destroy(object_);
  }

  void reset() { *this = nullptr; }
  [[nodiscard]] T* get() const { return object_; }
  T* operator->() const { return object_; }
  T& operator*() const { return *object_; }
  explicit operator bool() const { return object_ != nullptr; }
  bool operator==(const LocalPtr&) const = default;

 private:
  [[gnu::noinline]] static void destroy(T* object) { delete object; }

  T* object_ = nullptr;
};

template <class T, class... Args>
LocalPtr<T> make_local(Args&&... args) {
  return LocalPtr<T>(new T(std::forward<Args>(args)...));
}

}  // namespace mesh
