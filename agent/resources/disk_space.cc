#include "agent/resources/disk_space.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/statvfs.h>

#include <algorithm>

#include "agent/resources/kernel_files.h"
#include "base/monitor.h"
#include "base/os/file.h"
#include "net/loop/worker_pool.h"

namespace mesh::agent::resources {
namespace {

constexpr ByteCount kMountinfoBytesMax{4 << 20};

// As df(1) computes it: what is reserved for root is neither used nor available.
double used_share(std::uint64_t total, std::uint64_t unused, std::uint64_t available) {
  const auto used = static_cast<double>(total - std::min(total, unused));
  return used == 0 ? 0 : used / (used + static_cast<double>(available));
}

}  // namespace

struct DiskSpace::Reader {
  void read() {
    // The kernel signals each change of the mounts on an open mountinfo file.
    pollfd changed{changes.get(), POLLPRI, 0};
    if (::poll(&changed, 1, 0) != 0 || !changes || !listed) list_mounts();
    std::vector<Level> levels;
    for (const std::string& point : points) {
      struct statvfs disk{};
      if (::statvfs(point.c_str(), &disk) != 0 || disk.f_blocks == 0) continue;
      levels.push_back({model::Resource::DiskSpace,
                        std::max(used_share(disk.f_blocks, disk.f_bfree, disk.f_bavail),
                                 used_share(disk.f_files, disk.f_ffree, disk.f_favail)),
                        point});
    }
    result.change([&levels](auto& finished) { finished = std::move(levels); });
  }

  void list_mounts() {
    const auto text = read_file(mountinfo_path, kMountinfoBytesMax);
    points = local_mount_points(text.ok() ? std::string_view(*text) : "");
    listed = text.ok() || text.error().code == Code::Overloaded;  // a retry would not shorten it
  }

  std::string mountinfo_path;
  UniqueFd changes;
  bool listed = false;
  std::vector<std::string> points;
  Monitor<std::optional<std::vector<Level>>> result{std::in_place};  // absent while read() runs
};

DiskSpace::DiskSpace(std::string mountinfo_path) : reader_(std::make_shared<Reader>()) {
  reader_->changes = UniqueFd(::open(mountinfo_path.c_str(), O_RDONLY | O_CLOEXEC));
  reader_->mountinfo_path = std::move(mountinfo_path);
}

std::vector<Level> DiskSpace::levels() {
  auto levels = reader_->result.change([](auto& finished) { return std::exchange(finished, std::nullopt); });
  if (!levels) return {};
  net::WorkerPool::blocking().start([reader = reader_] { reader->read(); });
  return std::move(*levels);
}

}  // namespace mesh::agent::resources
