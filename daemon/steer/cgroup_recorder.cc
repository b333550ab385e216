#include "daemon/steer/cgroup_recorder.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <filesystem>
#include <vector>

#include "net/host/cgroup_tree.h"

namespace mesh::steer {
namespace {

std::string child_cgroup(const std::string& parent, const std::string& name) {
  return parent.empty() ? name : parent + "/" + name;
}

}  // namespace

CgroupRecorder::CgroupRecorder(std::string root, net::CgroupPaths paths)
    : root_(std::move(root)), paths_(std::move(paths)) {}

Result<std::unique_ptr<CgroupRecorder>> CgroupRecorder::start(const std::string& root, int table) {
  struct stat status{};
  if (::stat(root.c_str(), &status) != 0) return io_error(root, errno);
  MESH_TRY(paths, net::CgroupPaths::map(table, status.st_ino, true));
  std::unique_ptr<CgroupRecorder> recorder(new CgroupRecorder(root, std::move(paths)));
  recorder->inotify_ = UniqueFd(inotify_init1(IN_NONBLOCK | IN_CLOEXEC));
  if (!recorder->inotify_) return io_error("inotify", errno);
  recorder->stop_ = UniqueFd(eventfd(0, EFD_CLOEXEC));
  if (!recorder->stop_) return io_error("eventfd", errno);
  recorder->add("");
  MESH_TRY(thread, Thread::start("cgroups", [self = recorder.get()] { self->run(); }));
  recorder->thread_ = std::move(thread);
  return recorder;
}

CgroupRecorder::~CgroupRecorder() { eventfd_write(stop_.get(), 1); }

void CgroupRecorder::run() {
  std::array<pollfd, 2> wanted{{{stop_.get(), POLLIN, 0}, {inotify_.get(), POLLIN, 0}}};
  while (wanted[0].revents == 0)
    if (::poll(wanted.data(), wanted.size(), -1) > 0) read_events();
}

void CgroupRecorder::read_events() {
  alignas(inotify_event) std::array<char, 4096> buffer{};
  const ssize_t size = ::read(inotify_.get(), buffer.data(), buffer.size());
  for (ssize_t at = 0; at < size;) {
    const auto& event = *reinterpret_cast<const inotify_event*>(&buffer[static_cast<std::size_t>(at)]);
    at += static_cast<ssize_t>(sizeof event + event.len);
    if ((event.mask & IN_Q_OVERFLOW) != 0) {
      while (!by_path_.empty()) remove(std::string(by_path_.begin()->first));
      add("");
    }
    const auto parent = by_watch_.find(event.wd);
    if (parent == by_watch_.end() || event.len == 0) continue;
    const std::string path = child_cgroup(parent->second, event.name);
    if ((event.mask & IN_CREATE) != 0)
      add(path);
    else
      remove(path);
  }
}

// With its descendants, which may be older than its watch. Users' sessions could crowd out the units.
void CgroupRecorder::add(const std::string& path) {
  for (std::vector<std::string> open{path}; !open.empty();) {
    const std::string here = std::move(open.back());
    open.pop_back();
    const std::string folder = root_ + "/" + here;
    struct stat status{};
    if (::stat(folder.c_str(), &status) != 0) continue;
    paths_.put(status.st_ino, here);
    remove(here);
    if (here == "user.slice" || by_path_.size() >= (net::is_slice_path(here) ? 2 : 1) * kCgroupWatchesMax)
      continue;
    const int watch = inotify_add_watch(inotify_.get(), folder.c_str(), IN_CREATE | IN_DELETE | IN_ONLYDIR);
    if (watch < 0) continue;
    by_path_[here] = {.id = status.st_ino, .watch = watch};
    by_watch_[watch] = here;
    std::error_code failure;
    for (std::filesystem::directory_iterator entry(folder, failure), end; entry != end;
         entry.increment(failure))
      if (entry->is_directory(failure)) open.push_back(child_cgroup(here, entry->path().filename().string()));
  }
}

// A long-running unit's entry may have made room by now, and its last messages may still wait for the agent.
// The kernel keeps the watch of a removed cgroup.
void CgroupRecorder::remove(const std::string& path) {
  const auto known = by_path_.find(path);
  if (known == by_path_.end()) return;
  paths_.put(known->second.id, path);
  inotify_rm_watch(inotify_.get(), known->second.watch);
  by_watch_.erase(known->second.watch);
  by_path_.erase(known);
}

}  // namespace mesh::steer
