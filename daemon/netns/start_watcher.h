// Opens a labelled container's listeners before its application runs, so that the first query and the first
// connection wait in the kernel instead of being refused.
//
// An engine does not answer questions about a container while it starts it. But it mounts the network
// namespace early, and the runtime's process waits inside it, in a cgroup that is named after the container.
// That guess grants nothing: nobody reads these sockets until the engine has confirmed whose namespace it is.
// Loop thread.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "daemon/netns/attachment.h"
#include "daemon/netns/firewalls.h"
#include "net/loop/timer.h"

namespace mesh::netns {

inline constexpr Duration kContainerStartTimeMax = seconds(15);

class StartWatcher {
 public:
  // Returns the labelled container that /proc/PID/cgroup names, or null.
  using Identify = UniqueFunction<const agent::containers::Container*(std::string_view cgroups)>;

  // on_start: an engine has mounted a new namespace.
  StartWatcher(Attachment::Context& context, Firewalls& firewalls, UniqueFunction<void()> on_start,
               Identify identify)
      : context_(context),
        firewalls_(firewalls),
        on_start_(std::move(on_start)),
        identify_(std::move(identify)) {}
  [[nodiscard]] Status open();

  // The engine has reported this namespace. Returns its early listeners, if any.
  std::unique_ptr<Attachment> take(ino_t inode);

 private:
  struct Start {
    Namespace target;
    ino_t proc_inode = 0;
    MonoTime deadline;
    std::unique_ptr<Attachment> attachment{};
  };

  void on_mounts_changed();
  void begin(const std::string& path);
  void poll();
  void try_attach(const std::string& path, Start& start, const std::multimap<ino_t, pid_t>& processes);

  Attachment::Context& context_;
  Firewalls& firewalls_;
  UniqueFunction<void()> on_start_;
  Identify identify_;
  UniqueFd mounts_;
  UniqueFd epoll_;
  std::unique_ptr<net::Readable> changes_;
  std::map<ino_t, std::string> mounted_;  // the path of each namespace
  std::map<ino_t, Start> starts_;
  net::Timer timer_{context_.loop, [this] { poll(); }};
};

}  // namespace mesh::netns
