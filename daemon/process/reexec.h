// Restarts the daemon in place. The process ID stays the same, so this works under any supervisor and as
// PID 1. Main thread.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "base/os/fd.h"
#include "base/result.h"

namespace mesh::daemon {

// The arguments of this process; never empty.
[[nodiscard]] Result<std::vector<std::string>> own_command_line();
// An array for exec(3) that points into `words`.
[[nodiscard]] std::vector<char*> null_terminated(std::vector<std::string>& words);

class Reexec {
 public:
  // Construct it before Notifier, which removes systemd's variables from the environment.
  Reexec();

  // The new program receives `parcel` (parcel.h), if valid, as it would from systemd's descriptor store.
  void request(UniqueFd parcel);

  // Call after all other threads have stopped. Returns only if nothing was requested or exec fails.
  [[nodiscard]] Status run_if_requested();

 private:
  std::vector<std::pair<std::string, std::string>> variables_;
  UniqueFd parcel_;
  bool requested_ = false;
};

}  // namespace mesh::daemon
