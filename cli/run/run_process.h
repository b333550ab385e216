// Runs the command of `meshctl run` in its cgroup, with meshctl's terminal and streams. Blocks; main thread.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "base/result.h"

namespace mesh::cli {

struct RunAccount {
  uid_t uid = 0;
  std::vector<gid_t> groups;  // the primary one first
  std::string name;
  std::string home;
};

// By name or ID. An ID that is not in the user database gets the group 65534. Errors: NotFound.
[[nodiscard]] Result<RunAccount> find_run_account(const std::string& user);

// From now on, signals that would end this process wait for run_in_cgroup(), so that it can clean up.
void defer_run_signals();
// Returns the command's shell_status(); 127 if it cannot be started. It is killed if this process dies.
// Errors: Cancelled, if a signal has arrived first; Io.
[[nodiscard]] Result<int> run_in_cgroup(const std::vector<std::string>& words, const std::string& folder,
                                        const std::optional<RunAccount>& account);

}  // namespace mesh::cli
