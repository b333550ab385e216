// Boxed<T>: a message member that is stored out of line and takes one pointer while it has its default value.
// It copies, compares and serializes exactly like a plain T. Use it for large, rarely set members of rows.
#pragma once

#include <memory>
#include <utility>

namespace mesh {

template <class T>
class Boxed {
 public:
  Boxed() = default;
  Boxed(T value) : value_(value == default_value() ? nullptr : std::make_unique<T>(std::move(value))) {}
  Boxed(const Boxed& other) : value_(other.value_ ? std::make_unique<T>(*other.value_) : nullptr) {}
  Boxed(Boxed&&) noexcept = default;
  Boxed& operator=(Boxed other) noexcept {
    value_ = std::move(other.value_);
    return *this;
  }
  ~Boxed() = default;

  // References are valid until the next assignment or edit().
  const T& operator*() const { return value_ ? *value_ : default_value(); }
  const T* operator->() const { return &**this; }
  operator const T&() const { return **this; }

  // Allocates the value if necessary.
  [[nodiscard]] T& edit() {
    if (!value_) value_ = std::make_unique<T>();
    return *value_;
  }
  [[nodiscard]] bool allocated() const { return value_ != nullptr; }

  friend bool operator==(const Boxed& a, const Boxed& b) { return a.value_ == b.value_ || *a == *b; }
  friend bool operator==(const Boxed& a, const T& b) { return *a == b; }

 private:
  // Never destroyed, because other threads may read rows while the process exits.
  static const T& default_value() {
    static const T* const value = new T();
    return *value;
  }

  std::unique_ptr<T> value_;
};

// The alternative to Boxed in a field list that several messages share.
template <class T>
using Inline = T;

}  // namespace mesh
