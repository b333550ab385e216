// OpenFile: sequential access to a file that is too large to hold in memory, or that grows by appending.
// Blocking, and for one thread at a time. Errors are those of file.h, whose source file implements it.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <string>
#include <utility>

#include "base/bytes.h"
#include "base/os/fd.h"
#include "base/result.h"

namespace mesh {

// Changes when a file is written or replaced.
struct FileVersion {
  std::uint64_t inode = 0;
  std::uint64_t size = 0;
  std::int64_t modified_seconds = 0;
  std::int64_t modified_nanoseconds = 0;

  friend bool operator==(const FileVersion&, const FileVersion&) = default;
};

class OpenFile {
 public:
  // `flags` and `mode` are those of open(2). Never waits for the other end of a pipe.
  [[nodiscard]] static Result<OpenFile> open(const std::string& path, int flags, mode_t mode = 0);

  // Returns fewer bytes only at the end of the file. The view is valid until the next read.
  [[nodiscard]] Result<ByteView> read(std::size_t size);
  [[nodiscard]] Status write(ByteView content);
  [[nodiscard]] Status sync();
  // Atomic and durable.
  [[nodiscard]] Status rename(const std::string& path);
  // Locks the file or directory until this object is destroyed. Conflict: it is already locked.
  [[nodiscard]] Status try_lock();
  [[nodiscard]] Result<FileVersion> version() const;

 private:
  OpenFile(UniqueFd fd, std::string path) : fd_(std::move(fd)), path_(std::move(path)) {}

  UniqueFd fd_;
  std::string path_;
  Bytes buffer_;
};

}  // namespace mesh
