// Gives a crash handler the reason for an abort by CHECK (check.h).
#pragma once

namespace mesh {

// The message of the CHECK that failed on this thread, or an empty string. Safe in a signal handler.
[[nodiscard]] const char* failed_check_message();

}  // namespace mesh
