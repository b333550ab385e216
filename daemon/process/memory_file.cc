#include "daemon/process/memory_file.h"

#include <sys/mman.h>
#include <unistd.h>

#include <cerrno>

namespace mesh::daemon {

Result<UniqueFd> write_memory_file(ByteView bytes) {
  UniqueFd file(memfd_create("meshd-handover", MFD_CLOEXEC));
  if (!file) return io_error("memfd_create", errno);
  while (!bytes.empty()) {
    const ssize_t written = ::write(file.get(), bytes.data(), bytes.size());
    if (written < 0) return io_error("write to memory", errno);
    bytes.remove_prefix(static_cast<std::size_t>(written));
  }
  return file;
}

Result<Bytes> read_memory_file(int file) {
  const off_t size = ::lseek(file, 0, SEEK_END);
  if (size < 0 || static_cast<std::size_t>(size) > kMemoryFileBytesMax)
    return error(Code::Corrupt, "the handover file is missing or too large");
  Bytes bytes(static_cast<std::size_t>(size), '\0');
  std::size_t done = 0;
  while (done < bytes.size()) {
    const ssize_t count = ::pread(file, bytes.data() + done, bytes.size() - done, static_cast<off_t>(done));
    if (count <= 0) return io_error("read the handover file", errno);
    done += static_cast<std::size_t>(count);
  }
  return bytes;
}

}  // namespace mesh::daemon
