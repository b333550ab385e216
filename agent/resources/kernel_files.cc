#include "agent/resources/kernel_files.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>

#include "base/text/integer.h"
#include "base/text/scan.h"

namespace mesh::agent::resources {
namespace {

constexpr std::string_view kDiskTypes = "ext4 xfs btrfs zfs ext3 ext2 f2fs bcachefs jfs";
// Types that have no free space of interest, but through which a path can safely lead.
constexpr std::string_view kPassableTypes = "overlay rootfs devtmpfs ramfs squashfs erofs vfat";

struct MountLine {
  std::string_view device;
  bool is_subtree = false;  // a bind mount or a subvolume
  std::string_view point;   // still escaped
  std::string_view type;
  bool writable = false;
};

// See proc_pid_mountinfo(5).
MountLine parse_mount_line(std::string_view line) {
  MountLine mount;
  take_until(line, ' ');
  take_until(line, ' ');
  mount.device = take_until(line, ' ');
  mount.is_subtree = take_until(line, ' ') != "/";
  mount.point = take_until(line, ' ');
  while (!line.empty() && take_until(line, ' ') != "-") continue;
  mount.type = take_until(line, ' ');
  take_until(line, ' ');
  // These are the file system's options. Those of the mount are all "ro" under ProtectSystem=strict.
  mount.writable = take_until(line, ',') == "rw";
  return mount;
}

std::string unescaped_mount_point(std::string_view point) {
  std::string path;
  while (!point.empty()) {
    const bool escaped = point.size() >= 4 && point[0] == '\\';
    const auto code = escaped ? parse_integer<unsigned char>(point.substr(1, 3), 8) : std::nullopt;
    path += code ? static_cast<char>(*code) : point[0];
    point.remove_prefix(code ? 4 : 1);
  }
  return path;
}

using MountsByPoint = std::map<std::string_view, MountLine>;

bool has_blocking_parent(const MountsByPoint& mounts, std::string_view point) {
  while (point.size() > 1) {
    point = point.substr(0, std::max<std::size_t>(point.rfind('/'), 1));
    const auto parent = mounts.find(point);
    if (parent == mounts.end()) continue;
    const std::string_view type = parent->second.type;
    if (type != "tmpfs" && !is_among(type, kDiskTypes) && !is_among(type, kPassableTypes)) return true;
  }
  return false;
}

}  // namespace

Count stalled_microseconds(std::string_view text) {
  constexpr std::string_view kTotal = " total=";
  const std::string_view line = take_until(text, '\n');
  const std::size_t total = line.find(kTotal);
  if (!line.starts_with("some ") || total == std::string_view::npos) return std::nullopt;
  return parse_integer<std::uint64_t>(line.substr(total + kTotal.size()));
}

Count keyed_count(std::string_view text, std::string_view key) {
  while (!text.empty()) {
    std::string_view line = take_until(text, '\n');
    if (take_until(line, ' ') == key) return parse_integer<std::uint64_t>(line);
  }
  return std::nullopt;
}

Count single_count(std::string_view text) { return parse_integer<std::uint64_t>(trimmed(text, "\n")); }

std::uint64_t host_reclaim_count(std::string_view vmstat) {
  std::uint64_t sum = 0;
  while (!vmstat.empty()) {
    std::string_view line = take_until(vmstat, '\n');
    if (take_until(line, ' ').starts_with("allocstall")) sum += single_count(line).value_or(0);  // per zone
  }
  return sum;
}

std::vector<std::string> local_mount_points(std::string_view mountinfo) {
  MountsByPoint visible;  // a later mount hides an earlier one
  while (!mountinfo.empty())
    if (const MountLine mount = parse_mount_line(take_until(mountinfo, '\n')); mount.point.starts_with('/'))
      visible[mount.point] = mount;
  std::vector<MountLine> local;
  for (const auto& [point, mount] : visible)
    if (mount.writable && (mount.type == "tmpfs" || is_among(mount.type, kDiskTypes)) &&
        !has_blocking_parent(visible, point))
      local.push_back(mount);
  std::ranges::stable_sort(local, {}, [](const MountLine& mount) {
    return std::tuple(mount.type == "tmpfs", mount.is_subtree, mount.point.size());
  });
  std::set<std::string_view> devices;
  std::vector<std::string> points;
  for (const MountLine& mount : local)
    if (points.size() < kMountsMax && devices.insert(mount.device).second)
      points.push_back(unescaped_mount_point(mount.point));
  return points;
}

}  // namespace mesh::agent::resources
