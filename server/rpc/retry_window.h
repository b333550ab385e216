// RetryWindow: whether what became of a command that was first tried a while ago is still remembered (request_table.h), judged by how
// much was applied since. Pure; one thread. Remembers a minute, longer than anybody goes on trying.
#pragma once

#include <cstdint>
#include <deque>

#include "base/result.h"
#include "base/time.h"

namespace mesh::server {

class RetryWindow {
 public:
  // After each change; applied: the index of the state.
  void note(MonoTime now, std::uint64_t applied);
  // tried_for: since the first try; 0: this is it. last_index: of the log to which the command would be added. Timeout: it may have
  // been made, and its result forgotten.
  [[nodiscard]] Status check(MonoTime now, Duration tried_for, std::uint64_t last_index) const;

 private:
  struct Mark {
    MonoTime at;
    std::uint64_t applied = 0;
  };
  std::deque<Mark> marks_;  // oldest first, kMarkEvery apart
};

}  // namespace mesh::server
