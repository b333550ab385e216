// A process between meshctl and a program, which ends all that the program has started when its lease runs out: also if meshctl has been
// stopped or killed. It is their subreaper, not the leader of their process group: the program keeps the terminal, and setsid() is no way out.
// Main thread.
#pragma once

#include <sys/types.h>

#include <set>
#include <string>
#include <vector>

#include "base/os/fd.h"
#include "base/result.h"
#include "base/time.h"

namespace mesh::cli {

inline constexpr Duration kKillAfter = seconds(5);  // between SIGTERM and SIGKILL

class Guard {
 public:
  // The guard passes SIGTERM and SIGHUP on to the program, and ends with its shell_status() (127: it cannot be started, or not in time). At
  // `lease_end`, at the end of this object or process, and when the program fails, all below it gets SIGTERM, and SIGKILL 5 s later.
  // Errors: Io.
  [[nodiscard]] static Result<Guard> start(const std::vector<std::string>& words, MonoTime lease_end);

  [[nodiscard]] pid_t pid() const { return pid_; }  // which the caller reaps
  // Later or earlier; too late once it has run out.
  void set_lease_end(MonoTime lease_end) const;
  // After the guard was killed, what was below it is below this process. Blocks until that has ended; chases what forks for 5 s at most.
  // Processes that were below this one before the guard are spared; orphans that they have left since cannot be told apart, and are not.
  void kill_orphans() const;

 private:
  Guard() = default;

  pid_t pid_ = -1;
  UniqueFd lease_read_, lease_write_;  // a pipe of MonoTime; with a reader here it never raises SIGPIPE
  std::set<pid_t> earlier_;            // children that this process has inherited by exec
};

}  // namespace mesh::cli
