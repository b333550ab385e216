// Stores a PolicyLog in preallocated space, so that it can be written on a full disk. The file has two slots.
// A new generation goes into the other slot, so an interrupted write leaves the previous one intact.
//
// Blocking; one thread at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "agent/state/policy_log.h"
#include "base/os/fd.h"
#include "base/result.h"

namespace mesh::agent {

class PolicyFile {
 public:
  enum class Kind : std::uint8_t {
    Durable,   // every write is synced
    Volatile,  // in a directory that others may write to; deleted if a write fails
  };
  PolicyFile(std::string directory, Kind kind);

  // The newest log in the file, if any. Call it before the first write.
  [[nodiscard]] std::optional<PolicyEntry> load();
  // Writes the part of `log` that the file lacks, creating the file if necessary.
  [[nodiscard]] Status write(std::uint64_t generation, ByteView log);

  [[nodiscard]] const std::string& path() const { return path_; }

 private:
  [[nodiscard]] Status create();
  [[nodiscard]] Status write_slot(std::uint64_t generation, ByteView log);

  std::string directory_;
  std::string path_;
  Kind kind_;
  UniqueFd file_;  // stays open, because descriptors may run out
  bool reserved_ = false;
  std::size_t slot_ = 1;  // of the newest log
  std::uint64_t generation_ = 0;
  std::size_t written_ = 0;
};

}  // namespace mesh::agent
