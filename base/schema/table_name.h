// A name from a table, for a field that is text on the wire and in JSON. Plain values; any thread.
//
//   finding.check = "clock";            // a literal that the table lacks does not compile
//   if (finding.check == "clock") ...   // nor does it here
//   if (finding.check->per_subject) ... // a column of its row
//   CheckName(text)                     // any text, such as a name from a newer host
//
// `Row` has a member `name`, and `Row::table()` returns all rows. Only code that uses a literal or a column
// needs the definition of `Row`, so a new row does not recompile the other users of a message.
#pragma once

#include <fmt/core.h>
#include <fmt/format.h>

#include <compare>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>

namespace mesh {

inline constexpr std::size_t kTableNameBytesMax = 47;  // longer text is truncated

// Never defined: reaching a call during constant evaluation is a compile error.
void name_is_not_in_its_table();

template <class Row>
class TableName {
 public:
  using StrongTextTag = Row;

  constexpr TableName() = default;
  consteval TableName(const char* literal) : TableName(std::string_view(literal)) {  // NOLINT: implicit
    if (!is_known()) name_is_not_in_its_table();
  }
  constexpr explicit TableName(std::string_view text) {
    for (const char byte : text.substr(0, kTableNameBytesMax)) bytes_[size_++] = byte;
  }

  [[nodiscard]] constexpr std::string_view view() const { return {bytes_, size_}; }
  [[nodiscard]] std::string text() const { return std::string(view()); }
  constexpr operator std::string_view() const { return view(); }  // NOLINT: implicit
  [[nodiscard]] constexpr bool empty() const { return size_ == 0; }

  [[nodiscard]] constexpr bool is_known() const {
    for (const Row& row : Row::table())
      if (row.name == view()) return true;
    return false;
  }
  // The columns of an unknown name have their default values.
  [[nodiscard]] const Row* operator->() const {
    static constexpr Row kUnknown{};
    for (const Row& row : Row::table())
      if (row.name == view()) return &row;
    return &kUnknown;
  }
  [[nodiscard]] constexpr bool in(std::initializer_list<TableName> names) const {
    for (const TableName& name : names)
      if (name == *this) return true;
    return false;
  }

  friend constexpr bool operator==(const TableName& a, const TableName& b) { return a.view() == b.view(); }
  friend constexpr std::strong_ordering operator<=>(const TableName& a, const TableName& b) {
    return a.view() <=> b.view();
  }

 private:
  char bytes_[kTableNameBytesMax]{};
  std::uint8_t size_ = 0;
};

}  // namespace mesh

template <class Row>
struct fmt::formatter<mesh::TableName<Row>> : fmt::formatter<std::string_view> {
  template <class Context>
  auto format(const mesh::TableName<Row>& name, Context& context) const {
    return fmt::formatter<std::string_view>::format(name.view(), context);
  }
};
