#include "net/host/sender_records.h"

#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <span>

#include "base/clock.h"
#include "base/monitor.h"
#include "net/host/cgroup_tree.h"

namespace mesh::net {

struct CgroupPaths::Entry {
  std::atomic<std::uint64_t> id;  // 0 while the entry is written
  std::uint64_t root;
  std::int64_t written;
  std::array<char, 232> path;  // padded with zeros
};

namespace {

constexpr std::size_t kCgroupPathWays = 8;

// As in senders.bpf.c. Each high half names the socket.
struct CallerEntry {
  std::atomic<std::uint64_t> uid;
  std::atomic<std::uint64_t> cgroup_low;
  std::atomic<std::uint64_t> cgroup_high;
};
using CallerSet = std::array<CallerEntry, 4>;
constexpr std::size_t kCallerSets = kCallerTableBytes / sizeof(CallerSet);

struct SenderRecords {
  SharedMemory callers;
  std::optional<CgroupPaths> paths;
  std::string cgroup_root;
};

Monitor<SenderRecords>& sender_records() {
  static Monitor<SenderRecords> records;
  return records;
}

std::optional<RecordedCaller> find_caller_entry(const CallerSet* sets, std::uint64_t cookie) {
  const std::uint64_t tag = cookie / kCallerSets;
  for (const CallerEntry& entry : sets[(cookie ^ tag) % kCallerSets]) {
    const std::uint64_t uid = entry.uid ^ tag << 32;
    const std::uint64_t low = entry.cgroup_low ^ tag << 32;
    const std::uint64_t high = entry.cgroup_high ^ tag << 32;
    if ((uid | low | high) >> 32 == 0 && (low | high) != 0)
      return RecordedCaller{.uid = static_cast<std::uint32_t>(uid), .cgroup = high << 32 | low};
  }
  return std::nullopt;
}

}  // namespace

void UnmapMemory::operator()(void* memory) const { munmap(memory, bytes); }

Result<SharedMemory> map_shared(int descriptor, const MapOptions& options) {
  void* const memory = mmap(nullptr, options.bytes, PROT_READ | (options.writable ? PROT_WRITE : 0),
                            MAP_SHARED, descriptor, static_cast<off_t>(options.offset));
  if (memory == MAP_FAILED) return io_error("mapping a table of meshd-steer", errno);
  return SharedMemory(memory, UnmapMemory{options.bytes});
}

Result<CgroupPaths> CgroupPaths::map(int descriptor, std::uint64_t root, bool writable) {
  MESH_TRY(memory, map_shared(descriptor, {.bytes = kCgroupTableBytes, .writable = writable}));
  return CgroupPaths(std::move(memory), root);
}

// IDs advance by the number of files in a cgroup, so they need hashing.
CgroupPaths::Entry* CgroupPaths::set_of(std::uint64_t id) const {
  static_assert(sizeof(Entry) == 256);
  constexpr std::size_t kSets = kCgroupTableBytes / sizeof(Entry) / kCgroupPathWays;
  return static_cast<Entry*>(memory_.get()) + (id * 0x9e3779b97f4a7c15 >> 32) % kSets * kCgroupPathWays;
}

void CgroupPaths::put(std::uint64_t id, std::string_view path) {
  const std::span set(set_of(id), kCgroupPathWays);
  auto entry = std::ranges::find_if(set, [&](const Entry& one) { return one.id == id && one.root == root_; });
  if (entry == set.end()) {
    entry = std::ranges::min_element(set, {}, &Entry::written);
    if (path.size() > entry->path.size()) return;
    entry->id = 0;
    std::atomic_thread_fence(std::memory_order_release);
    entry->root = root_;
    std::fill(std::ranges::copy(path, entry->path.begin()).out, entry->path.end(), '\0');
    entry->id = id;
  }
  entry->written = mono_now().time_since_epoch().count();
}

std::optional<std::string> CgroupPaths::find(std::uint64_t id) const {
  for (const Entry& entry : std::span(set_of(id), kCgroupPathWays)) {
    if (entry.id != id || entry.root != root_) continue;
    std::string path(entry.path.begin(), std::ranges::find(entry.path, '\0'));
    std::atomic_thread_fence(std::memory_order_acquire);
    if (entry.id == id) return path;
  }
  return std::nullopt;
}

Status set_sender_records(const RecordTables& tables) {
  MESH_TRY(callers, map_shared(tables.callers, {.bytes = kCallerTableBytes}));
  SenderRecords next{.callers = std::move(callers), .paths = {}, .cgroup_root = tables.cgroup_root};
  if (struct stat root{}; ::stat(tables.cgroup_root.c_str(), &root) == 0) {
    MESH_TRY(paths, CgroupPaths::map(tables.cgroup_paths, root.st_ino, false));
    next.paths = std::move(paths);
  }
  sender_records().change([&next](SenderRecords& current) { std::swap(current, next); });
  return {};
}

std::optional<RecordedCaller> recorded_caller(int accepted) {
  if (sender_records().read([](const SenderRecords& records) { return records.callers == nullptr; }))
    return std::nullopt;
  std::uint64_t cookie = 0;
  socklen_t size = sizeof cookie;
  if (getsockopt(accepted, SOL_SOCKET, SO_COOKIE, &cookie, &size) != 0) return std::nullopt;
  return sender_records().read([cookie](const SenderRecords& records) {
    return find_caller_entry(static_cast<const CallerSet*>(records.callers.get()), cookie);
  });
}

bool is_recorded_below(std::uint64_t cgroup, std::string_view folder) {
  return sender_records().read([&](const SenderRecords& records) {
    const auto path = records.paths ? records.paths->find(cgroup) : std::nullopt;
    const std::string root = records.cgroup_root + "/";
    return path && folder.starts_with(root) && cgroup_path_is_below(*path, folder.substr(root.size()));
  });
}

}  // namespace mesh::net
