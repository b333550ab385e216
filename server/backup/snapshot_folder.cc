#include "server/backup/snapshot_folder.h"

#include <sys/statvfs.h>

#include <algorithm>
#include <cerrno>

#include "base/os/file.h"
#include "base/text/time_text.h"
#include "server/backup/saved_state.h"
#include "storage/posix_disk.h"

namespace mesh::server {

namespace {

constexpr std::string_view kPrefix = "mesh-";
constexpr std::string_view kSuffix = ".snapshot";
constexpr std::string_view kPartial = ".partial";

bool is_kept(std::string_view name) { return name.starts_with(kPrefix) && name.ends_with(kSuffix); }

// mesh-20261217T074642Z.snapshot
std::string name_of(WallTime now) {
  std::string time = format_time(std::chrono::floor<seconds>(now));
  std::erase_if(time, [](char c) { return c == '-' || c == ':'; });
  return fmt::format("{}{}{}", kPrefix, time, kSuffix);
}

Status check_room(const SnapshotFolder& folder) {
  struct statvfs disk{};
  if (statvfs(folder.path.c_str(), &disk) != 0) return io_error(folder.path, errno);
  const std::uint64_t free = std::uint64_t{disk.f_bavail} * disk.f_frsize;
  if (free > folder.bytes_free_min) return {};
  return error(Code::Unavailable, "{} has {} MiB free, and {} MiB must stay free; free up space or set snapshots.dir to another disk",
               folder.path, free >> 20, folder.bytes_free_min >> 20);
}

// The room is looked at again and again: the state may be as large as what is left.
Result<std::uint64_t> write_state(const SnapshotFolder& folder, storage::File& file, const State& state) {
  constexpr std::uint64_t kLookEvery = 16u << 20;
  SavedState saved(state);
  std::uint64_t bytes = 0;
  std::uint64_t look_at = 0;
  for (Bytes piece = saved.next(); !piece.empty(); piece = saved.next()) {
    if (bytes >= look_at) {
      MESH_TRY_STATUS(check_room(folder));
      look_at = bytes + kLookEvery;
    }
    MESH_TRY_STATUS(file.write_at(bytes, piece));
    bytes += piece.size();
  }
  MESH_TRY_STATUS(file.sync_data());
  return bytes;
}

// `latest` was just written. Names that sort after it were dated by another clock setting, and are older.
Status remove_oldest(storage::PosixDisk& disk, const SnapshotFolder& folder, const std::string& latest) {
  MESH_TRY(names, kept_states(folder.path));
  std::rotate(names.begin(), std::ranges::upper_bound(names, latest), names.end());
  const std::size_t keep = std::max<std::size_t>(folder.keep, 1);
  for (std::size_t i = 0; i + keep < names.size(); ++i) MESH_TRY_STATUS(disk.remove(folder.path + "/" + names[i]));
  return {};
}

// What a crash, or a failure, left.
Status remove_partial(storage::PosixDisk& disk, const std::string& folder) {
  MESH_TRY(names, disk.list(folder));
  for (const std::string& name : names)
    if (name.starts_with(kPrefix) && name.ends_with(kPartial)) MESH_TRY_STATUS(disk.remove(folder + "/" + name));
  return {};
}

}  // namespace

Result<std::vector<std::string>> kept_states(const std::string& folder) {
  storage::PosixDisk disk;
  auto names = disk.list(folder);
  if (!names.ok() && names.error().code == Code::NotFound) return std::vector<std::string>();
  if (!names.ok()) return names;
  std::erase_if(*names, [](const std::string& name) { return !is_kept(name); });
  return names;
}

Result<KeptState> keep_state(const SnapshotFolder& folder, const State& state, WallTime now) {
  MESH_TRY_STATUS(make_dirs(folder.path, 0700));
  storage::PosixDisk disk;
  MESH_TRY_STATUS(remove_partial(disk, folder.path));
  KeptState kept{folder.path + "/" + name_of(now), 0};
  const std::string partial = kept.path + std::string(kPartial);
  MESH_TRY(file, disk.open(partial, storage::OpenMode::CreateNew));
  const Result<std::uint64_t> bytes = write_state(folder, *file, state);
  if (!bytes.ok()) {
    (void)disk.remove(partial);
    return bytes.error();
  }
  kept.bytes = *bytes;
  MESH_TRY_STATUS(disk.rename(partial, kept.path));
  MESH_TRY_STATUS(remove_oldest(disk, folder, name_of(now)));
  MESH_TRY_STATUS(disk.sync_dir(folder.path));
  return kept;
}

}  // namespace mesh::server
