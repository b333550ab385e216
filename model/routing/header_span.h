// A borrowed list of HTTP headers: the proxy's views, or strings from a command or an API request. Any
// thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace mesh::model {

class HeaderSpan {
 public:
  using View = std::pair<std::string_view, std::string_view>;
  using Owned = std::pair<std::string, std::string>;

  struct Iterator {
    View operator*() const { return (*list)[index]; }
    void operator++() { ++index; }
    bool operator==(const Iterator&) const = default;

    const HeaderSpan* list;
    std::size_t index;
  };

  HeaderSpan() = default;
  HeaderSpan(std::span<const View> fields)
      : data_(fields.data()), size_(static_cast<std::uint32_t>(fields.size())), views_(true) {}
  HeaderSpan(const std::vector<Owned>& fields)
      : data_(fields.data()), size_(static_cast<std::uint32_t>(fields.size())) {}

  View operator[](std::size_t index) const {
    return views_ ? static_cast<const View*>(data_)[index] : View(static_cast<const Owned*>(data_)[index]);
  }
  [[nodiscard]] Iterator begin() const { return {this, 0}; }
  [[nodiscard]] Iterator end() const { return {this, size_}; }

 private:
  const void* data_ = nullptr;
  std::uint32_t size_ = 0;
  bool views_ = false;
};

}  // namespace mesh::model
