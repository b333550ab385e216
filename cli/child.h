// A program that runs in meshctl's place for a while: with its input, output and terminal. Main thread, on a loop.
#pragma once

#include <sys/types.h>

#include <memory>
#include <optional>

#include "base/os/fd.h"
#include "net/loop/readable.h"
#include "net/loop/timer.h"

namespace mesh::cli {

// Of what waitpid() tells: the exit status, or 128 and the signal that ended it.
[[nodiscard]] int shell_status(int wait_status);

class Child {
 public:
  // `pid`: of spawn() or of a Guard.
  Child(net::Loop& loop, pid_t pid);
  ~Child();  // REQUIRES that it has ended
  Child(const Child&) = delete;
  Child& operator=(const Child&) = delete;

  void signal(int number) const;  // nothing once it has ended
  // By shell_status(). None: it runs.
  [[nodiscard]] const std::optional<int>& exit_status() const { return exit_status_; }
  [[nodiscard]] bool killed() const { return killed_; }  // a signal has ended it

 private:
  void reap();

  pid_t pid_;
  UniqueFd descriptor_;  // readable when it has ended
  std::unique_ptr<net::Readable> ended_;
  net::Timer poll_;  // used if the descriptor cannot be watched
  std::optional<int> exit_status_;
  bool killed_ = false;
};

}  // namespace mesh::cli
