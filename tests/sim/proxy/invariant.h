// The names of the invariants. README.md states them.
#pragma once

#include <fmt/core.h>

#include <cstdint>
#include <string>
#include <string_view>

#include "tests/sim/proxy/history.h"

namespace mesh::proxy_sim {

enum class Invariant : std::uint8_t {
  Completion,
  Integrity,
  Backpressure,
  Repetition,
  Retry,
  Budget,
  Deadline,
  Progress,
  Cause,
  Refusal,
  Stickiness,
  Policy,
  Limit,
  Leak,
  Accounting,
};

// For --ignore. False if no invariant has this name.
[[nodiscard]] bool ignore_invariant(std::string_view name);

// Ends the process, unless the invariant is ignored.
void report_broken(Invariant invariant, const std::string& what);

template <class... Args>
void broken(Invariant invariant, const Call& call, fmt::format_string<Args...> format, Args&&... args) {
  report_broken(invariant,
                fmt::format("request {}: {}", call.id, fmt::format(format, std::forward<Args>(args)...)));
}

}  // namespace mesh::proxy_sim
