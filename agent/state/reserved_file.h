// A file with preallocated space, which can be written on a full disk. It has two slots. A new generation of
// the contents goes into the other slot, so an interrupted write leaves the previous one intact.
//
// Blocking; one thread at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>

#include "agent/state/record_file.h"
#include "base/os/fd.h"
#include "base/result.h"

namespace mesh::agent {

inline constexpr std::size_t kReservedSlotBytes = std::size_t{512} << 10;

class ReservedFile {
 public:
  enum class Kind : std::uint8_t {
    Durable,   // every write is synced
    Volatile,  // in a directory that others may write to; deleted if a write fails
  };
  ReservedFile(std::string directory, std::string_view name, Kind kind);

  // Offers each slot to `take`, which returns whether it is the newest valid one so far. A slot's contents
  // are followed by leftover bytes. Call it before the first write.
  void load(const std::function<bool(RecordSource)>& take);
  // Creates the file and allocates its space, if necessary.
  [[nodiscard]] Status reserve();
  // Writes the part of `contents` that the file lacks. Within a generation, contents may only grow.
  [[nodiscard]] Status write(std::uint64_t generation, ByteView contents);

  [[nodiscard]] const std::string& path() const { return path_; }

 private:
  [[nodiscard]] Status create();
  [[nodiscard]] Status write_slot(std::uint64_t generation, ByteView contents);

  std::string directory_;
  std::string path_;
  Kind kind_;
  UniqueFd file_;  // stays open, because descriptors may run out
  bool reserved_ = false;
  std::size_t slot_ = 1;  // of the newest contents
  std::uint64_t generation_ = 0;
  std::size_t written_ = 0;
};

}  // namespace mesh::agent
