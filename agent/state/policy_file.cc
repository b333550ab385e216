#include "agent/state/policy_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "base/os/file.h"

namespace mesh::agent {
namespace {

constexpr std::size_t kPolicySlots = 2;
constexpr int kPolicyOpenFlags = O_RDWR | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK;

RecordSource policy_slot_source(int file, std::size_t slot) {
  return [file, slot, offset = std::size_t{0},
          buffer = Bytes()](std::size_t size) mutable -> Result<ByteView> {
    buffer.resize(std::min(size, kPolicyLogBytesMax - offset));
    const ssize_t count =
        ::pread(file, buffer.data(), buffer.size(), static_cast<off_t>(slot * kPolicyLogBytesMax + offset));
    if (count < 0) return io_error("read", errno);
    offset += static_cast<std::size_t>(count);
    return ByteView(buffer.data(), static_cast<std::size_t>(count));
  };
}

}  // namespace

PolicyFile::PolicyFile(std::string directory, Kind kind)
    : directory_(std::move(directory)), path_(directory_ + "/policy"), kind_(kind) {}

std::optional<PolicyEntry> PolicyFile::load() {
  UniqueFd file(::open(path_.c_str(), kPolicyOpenFlags));
  struct stat status{};
  if (!file || ::fstat(file.get(), &status) != 0 || !S_ISREG(status.st_mode)) return std::nullopt;
  if (kind_ == Kind::Volatile && status.st_uid != ::geteuid()) return std::nullopt;
  file_ = std::move(file);
  std::optional<PolicyEntry> newest;
  for (std::size_t slot = 0; slot < kPolicySlots; ++slot) {
    auto logged = parse_policy_log(policy_slot_source(file_.get(), slot));
    if (!logged || (newest && logged->generation < newest->generation)) continue;
    newest = std::move(logged);
    slot_ = slot;
  }
  return newest;
}

Status PolicyFile::write(std::uint64_t generation, ByteView log) {
  if (!file_) MESH_TRY_STATUS(create());
  // Without the reservation, the write may still succeed.
  if (!reserved_) reserved_ = ::posix_fallocate(file_.get(), 0, kPolicySlots * kPolicyLogBytesMax) == 0;
  Status written = write_slot(generation, log);
  if (!written.ok() && kind_ == Kind::Volatile) {
    ::unlink(path_.c_str());
    file_.reset();
  }
  return written;
}

Status PolicyFile::create() {
  MESH_TRY_STATUS(make_dirs(directory_));
  ::unlink(path_.c_str());
  file_ = UniqueFd(::open(path_.c_str(), kPolicyOpenFlags | O_CREAT | O_EXCL, 0600));
  if (!file_) return io_error("create " + path_, errno);
  reserved_ = false;
  generation_ = 0;
  return kind_ == Kind::Durable ? sync_dir(directory_) : Status();
}

Status PolicyFile::write_slot(std::uint64_t generation, ByteView log) {
  const bool continues = generation == generation_;
  const std::size_t slot = continues ? slot_ : (slot_ + 1) % kPolicySlots;
  for (std::size_t offset = continues ? written_ : 0; offset < log.size();) {
    const ByteView rest = log.substr(offset);
    const ssize_t count = ::pwrite(file_.get(), rest.data(), rest.size(),
                                   static_cast<off_t>(slot * kPolicyLogBytesMax + offset));
    if (count <= 0) return io_error("write " + path_, errno);
    offset += static_cast<std::size_t>(count);
  }
  if (kind_ == Kind::Durable && ::fdatasync(file_.get()) != 0) return io_error("sync " + path_, errno);
  slot_ = slot;
  generation_ = generation;
  written_ = log.size();
  return {};
}

}  // namespace mesh::agent
