// The cgroup of one command (net/host/run_scopes.h). Under systemd it is a transient scope, and otherwise a
// plain folder. Blocks; main thread.
#pragma once

#include <sys/types.h>

#include <memory>
#include <string>

#include "base/os/fd.h"
#include "model/service/run_origin.h"

namespace mesh::cli {

class RunCgroup {
 public:
  // First removes the cgroups of killed meshctl processes. Errors: Overloaded, Timeout, Io.
  [[nodiscard]] static Result<std::unique_ptr<RunCgroup>> create(const std::string& root,
                                                                 const model::RunOrigin& origin);
  explicit RunCgroup(std::string root) : root_(std::move(root)) {}
  ~RunCgroup();  // kills what still runs in it
  RunCgroup(const RunCgroup&) = delete;
  RunCgroup& operator=(const RunCgroup&) = delete;

  [[nodiscard]] const std::string& path() const { return path_; }  // below the root
  [[nodiscard]] std::string folder() const { return root_ + "/" + path_; }
  [[nodiscard]] std::uint64_t id() const { return id_; }

 private:
  [[nodiscard]] Status start_scope(const std::string& unit, const std::string& service);
  [[nodiscard]] Status claim(const model::RunOrigin& origin);

  std::string root_;
  std::string path_;
  std::uint64_t id_ = 0;
  UniqueFd lock_;           // shows other runs that this process is alive
  pid_t placeholder_ = -1;  // keeps systemd's scope alive until the command has joined it
};

// Writes to a file such as cgroup.procs. Safe between fork and exec.
[[nodiscard]] bool write_cgroup_file(const char* path, std::string_view text);

}  // namespace mesh::cli
