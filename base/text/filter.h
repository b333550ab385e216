// Filter: Consul's filter expressions (?filter=), which hold for a JSON value or do not, such as
//
//   Service.Meta.version == "2" and ("v1" in Service.Tags or not Node.Node matches `^db-`)
//
// A selector is a path of names, exactly as in the JSON; what is no plain name is a key in brackets: Service.Meta["a.b"].
// A value is a bare word or number, "text" (with \" and \\) or `text`. A test is one of
//
//   SELECTOR == VALUE                             the same text; a number or boolean counts as JSON writes it
//   VALUE in SELECTOR, SELECTOR contains VALUE    a part of a text, an element of a list, a key of an object
//   SELECTOR matches VALUE                        a regular expression (RE2), found anywhere in a text
//   SELECTOR is empty                             a text, a list or an object
//
// or its opposite: !=, not in, not contains, not matches, is not empty. `not` binds closer than `and`, and `and` than `or`.
//
// What a selector does not find is empty, and no other test holds for it: == is false, != is true. Where its path meets a list,
// one element for which the test holds is enough, for an opposite, too: Checks.Status != passing is "some check does not pass".
// With a Schema that is so of keys only. One thread; it is compiled for one list.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "base/text/json.h"
#include "base/result.h"

namespace mesh {

inline constexpr std::size_t kFilterBytesMax = 4096;
inline constexpr int kFilterDepthMax = 32;  // parentheses and `not` within each other
inline constexpr int kFilterRegexesMax = 16;
inline constexpr std::size_t kFilterStepsMax = 10'000'000;  // bytes of text x size of the expression: 0.2 s at worst

class Filter {
 public:
  // What a selector names. A Field that the JSON leaves out has its empty value: it equals "", false and 0. Its error is that of compile().
  enum class Named : std::uint8_t { Field, Key };
  using Schema = std::function<Result<Named>(std::span<const std::string> selector)>;

  // Error Invalid: where, what was expected and what is there; or the limit that was passed.
  [[nodiscard]] static Result<Filter> compile(std::string_view expression, Schema schema = nullptr);
  [[nodiscard]] bool matches(const JsonValue& value) const { return holds_(value); }
  // Its large regular expressions have taken kFilterStepsMax, those of its copies included, and find nothing any more.
  [[nodiscard]] bool is_spent() const { return *steps_ > kFilterStepsMax; }

 private:
  Filter(std::function<bool(const JsonValue&)> holds, std::shared_ptr<std::size_t> steps) : holds_(std::move(holds)), steps_(std::move(steps)) {}
  std::function<bool(const JsonValue&)> holds_;
  std::shared_ptr<std::size_t> steps_;
};

}  // namespace mesh
