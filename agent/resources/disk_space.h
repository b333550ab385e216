// The space in use on local file systems. A separate thread reads it and is never waited for, so a file
// system that hangs only makes the space "not measured". Any one thread.
#pragma once

#include <memory>

#include "agent/resources/shift_detector.h"

namespace mesh::agent::resources {

class DiskSpace {
 public:
  explicit DiskSpace(std::string mountinfo_path);

  // Returns what the reading that the last call started has found, and starts the next. Returns nothing
  // while that reading is still running.
  [[nodiscard]] std::vector<Level> levels();

 private:
  struct Reader;
  std::shared_ptr<Reader> reader_;
};

}  // namespace mesh::agent::resources
