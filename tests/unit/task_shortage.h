// While a TaskShortage lives, this process cannot start a thread.
#pragma once

#include <pthread.h>

#include <cstddef>

#include "tests/test.h"

namespace mesh {

// Root is exempt from RLIMIT_NPROC, but a stack that cannot be mapped fails with the same error.
class TaskShortage {
 public:
  TaskShortage() {
    REQUIRE_EQ(pthread_getattr_default_np(&before_), 0);
    pthread_attr_t huge;
    pthread_attr_init(&huge);
    pthread_attr_setstacksize(&huge, std::size_t{1} << 60);
    REQUIRE_EQ(pthread_setattr_default_np(&huge), 0);
    pthread_attr_destroy(&huge);
  }
  ~TaskShortage() {
    pthread_setattr_default_np(&before_);
    pthread_attr_destroy(&before_);
  }
  TaskShortage(const TaskShortage&) = delete;
  TaskShortage& operator=(const TaskShortage&) = delete;

 private:
  pthread_attr_t before_{};
};

}  // namespace mesh
