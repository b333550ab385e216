// A process between meshctl and a program, which ends all that the program has started when its lease runs out: also if meshctl has been
// stopped or killed. It is their subreaper, not the leader of their process group: the program keeps the terminal, and setsid() is no way out.
// Main thread.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

#include "base/result.h"
#include "base/time.h"

namespace mesh::cli {

// The guard, which the caller reaps. It passes SIGTERM and SIGHUP on to the program, and ends with its shell_status() (127: it cannot be
// started). At `lease_end`, at the end of this process, and when the program fails, all below it gets SIGTERM, and SIGKILL 5 s later.
// Errors: Io.
[[nodiscard]] Result<pid_t> spawn_guarded(const std::vector<std::string>& words, MonoTime lease_end);

// Later or earlier; too late once it has run out. REQUIRES that the guard has not been reaped.
void set_lease_end(pid_t guard, MonoTime lease_end);

// To all descendants of this process, which has those of a guard that was killed.
void signal_all_below(int number);

}  // namespace mesh::cli
