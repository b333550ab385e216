// The captured addresses whose instance refuses connections, as the agent passes them to meshd-steer in
// RUN_DIR/refusing (docs/internals/formats/steer.md). The list is a lease: it expires unless it is renewed,
// so a stopped or downgraded agent leaves no address refused. Any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "agent/proxy/snapshot/registered_address.h"
#include "base/result.h"
#include "base/time.h"

namespace mesh::agent {

inline constexpr std::string_view kRefusingFile = "refusing";  // in RUN_DIR
inline constexpr Duration kRefusingLease = seconds(5);         // outlasts a hot restart

struct RefusingList {
  MonoTime written{};
  std::vector<proxy::PinnedDial> dials{};

  // A time in the future is from before a reboot.
  [[nodiscard]] bool is_current(MonoTime now) const {
    return written <= now && now - written < kRefusingLease;
  }
};

[[nodiscard]] std::string to_text(const RefusingList& list);
// Errors: Invalid, with the line's number but none of its content.
[[nodiscard]] Result<RefusingList> parse_refusing(std::string_view text);
// Empty if the file is missing, invalid or expired.
[[nodiscard]] std::vector<proxy::PinnedDial> read_refusing(const std::string& run_folder);

}  // namespace mesh::agent
