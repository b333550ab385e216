#include "base/schema/one_of.h"

namespace mesh {

OneOf::OneOf(const OneOf& other)
    : type_(other.visible_type()), value_(type_ == nullptr ? nullptr : type_->copy(other.value_)) {}

OneOf::OneOf(OneOf&& other) noexcept
    : type_(std::exchange(other.type_, nullptr)), value_(other.value_), conflict_(other.conflict_) {}

OneOf& OneOf::operator=(OneOf other) noexcept {
  std::swap(type_, other.type_);
  std::swap(value_, other.value_);
  conflict_ = other.conflict_;
  return *this;
}

OneOf::~OneOf() {
  if (type_ != nullptr) type_->destroy(value_);
}

bool OneOf::operator==(const OneOf& other) const {
  const Type* type = visible_type();
  return type == other.visible_type() && (type == nullptr || type->equal(value_, other.value_));
}

void* OneOf::find(TypeId id) const { return visible_type() != nullptr && type_->id == id ? value_ : nullptr; }

// A conflicting alternative gets storage too, so that the decoder reports errors in it.
void* OneOf::add(const Type& type) {
  if (type_ == &type) return value_;
  conflict_ = type_ != nullptr;
  if (conflict_) type_->destroy(value_);
  type_ = &type;
  value_ = type.copy(nullptr);
  return value_;
}

}  // namespace mesh
