// Asks work on another thread to stop. Copies share the flag. Any thread.
//
// GCC 12 reports std::stop_source as uninitialized at -Og.
#pragma once

#include <atomic>
#include <memory>

namespace mesh::agent {

class StopFlag {
 public:
  void request_stop() { *stopped_ = true; }
  [[nodiscard]] bool stop_requested() const { return *stopped_; }

 private:
  std::shared_ptr<std::atomic<bool>> stopped_ = std::make_shared<std::atomic<bool>>(false);
};

}  // namespace mesh::agent
