#include "agent/state/reserved_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "base/os/file.h"

namespace mesh::agent {
namespace {

constexpr std::size_t kReservedSlots = 2;
constexpr int kReservedOpenFlags = O_RDWR | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK;

RecordSource reserved_slot_source(int file, std::size_t slot) {
  return [file, slot, offset = std::size_t{0},
          buffer = Bytes()](std::size_t size) mutable -> Result<ByteView> {
    buffer.resize(std::min(size, kReservedSlotBytes - offset));
    const ssize_t count =
        ::pread(file, buffer.data(), buffer.size(), static_cast<off_t>(slot * kReservedSlotBytes + offset));
    if (count < 0) return io_error("read", errno);
    offset += static_cast<std::size_t>(count);
    return ByteView(buffer.data(), static_cast<std::size_t>(count));
  };
}

}  // namespace

ReservedFile::ReservedFile(std::string directory, std::string_view name, Kind kind)
    : directory_(std::move(directory)), path_(fmt::format("{}/{}", directory_, name)), kind_(kind) {}

void ReservedFile::load(const std::function<bool(RecordSource)>& take) {
  UniqueFd file(::open(path_.c_str(), kReservedOpenFlags));
  struct stat status{};
  if (!file || ::fstat(file.get(), &status) != 0 || !S_ISREG(status.st_mode)) return;
  if (kind_ == Kind::Volatile && status.st_uid != ::geteuid()) return;
  file_ = std::move(file);
  for (std::size_t slot = 0; slot < kReservedSlots; ++slot)
    if (take(reserved_slot_source(file_.get(), slot))) slot_ = slot;
}

Status ReservedFile::reserve() {
  if (!file_) MESH_TRY_STATUS(create());
  // Without the reservation, a write may still succeed.
  if (!reserved_) reserved_ = ::posix_fallocate(file_.get(), 0, kReservedSlots * kReservedSlotBytes) == 0;
  return {};
}

Status ReservedFile::write(std::uint64_t generation, ByteView contents) {
  if (contents.size() > kReservedSlotBytes)
    return error(Code::Overloaded, "{} has no room for {} bytes", path_, contents.size());
  MESH_TRY_STATUS(reserve());
  Status written = write_slot(generation, contents);
  if (!written.ok() && kind_ == Kind::Volatile) {
    ::unlink(path_.c_str());
    file_.reset();
  }
  return written;
}

Status ReservedFile::create() {
  MESH_TRY_STATUS(make_dirs(directory_));
  ::unlink(path_.c_str());
  file_ = UniqueFd(::open(path_.c_str(), kReservedOpenFlags | O_CREAT | O_EXCL, 0600));
  if (!file_) return io_error("create " + path_, errno);
  reserved_ = false;
  generation_ = 0;
  return kind_ == Kind::Durable ? sync_dir(directory_) : Status();
}

Status ReservedFile::write_slot(std::uint64_t generation, ByteView contents) {
  const bool continues = generation == generation_;
  const std::size_t slot = continues ? slot_ : (slot_ + 1) % kReservedSlots;
  for (std::size_t offset = continues ? written_ : 0; offset < contents.size();) {
    const ByteView rest = contents.substr(offset);
    const ssize_t count = ::pwrite(file_.get(), rest.data(), rest.size(),
                                   static_cast<off_t>(slot * kReservedSlotBytes + offset));
    if (count <= 0) return io_error("write " + path_, errno);
    offset += static_cast<std::size_t>(count);
  }
  if (kind_ == Kind::Durable && ::fdatasync(file_.get()) != 0) return io_error("sync " + path_, errno);
  slot_ = slot;
  generation_ = generation;
  written_ = contents.size();
  return {};
}

}  // namespace mesh::agent
