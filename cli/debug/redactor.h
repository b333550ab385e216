// Removes secrets from the contents of a support bundle. No I/O.
//
// Pass all structured data to filter() first. It learns the secrets and the public IDs, which scrub() then
// uses on everything, including the results of filter().
#pragma once

#include <functional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/text/json.h"
#include "base/text/regex.h"

namespace mesh::cli {

inline constexpr std::string_view kRedacted = "[redacted]";

class Redactor {
 public:
  Redactor();

  // Keeps the structure, but only the values of fields that are known to be public.
  [[nodiscard]] JsonValue filter(const JsonValue& value) { return filter_field({}, value, false); }

  // Removes the secrets that filter() has seen and anything that looks like a credential.
  [[nodiscard]] std::string scrub(std::string text) const;
  // Also removes quoted values, which validation errors copy from their input.
  [[nodiscard]] JsonValue scrub(const JsonValue& value) const;

 private:
  [[nodiscard]] JsonValue filter_field(const std::string& field, const JsonValue& value, bool sensitive);
  void remember_secret(std::string_view secret);
  [[nodiscard]] std::string replace_matches(std::string_view text, const Regex& pattern) const;

  std::vector<Regex> patterns_;
  Regex plain_value_;
  Regex plain_key_;
  Regex quoted_value_;
  std::set<std::string, std::greater<>> secrets_;  // a secret sorts before its own prefixes
  std::set<std::string, std::less<>> public_;
};

}  // namespace mesh::cli
