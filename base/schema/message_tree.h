// For message_json.cc and message_yaml.cc alone: fills a message from a tree of text values, whatever its syntax.
//
// A View is a cheap borrowed handle of a tree's node:
//   Mark                          where a node stands; mark(), name_mark(i)
//   is_null() is_list() is_map() describe()
//   size() item(i)                of a list
//   size() name(i) value(i)       of a map
//   boolean() integer() unsigned_integer() real() text()    std::optional
//   typed()                       the view for a boolean or numeric field, which may accept more spellings
//   kNumbersAreNanoseconds        whether a bare number may stand for a duration
#pragma once

#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/schema/message.h"
#include "base/text/integer.h"

namespace mesh {

template <class Mark>
struct TreeFault {
  Mark mark;
  std::string path;  // "checks[0].interval" in the spelling of the input; empty: the message itself
  std::string message;
  std::string hint;
  ErrorCause cause{};
};

inline constexpr std::size_t kTreeFaultsMax = 100;  // further ones are not collected

struct TreeOptions {
  bool strict = false;  // unknown names and names given twice are faults
  bool snake_case = false;  // spelling of names in hints
  // Consul's programs send every field that they know, most of them empty: such a one is as if it were not there, known or not. So are
  // the one namespace and the one partition that there are.
  bool allow_idle = false;
  bool (*may_ignore)(const MessageTable& table, std::string_view name, std::string_view text) = nullptr;
  std::string_view (*replacement)(const MessageTable& table, std::string_view name) = nullptr;  // see FromJsonOptions
  bool consul_blanks = false;  // a kConsulSecurity field may be unset as by Consul's clients: null, or "" if it is text
  bool from_file = false;      // kFilesOnly fields are known
};

// Parts that do not depend on the syntax. `row_named`: null if unknown or hidden; alternatives of a JSON name are
// separated by '|'.
[[nodiscard]] bool same_spelling(std::string_view a, std::string_view b);  // without regard to case and underscores
[[nodiscard]] std::string to_snake(std::string_view camel);               // TLSServerName -> tls_server_name
[[nodiscard]] const FieldRow* row_named(const MessageTable& table, std::string_view name);
[[nodiscard]] std::string unknown_name_hint(const MessageTable& table, std::string_view name, bool snake_case);
// Also suggests the fields that differ by a qualifier, as timeout and request_timeout do.
[[nodiscard]] std::string unknown_field_hint(const MessageTable& table, std::string_view name, bool snake_case);
// Whether an unknown name is a likely misspelling of a field that has one of `flags`.
[[nodiscard]] bool resembles_field(const MessageTable& table, std::string_view name, FieldFlags flags);
[[nodiscard]] const FieldRow* shorthand_row(const MessageTable& table);
// Sets what is written as text: Text, Blob, Enum, Interval, Instant. Gives what is expected instead ("a duration such
// as 10s"), or nothing when it is set.
[[nodiscard]] std::string set_from_text(const FieldRow& row, void* element, std::string_view text);
[[nodiscard]] std::string expected(const FieldRow& row);

template <class View>
class TreeReader {
 public:
  using Fault = TreeFault<typename View::Mark>;

  TreeReader(TreeOptions options, std::vector<Fault>& faults) : options_(options), faults_(faults) {}

  void message(const MessageTable& table, void* message, View view) {
    if (view.is_null()) return;
    if (table.bare()) return field(table.rows[0], table.rows[0].in(message), view);
    if (!view.is_map()) return shorthand(table, message, view);
    if (++depth_ > kMessageDepthMax) {
      fault(view.mark(), fmt::format("nested more than {} levels deep", kMessageDepthMax));
    } else {
      members(table, message, view);
    }
    --depth_;
  }

  // The unknown fields that may_ignore accepted.
  [[nodiscard]] const std::vector<Fault>& ignored() const { return ignored_; }

 private:
  // Lengthens the path for a scope.
  class Step {
   public:
    Step(std::string& path, std::string_view name) : path_(path), size_(path.size()) {
      if (!path_.empty()) path_ += '.';
      path_ += name;
    }
    Step(std::string& path, std::size_t index) : path_(path), size_(path.size()) { path_ += fmt::format("[{}]", index); }
    Step(const Step&) = delete;
    Step& operator=(const Step&) = delete;
    ~Step() { path_.resize(size_); }

   private:
    std::string& path_;
    std::size_t size_;
  };

  void members(const MessageTable& table, void* message, View view) {
    std::vector<const FieldRow*> seen;
    for (std::size_t i = 0; i < view.size(); ++i) {
      const std::string_view name = view.name(i);
      const FieldRow* row = row_named(table, name);
      if (row != nullptr && row->has(kFilesOnly) && !options_.from_file) row = nullptr;
      const Step step(path_, name);
      if (row != nullptr && is_blank_restriction(*row, view.value(i))) {
        fault(view.name_mark(i), "a security setting cannot be blank", "give it a value, or remove it");
        continue;
      }
      if (options_.allow_idle && is_idle(name, view.value(i), row) && (row != nullptr || !resembles_field(table, name, never_blank()))) continue;
      if (row == nullptr) {
        if (options_.may_ignore != nullptr && options_.may_ignore(table, name, view.value(i).text().value_or(""))) {
          if (ignored_.size() < kTreeFaultsMax) ignored_.push_back({view.name_mark(i), path_, {}, {}});
        } else if (options_.strict) {
          const std::string_view remedy = options_.replacement == nullptr ? std::string_view() : options_.replacement(table, name);
          if (remedy.empty()) fault(view.name_mark(i), "unknown name", unknown_field_hint(table, name, options_.snake_case), ErrorCause::UnknownField);
          else fault(view.name_mark(i), "not supported", std::string(remedy));
        }
        continue;
      }
      if (options_.strict && std::find(seen.begin(), seen.end(), row) != seen.end()) {
        fault(view.name_mark(i), "given twice, in two spellings");
      }
      seen.push_back(row);
      const std::size_t faults_before = faults_.size();
      if (!row->has(kOutput)) field(*row, row->in(message), view.value(i));
      if (row->has(kOpaque) && !options_.strict && faults_.size() != faults_before) ignore_invalid(*row, row->in(message), faults_before);
    }
  }

  // A list or map can have added several faults.
  void ignore_invalid(const FieldRow& row, void* member, std::size_t faults_before) {
    if (row.container != nullptr) row.container->clear(member);
    if (options_.may_ignore != nullptr && ignored_.size() < kTreeFaultsMax) ignored_.push_back(std::move(faults_.back()));
    while (faults_.size() > faults_before) faults_.pop_back();
  }

  // Consul prints some durations in nanoseconds. A smaller number more likely means seconds or milliseconds.
  [[nodiscard]] bool is_go_duration(std::int64_t number) const { return options_.allow_idle && (number == 0 || number >= 10'000'000); }

  [[nodiscard]] FieldFlags never_blank() const { return options_.consul_blanks ? kSecurity : FieldFlags{kSecurity | kConsulSecurity}; }

  static bool is_blank(View value) { return value.is_null() || value.text() == ""; }

  // [] and {} are deliberate, so they are left to validation, unless it could not tell them from an absent field.
  [[nodiscard]] bool is_blank_restriction(const FieldRow& row, View value) const {
    if (row.has(kNonEmpty) && value.is_list() && value.size() == 0) return true;
    if (!row.has(never_blank())) {
      const bool is_text = (row.kind == FieldKind::Text || row.kind == FieldKind::Enum) && row.shape != FieldShape::List;
      return row.has(kConsulSecurity) && !is_text && value.text() == "";
    }
    if (!value.is_map() || !row.has(kSecurity) || row.shape != FieldShape::One) return is_blank(value);
    for (std::size_t i = 0; i < value.size(); ++i)  // a block of blanks equals an absent block
      if (!is_blank(value.value(i))) return false;
    return value.size() != 0;
  }

  static bool is_idle(std::string_view name, View value, const FieldRow* row) {
    const auto text = value.text();
    if (text && text->empty()) return true;
    return row == nullptr && (is_empty(value) || (text == "default" && (same_spelling(name, "Namespace") || same_spelling(name, "Partition"))));
  }

  static bool is_empty(View value) {
    if (value.is_null() || value.boolean() == false || value.real() == 0.0) return true;
    if (value.is_list()) return value.size() == 0;
    if (!value.is_map()) return value.text() == "";
    for (std::size_t i = 0; i < value.size(); ++i)
      if (!is_empty(value.value(i))) return false;
    return true;
  }

  void shorthand(const MessageTable& table, void* message, View view) {
    const FieldRow* row = shorthand_row(table);
    if (row != nullptr && (view.text() || row->kind == FieldKind::Uint)) return value(*row, row->in(message), view);
    fault(view.mark(), view.describe() + " where named fields are expected");
  }

  // Clients in Go send "" for a choice that they do not make.
  void field(const FieldRow& row, void* member, View view) {
    if (view.is_null() || (row.kind == FieldKind::Enum && view.text() == "")) return;
    switch (row.shape) {
      case FieldShape::One: return value(row, member, view);
      case FieldShape::Optional: return value(row, row.container->add(member, {}), view);
      case FieldShape::List: return list(row, member, view);
      case FieldShape::Map: return map(row, member, view);
    }
  }

  void list(const FieldRow& row, void* member, View view) {
    if (!view.is_list()) {
      return fault(view.mark(), view.describe() + " where a list is expected", "put it in brackets: [...]");
    }
    row.container->clear(member);
    for (std::size_t i = 0; i < view.size(); ++i) {
      const Step step(path_, i);
      element(row, row.container->add(member, {}), view.item(i));
    }
  }

  void map(const FieldRow& row, void* member, View view) {
    if (!view.is_map()) return fault(view.mark(), view.describe() + " where a map of names to values is expected");
    row.container->clear(member);
    for (std::size_t i = 0; i < view.size(); ++i) {
      const Step step(path_, view.name(i));
      element(row, row.container->add(member, view.name(i)), view.value(i));
    }
  }

  // In a list or map nothing is not the same as absent.
  void element(const FieldRow& row, void* element, View view) {
    if (view.is_null()) return fault(view.mark(), "no value where " + expected(row) + " is expected");
    value(row, element, view);
  }

  void value(const FieldRow& row, void* element, View view) {
    switch (row.kind) {
      case FieldKind::Message: return message(row.element->message(), element, view);
      case FieldKind::Bool: return number(row, element, view, view.typed().boolean());
      case FieldKind::Int: return number(row, element, view, view.typed().integer());
      case FieldKind::Uint: {
        std::optional<std::uint64_t> parsed = view.typed().unsigned_integer();
        if (!parsed && row.has(kOpaque)) parsed = parse_integer<std::uint64_t>(view.text().value_or(""));
        return number(row, element, view, parsed);
      }
      case FieldKind::Double: return real(row, element, view);
      case FieldKind::Interval:
        if (view.integer() && (View::kNumbersAreNanoseconds || is_go_duration(*view.integer()))) return number(row, element, view, view.integer());
        break;
      default: break;
    }
    const auto text = view.text();
    const std::string wanted = text ? set_from_text(row, element, *text) : expected(row);
    if (!wanted.empty()) fault(view.mark(), view.describe() + " is not " + wanted, {}, row.kind == FieldKind::Interval ? ErrorCause::InvalidDuration : ErrorCause::None);
  }

  template <class Number>
  void number(const FieldRow& row, void* element, View view, std::optional<Number> value) {
    if (value && row.element->store(element, static_cast<std::uint64_t>(*value))) return;
    fault(view.mark(), view.describe() + " is not " + expected(row));
  }

  void real(const FieldRow& row, void* element, View view) {
    const std::optional<double> value = view.typed().real();
    if (!value) return fault(view.mark(), view.describe() + " is not " + expected(row));
    *static_cast<double*>(element) = *value;
  }

  void fault(typename View::Mark mark, std::string message, std::string hint = {}, ErrorCause cause = {}) {
    if (faults_.size() < kTreeFaultsMax) faults_.push_back({mark, path_, std::move(message), std::move(hint), cause});
  }

  TreeOptions options_;
  std::vector<Fault>& faults_;
  std::vector<Fault> ignored_;
  std::string path_;
  int depth_ = 0;
};

}  // namespace mesh
