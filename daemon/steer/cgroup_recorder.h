// Records the path of each cgroup as it is created, so that the agent can identify a unit that has exited.
// It has a dedicated thread, because a unit may exist for only a few milliseconds.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "base/os/fd.h"
#include "base/os/thread.h"
#include "net/host/sender_records.h"

namespace mesh::steer {

inline constexpr std::size_t kCgroupWatchesMax = 2048;  // system slices have as many again

class CgroupRecorder {
 public:
  // Records the existing cgroups before it returns. `table` is the map cgroup_paths of senders.bpf.c.
  [[nodiscard]] static Result<std::unique_ptr<CgroupRecorder>> start(const std::string& root, int table);
  ~CgroupRecorder();
  CgroupRecorder(const CgroupRecorder&) = delete;
  CgroupRecorder& operator=(const CgroupRecorder&) = delete;

  // Relative to the root. It may be called while the thread writes.
  [[nodiscard]] std::optional<std::string> find(std::uint64_t id) const { return paths_.find(id); }

 private:
  struct Watched {
    std::uint64_t id = 0;
    int watch = -1;
  };

  CgroupRecorder(std::string root, net::CgroupPaths paths);
  void run();
  void read_events();
  void add(const std::string& path);
  void remove(const std::string& path);

  std::string root_;
  net::CgroupPaths paths_;
  UniqueFd inotify_;
  UniqueFd stop_;
  std::map<std::string, Watched> by_path_;  // relative to the root, which is ""
  std::map<int, std::string> by_watch_;
  Thread thread_;
};

}  // namespace mesh::steer
