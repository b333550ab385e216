// Starts a program below a guard: a process between it and meshctl, which can end all that the program has started, and does so when meshctl
// dies. It is their subreaper, not the leader of a process group: the program keeps the terminal, and setsid() is no way out. Main thread.
#pragma once

#include <sys/types.h>

#include <csignal>
#include <string>
#include <vector>

#include "base/result.h"
#include "base/time.h"

namespace mesh::cli {

inline constexpr int kGuardEndAll = SIGUSR1;
inline constexpr Duration kGuardKillAfter = seconds(5);

// The guard, which the caller reaps. It ends with the program, and with its status as a shell tells it (127: it cannot be started).
//   SIGHUP         goes to the program
//   SIGTERM        goes to all processes below; the guard ends only when they have
//   kGuardEndAll   the same, and SIGKILL after kGuardKillAfter
// Errors: Io.
[[nodiscard]] Result<pid_t> spawn_guarded(const std::vector<std::string>& words);

}  // namespace mesh::cli
