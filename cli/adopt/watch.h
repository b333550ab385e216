// Looks at what a running systemd unit does on the network of this process; one with a network of its own is not seen. Root only: it
// reads other users' processes. Main thread; blocks.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/function.h"
#include "base/result.h"
#include "base/time.h"
#include "cli/adopt/sight.h"

namespace mesh::cli {

inline constexpr Duration kWatchDefault = seconds(5);
inline constexpr Duration kWatchMax = hours(24);
inline constexpr Duration kLookPause = milliseconds(1);  // at least; and nine times as long as a look takes

// The unit that is meant: with or without its ending, or a template. units: all that run. Errors: NotFound, with the near miss or what to
// try. Pure.
[[nodiscard]] Result<std::string> find_unit(std::string_view wanted, std::span<const std::string> units);

// The units that have a control group on this host. Needs no root; empty without control groups (version 2).
[[nodiscard]] std::vector<std::string> running_units();

struct WatchOptions {
  std::string unit;  // as the user wrote it
  Duration length = kWatchDefault;
  UniqueFunction<void(Duration)> pause;
  std::optional<pid_t> agent{};
  UniqueFunction<void()> on_start{};  // not called for an idle job; may be empty
};
// A timer's job need not run. Errors: NotFound, no such unit runs, or it neither listens nor dials; Denied, not root; Io, no control groups (version 2) here.
[[nodiscard]] Result<Sight> watch_unit(WatchOptions options);

// One of the unit's processes. Nothing: it has none.
[[nodiscard]] std::optional<SocketMaker> process_of_unit(const std::string& unit);

}  // namespace mesh::cli
