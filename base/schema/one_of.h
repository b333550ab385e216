// A oneof for field tables: a message holds at most one of several message types, on the heap.
//
// Each alternative has the wire and JSON form of a std::optional field, so a repeated alternative is merged.
// Input with two different alternatives decodes, but the oneof then reads, compares and encodes as empty.
// In protobuf the last one would win, and a reader that knows only the first would see a different message.
#pragma once

#include <cstddef>
#include <string_view>
#include <utility>

#include "base/schema/message.h"

namespace mesh {

class OneOf {
 public:
  using TypeId = const MessageTable& (*)();  // &T::table

  OneOf() = default;
  template <Message T>
  explicit OneOf(T value) : type_(&Shape<T>::kType), value_(new T(std::move(value))) {}
  OneOf(const OneOf& other);
  OneOf(OneOf&& other) noexcept;  // leaves `other` empty
  OneOf& operator=(OneOf other) noexcept;
  ~OneOf();
  bool operator==(const OneOf& other) const;

  // Returns the value if it has this type, and null otherwise.
  [[nodiscard]] void* find(TypeId id) const;

  struct Type {
    TypeId id;
    void* (*copy)(const void* value);  // of null: a default value
    void (*destroy)(void* value);
    bool (*equal)(const void* a, const void* b);
  };
  // For the codecs: returns the value of this type, and creates it if necessary.
  void* add(const Type& type);

  // The shape of the alternative T in a field row (see message_detail::ShapeOf).
  template <class T>
  struct Shape {
    static const T& as(const void* value) { return *static_cast<const T*>(value); }
    static void* copy(const void* value) { return value == nullptr ? new T() : new T(as(value)); }
    static void destroy(void* value) { delete static_cast<T*>(value); }
    static bool equal(const void* a, const void* b) { return as(a) == as(b); }
    static const void* get(const void* self) { return static_cast<const OneOf*>(self)->find(&T::table); }
    static constexpr Type kType = {&T::table, copy, destroy, equal};
    static void* emplace(void* self, std::string_view /*key*/) {
      return static_cast<OneOf*>(self)->add(kType);
    }

    using Element = T;
    static constexpr FieldShape kShape = FieldShape::Optional;
    static constexpr ContainerOps kTable = {
        [](const void* self) -> std::size_t { return get(self) != nullptr ? 1 : 0; },
        [](const void* self, void* context, ContainerOps::Visitor visit) {
          if (const void* value = get(self)) visit(context, {}, value);
        },
        emplace, nullptr};  // only lists and maps are cleared
    static constexpr const ContainerOps* kOps = &kTable;
  };

 private:
  [[nodiscard]] const Type* visible_type() const { return conflict_ ? nullptr : type_; }

  const Type* type_ = nullptr;
  void* value_ = nullptr;  // owned, unless type_ is null
  bool conflict_ = false;
};

}  // namespace mesh

#define MESH_ONEOF_ACCESSORS(number, type, member, ...)                                \
  [[nodiscard]] type* member() { return static_cast<type*>(body.find(&type::table)); } \
  [[nodiscard]] const type* member() const { return static_cast<const type*>(body.find(&type::table)); }
#define MESH_ONEOF_ROW(number, type, member, ...) \
  ::mesh::message_detail::row<&MeshSelf::body, ::mesh::OneOf::Shape<type>>(number, #member, __VA_ARGS__),

// MESH_MESSAGE and MESH_MESSAGE_TABLE for a message with a oneof, which is named `body`. ALTERNATIVES is a
// field list of distinct message types, numbered after FIELDS. The accessor of each is null unless it is set.
#define MESH_ONEOF_MESSAGE(Type, FIELDS, ALTERNATIVES) \
  MESH_MESSAGE(Type, FIELDS)                           \
  OneOf body{};                                        \
  ALTERNATIVES(MESH_ONEOF_ACCESSORS)
#define MESH_ONEOF_MESSAGE_TABLE(Type, FIELDS, ALTERNATIVES)                \
  MESH_DEFINE_TABLE(Type, left.body == right.body FIELDS(MESH_FIELD_EQUAL), \
                    FIELDS(MESH_FIELD_ROW) ALTERNATIVES(MESH_ONEOF_ROW))
