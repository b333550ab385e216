#include "daemon/netns/start_watcher.h"

#include <fcntl.h>
#include <sys/epoll.h>
#include <sys/stat.h>

#include <algorithm>
#include <charconv>

#include "base/os/file.h"
#include "net/loop/loop.h"

namespace mesh::netns {
namespace {

constexpr const char* kMountTable = "/proc/self/mountinfo";
constexpr ByteCount kProcFileBytesMax{std::size_t{16} << 20};
constexpr Duration kStartPollInterval = milliseconds(4);
constexpr pid_t kRecentPids = 256;

// Docker names a namespace with 12 hexadecimal digits, and Podman with netns-UUID.
bool is_engine_namespace(std::string_view path) {
  const std::string_view name = path.substr(path.rfind('/') + 1);
  return name.starts_with("netns-") ||
         (name.size() == 12 && name.find_first_not_of("0123456789abcdef") == name.npos);
}

std::map<ino_t, std::string> mounted_namespaces() {
  std::map<ino_t, std::string> paths;
  const auto table = read_file(kMountTable, kProcFileBytesMax);
  if (!table.ok()) return paths;
  constexpr std::string_view kRoot = " net:[";  // the field before the mount point
  for (auto at = table->find(kRoot); at != Bytes::npos; at = table->find(kRoot, at + 1)) {
    const std::size_t begin = table->find(' ', at + 1) + 1;
    std::string path = table->substr(begin, table->find(' ', begin) - begin);
    ino_t inode = 0;
    std::from_chars(table->data() + at + kRoot.size(), table->data() + table->size(), inode);
    if (is_engine_namespace(path)) paths.emplace(inode, std::move(path));
  }
  return paths;
}

// This inode differs between network namespaces. Unlike /proc/PID/ns/net, it needs no CAP_SYS_PTRACE.
ino_t proc_inode_of(std::string_view process) {
  struct stat status{};
  return ::stat(fmt::format("/proc/{}/net/dev", process).c_str(), &status) == 0 ? status.st_ino : 0;
}

pid_t newest_pid() {
  pid_t pid = 0;
  if (const auto load = read_file("/proc/loadavg", kProcFileBytesMax); load.ok())
    std::from_chars(load->data() + (load->rfind(' ') + 1), load->data() + load->size(), pid);
  return pid;
}

// The newest processes, by proc_inode_of().
std::multimap<ino_t, pid_t> recent_processes() {
  std::multimap<ino_t, pid_t> processes;
  const pid_t last_pid = newest_pid();
  for (pid_t pid = last_pid; pid > std::max(0, last_pid - kRecentPids); --pid)
    if (const ino_t inode = proc_inode_of(std::to_string(pid)); inode != 0) processes.emplace(inode, pid);
  return processes;
}

}  // namespace

// The table is always readable, and signals a change with EPOLLPRI, which the loop cannot wait for directly.
Status StartWatcher::open() {
  mounts_ = UniqueFd(::open(kMountTable, O_RDONLY | O_CLOEXEC));
  epoll_ = UniqueFd(epoll_create1(EPOLL_CLOEXEC));
  epoll_event event{.events = EPOLLPRI, .data = {}};
  if (!mounts_ || !epoll_ || epoll_ctl(epoll_.get(), EPOLL_CTL_ADD, mounts_.get(), &event) != 0)
    return io_error(kMountTable, errno);
  MESH_TRY(watch, net::Readable::watch(context_.loop, epoll_.get(), [this] { on_mounts_changed(); }));
  changes_ = std::move(watch);
  mounted_ = mounted_namespaces();
  return {};
}

void StartWatcher::on_mounts_changed() {
  const auto previous = std::exchange(mounted_, mounted_namespaces());
  std::erase_if(starts_, [this](const auto& entry) { return !mounted_.contains(entry.first); });
  for (const auto& [inode, path] : mounted_)
    if (!previous.contains(inode)) begin(path);
  poll();
}

void StartWatcher::begin(const std::string& path) {
  auto target = Namespace::open(path);
  if (!target.ok() || starts_.size() >= agent::containers::kContainersMax) return;
  ino_t proc_inode = 0;
  if (!context_.run_in(*target, [&] { proc_inode = proc_inode_of("thread-self"); }).ok() || proc_inode == 0)
    return;
  const ino_t inode = target->inode;
  starts_.emplace(inode, Start{std::move(*target), proc_inode, context_.loop.now() + kContainerStartTimeMax});
  on_start_();
}

void StartWatcher::poll() {
  const MonoTime now = context_.loop.now();
  std::erase_if(starts_, [&](const auto& entry) { return entry.second.deadline <= now; });
  MonoTime next = kNever;
  std::multimap<ino_t, pid_t> processes;
  for (auto& [inode, start] : starts_) {
    if (start.attachment == nullptr && processes.empty()) processes = recent_processes();
    if (start.attachment == nullptr) try_attach(mounted_[inode], start, processes);
    next = std::min(next, start.attachment == nullptr ? now + kStartPollInterval : start.deadline);
  }
  timer_.start_at(next);
}

void StartWatcher::try_attach(const std::string& path, Start& start,
                              const std::multimap<ino_t, pid_t>& processes) {
  for (const auto& [proc_inode, pid] : processes) {
    if (proc_inode != start.proc_inode) continue;
    const auto cgroups = read_file(fmt::format("/proc/{}/cgroup", pid), kProcFileBytesMax);
    const agent::containers::Container* container = cgroups.ok() ? identify_(*cgroups) : nullptr;
    if (container == nullptr) continue;
    auto target = Namespace::open(path);
    if (!target.ok() || target->inode != start.target.inode) return;
    auto attachment = std::make_unique<Attachment>(context_, std::move(*target), *container);
    if (attachment->open_early().ok()) start.attachment = std::move(attachment);
    firewalls_.apply_early(start.target, *container);
    return;
  }
}

std::unique_ptr<Attachment> StartWatcher::take(ino_t inode) {
  mounted_.try_emplace(inode);  // its mount may not have been noticed yet
  auto start = starts_.extract(inode);
  return start ? std::move(start.mapped().attachment) : nullptr;
}

}  // namespace mesh::netns
