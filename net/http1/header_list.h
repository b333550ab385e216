// The headers of one message, in order. Names compare case-insensitively (RFC 9110 section 5.1).
//
// Fields are views into an arena that the list owns, usually one recycled block. A name or value stays valid
// until the list is cleared, assigned to or destroyed, even if its field is removed or the list is moved. A
// copy is independent and can go to another thread.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <utility>

namespace mesh::net {

// Compares a.size() characters.
[[nodiscard]] bool same_letters(std::string_view a, const char* b);
[[nodiscard]] inline bool equals_ignore_case(std::string_view a, std::string_view b) {
  return a.size() == b.size() && same_letters(a, b.data());  // NOLINT(*-stringview-data-usage): sizes match
}

class HttpHeaders {
 public:
  using Field = std::pair<std::string_view, std::string_view>;

  HttpHeaders() = default;
  HttpHeaders(const HttpHeaders& other);
  HttpHeaders(HttpHeaders&& other) noexcept : block_(std::exchange(other.block_, nullptr)) {}
  HttpHeaders& operator=(HttpHeaders other) noexcept {
    std::swap(block_, other.block_);
    return *this;
  }
  ~HttpHeaders() { clear(); }

  void add(std::string_view name, std::string_view value);
  void set(std::string_view name, std::string_view value);  // replaces every field of that name
  void remove(std::string_view name) {
    if (may_have(name)) remove_all(name);
  }
  template <class Predicate>
  void remove_if(Predicate predicate) {
    if (block_ == nullptr) return;
    Field* const first = block_->fields();
    block_->count = static_cast<std::size_t>(std::remove_if(first, first + block_->count, predicate) - first);
  }
  void erase(std::size_t index, std::size_t number = 1);
  // Changes the capitalization of a field's name in place. Requires a `name` of the same length.
  void respell(std::size_t index, std::string_view name);
  void clear() {
    if (block_ != nullptr) release();
  }

  // The first field of that name.
  [[nodiscard]] std::optional<std::string_view> get(std::string_view name) const {
    const Field* const field = may_have(name) ? find(name) : nullptr;
    return field == nullptr ? std::nullopt : std::optional(field->second);
  }
  [[nodiscard]] std::size_t count(std::string_view name) const {
    return may_have(name) ? count_all(name) : 0;
  }
  // True if a comma-separated list in any field of that name has the token (RFC 9110 section 5.6.1).
  [[nodiscard]] bool has_token(std::string_view name, std::string_view token) const;
  // A fast filter: false means that there is no such field.
  [[nodiscard]] bool may_have(std::string_view name) const {
    return block_ != nullptr && (block_->names & filter_bit(name)) != 0;
  }
  // At least the size of all names and values, without reading the fields.
  [[nodiscard]] std::size_t text_bytes_bound() const {
    std::size_t bytes = 0;
    for (const Block* block = block_; block != nullptr; block = block->previous)
      bytes += block->size - block->text_offset;
    return bytes;
  }
  // The span is valid until the next change.
  [[nodiscard]] std::span<const Field> fields() const {
    return block_ == nullptr ? std::span<const Field>()
                             : std::span<const Field>(block_->fields(), block_->count);
  }

 private:
  // The fields follow this header, and their text grows down from the end of the block.
  struct Block {
    Field* fields() { return reinterpret_cast<Field*>(this + 1); }
    char* bytes() { return reinterpret_cast<char*>(this); }

    Block* previous;  // full, but still holds text
    std::size_t size;
    std::size_t text_offset;
    std::size_t count;
    std::uint64_t names;  // the filter_bit() of every name that was added
  };

  static constexpr std::uint64_t filter_bit(std::string_view name) {
    const std::size_t last = name.empty() ? 0 : static_cast<std::size_t>(name.back() & 0x1f);
    return std::uint64_t{1} << ((name.size() * 21 + last * 2) % 64);  // few common names collide
  }
  [[nodiscard]] const Field* find(std::string_view name) const;
  [[nodiscard]] std::size_t count_all(std::string_view name) const;
  void remove_all(std::string_view name);
  void grow(std::size_t bytes);
  void release();

  Block* block_ = nullptr;
};

}  // namespace mesh::net
