// Regex: a regular expression in RE2's syntax, matched against a text, byte by byte, in time that grows with the text alone.
// Immutable; any thread. RE2 stays behind this header.
#pragma once

#include <memory>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace mesh {

class RegexProgram;  // regex_scope.h

inline constexpr std::size_t kRegexBytesMax = 1024;  // of the expression

class Regex {
 public:
  // Error Invalid: what is wrong and where, too long, or too large once compiled. An expression that is in use is not
  // compiled again. A RegexScope can defer the work, and with it the error; an invalid expression then matches nothing.
  [[nodiscard]] static Result<Regex> compile(std::string_view expression);
  // Matches UTF-8 characters instead of bytes, and captures no groups. `memory_max` bounds the program and its
  // caches, in bytes; the caller bounds the expression. Error Invalid: the cause, without the expression.
  [[nodiscard]] static Result<Regex> compile_utf8(std::string_view expression, std::size_t memory_max);
  [[nodiscard]] bool is_compiled() const;  // if not, the methods below compile it
  [[nodiscard]] bool is_valid() const;
  [[nodiscard]] bool matches(std::string_view text) const;   // the whole text
  [[nodiscard]] bool found_in(std::string_view text) const;  // some part of it
  // Of the first part that matches: itself, then its first nine groups; borrowed from the text. Empty: there is none.
  [[nodiscard]] std::vector<std::string_view> groups_in(std::string_view text) const;
  // At worst each byte of a text takes so many steps.
  [[nodiscard]] std::size_t program_size() const;

 private:
  explicit Regex(std::shared_ptr<const RegexProgram> program) : program_(std::move(program)) {}
  std::shared_ptr<const RegexProgram> program_;
};

}  // namespace mesh
