// The source of an intention: "web", "peer/west/web" or "sameness-group/prod/web". Pure; any thread.
//
// The site is stored in the source text, not in a separate field. Release 0.1 would skip such a field and
// apply the rule to the local service. It compares the text with local names, which contain no slash.
#pragma once

#include <string>
#include <string_view>

#include "base/result.h"

namespace mesh::model {

inline constexpr std::string_view kSamenessGroupPrefix = "sameness-group/";

// Borrows its text.
struct RuleSource {
  std::string_view name{};  // a service, "node/NAME" or a wildcard
  std::string_view peer{};
  std::string_view sameness_group{};

  // Malformed text parses as an unqualified name, which check_can_match() rejects.
  [[nodiscard]] static RuleSource parse(std::string_view source);
  // Invalid if the fields contradict each other. `name` may already be qualified with the same site.
  [[nodiscard]] Result<std::string> text() const;
  [[nodiscard]] bool is_qualified() const { return !peer.empty() || !sameness_group.empty(); }
};

}  // namespace mesh::model
