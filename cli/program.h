// Runs another program of this host to its end: the daemon for what needs its code (init, join, leave), systemctl.
// Blocking; main thread only.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace mesh::cli {

class Invocation;

inline constexpr std::size_t kProgramOutputMax = 1024 * 1024;  // more is not kept

struct ProgramOutput {
  int exit_status = 0;  // 128 + N: ended by signal N
  std::string out;
  std::string err;      // without the end of its last line
};

// Standard input is this program's own. Errors: NotFound, Io.
[[nodiscard]] Result<ProgramOutput> run_program(const std::string& path, const std::vector<std::string>& words);

// The daemon beside this program: where it is installed, or in the tree where both were built. NotFound says where it
// was looked for.
[[nodiscard]] Result<std::string> find_daemon();

// The same for meshd-idle, the sidecar task of Nomad jobs.
[[nodiscard]] Result<std::string> find_idle_sidecar();

// Runs `meshd WORDS...` for the command `run` and relays its progress messages. On failure, returns the
// daemon's last message with its error code; meshctl then exits with 2 for invalid input and otherwise with 1.
[[nodiscard]] Result<std::string> run_daemon(Invocation& run, const std::vector<std::string>& words);

// The same for meshd-steer, the privileged helper, without relaying.
[[nodiscard]] Result<std::string> run_steer(Invocation& run, const std::vector<std::string>& words);

// The line that meshd or meshd-steer prints when it fails. It includes the error code only when the process
// was started by one of the two functions above.
[[nodiscard]] std::string failure_line(std::string_view program, const Error& failure);

}  // namespace mesh::cli
