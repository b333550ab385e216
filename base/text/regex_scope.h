// Controls when regular expressions are compiled. One kilobyte of text can take most of a second, so code on
// a loop collects expressions in a RegexScope and has another thread compile them.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <string_view>

#include "base/result.h"

namespace re2 {
class RE2;
}

namespace mesh {

// In the units of regex_cost().
inline constexpr std::size_t kInlineRegexCost = 5'000;        // what a loop compiles itself
inline constexpr std::size_t kRequestRegexCostMax = 50'000;   // a request's filter, a template or a selector
inline constexpr std::size_t kEntryRegexCostMax = 1'500'000;  // a configuration entry or an intention
inline constexpr std::size_t kClusterRegexCostMax = 32'000'000;

// Estimates the compile time from the text alone. A unit is about a microsecond on a slow core.
[[nodiscard]] std::size_t regex_cost(std::string_view expression);

// Shared by all live results of Regex::compile() with the same text. Any thread.
class RegexProgram {
 public:
  explicit RegexProgram(std::string_view text) : text_(text), cost_(regex_cost(text)) {}
  explicit RegexProgram(std::shared_ptr<const re2::RE2> compiled)
      : compiled_(std::move(compiled)), ready_(true) {}

  // Only the first call does any work.
  const re2::RE2& compile() const;
  [[nodiscard]] bool is_compiled() const { return ready_.load(std::memory_order_acquire); }
  [[nodiscard]] const std::string& text() const { return text_; }
  [[nodiscard]] std::size_t cost() const { return cost_; }

 private:
  std::string text_;
  std::size_t cost_ = 0;
  mutable std::once_flag once_;
  mutable std::shared_ptr<const re2::RE2> compiled_;
  mutable std::atomic<bool> ready_ = false;
};

using RegexPrograms = std::set<std::shared_ptr<const RegexProgram>>;

[[nodiscard]] std::size_t total_cost(const RegexPrograms& programs);
[[nodiscard]] bool are_compiled(const RegexPrograms& programs);
// Invalid above `limit`, unless `wanted` replaces something as costly and its new expressions are within it.
[[nodiscard]] Status check_regex_budget(const RegexPrograms& wanted, const RegexPrograms& stored,
                                        std::size_t limit);

// Records this thread's calls of Regex::compile() and limits their work. An expression that exceeds the
// remaining allowance of any enclosing scope is accepted unchecked, and compiled at the latest on first use.
class RegexScope {
 public:
  using Deferred = std::map<std::string, RegexPrograms>;

  explicit RegexScope(std::size_t allowance);
  // Sets no limit. Attributes expressions to the service whose requests need them.
  explicit RegexScope(std::string owner) : RegexScope(SIZE_MAX) { owner_ = std::move(owner); }
  ~RegexScope();
  RegexScope(const RegexScope&) = delete;
  RegexScope& operator=(const RegexScope&) = delete;

  // Records the program in all scopes, and compiles it if they allow that.
  static void use(const std::shared_ptr<const RegexProgram>& program);

  [[nodiscard]] const RegexPrograms& programs() const { return programs_; }
  [[nodiscard]] const Deferred& deferred() const { return deferred_; }  // by owner

 private:
  RegexScope* outer_;
  std::size_t allowance_;
  std::string owner_;
  RegexPrograms programs_;
  Deferred deferred_;
};

// The expressions that `validate` checks in `value`, which may be null. Compiles nothing.
template <class T, class Validate>
[[nodiscard]] RegexPrograms regexes_of(const T* value, Validate validate) {
  RegexScope scope(0);
  if (value != nullptr) (void)validate(*value);
  return scope.programs();
}

}  // namespace mesh
