// Tells the service manager how the daemon is doing (sd_notify's protocol: one datagram to $NOTIFY_SOCKET). Does nothing
// when there is no such socket. Any thread; never blocks, but for keep(): a datagram that the manager does not take at once
// is dropped.
#pragma once

#include <sys/types.h>

#include <atomic>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/os/fd.h"
#include "base/result.h"
#include "base/time.h"

namespace mesh::daemon {

inline constexpr Duration kKeepTimeMax = seconds(5);

class Notifier {
 public:
  // Takes NOTIFY_SOCKET and WATCHDOG_USEC out of the environment, so that programs started from here do not inherit them.
  Notifier();
  Notifier(const Notifier&) = delete;
  Notifier& operator=(const Notifier&) = delete;

  void ready(std::string_view status) const { send("READY=1", status); }
  void status(std::string_view status) const { send("", status); }
  void reloading() const;
  void stopping() const { send("STOPPING=1", ""); }
  void watchdog() const { send("WATCHDOG=1", ""); }
  // How often the manager wants to hear from the watchdog, halved; none: it does not.
  [[nodiscard]] std::optional<Duration> watchdog_interval() const { return watchdog_interval_; }

  // What the process before had kept; the manager's copy is closed. None: nothing, or there is no manager.
  [[nodiscard]] UniqueFd take_kept() const;
  // The manager keeps the descriptor for the next process, instead of an earlier one, if the unit has a FileDescriptorStoreMax=.
  // Waits until it has it, for kKeepTimeMax at most: it no longer listens to a process that has ended. Errors: Precondition (no
  // manager), Timeout, Io.
  [[nodiscard]] Status keep(int descriptor) const;
  // The same in case that this process crashes; does not wait. Errors: Io, also when the manager is behind.
  [[nodiscard]] Status keep_for_crash(int descriptor) const { return replace_kept(descriptor, Duration(0)); }
  // Both of these remove before they store. Call this first, with a different descriptor, which the manager holds until
  // they finish. The next process gets it only if there is no other. Does not wait.
  [[nodiscard]] Status keep_spare(int descriptor) const;
  void forget_kept() const;
  [[nodiscard]] bool has_manager() const { return static_cast<bool>(socket_); }

  // The manager accepts messages only from the main process, so any other process sends none.
  void set_main(bool is_main) { main_ = is_main; }
  // Makes another process the main one, and waits as keep() does. Succeeds if there is no manager.
  [[nodiscard]] Status pass_main_pid(pid_t pid);
  // The variables (NAME=VALUE) that a successor needs to reach the manager.
  [[nodiscard]] const std::vector<std::string>& environment() const { return environment_; }

 private:
  void send(std::string_view assignment, std::string_view status) const;
  [[nodiscard]] Status forget(std::string_view name, Duration patience) const;
  [[nodiscard]] Status replace_kept(int descriptor, Duration patience) const;
  [[nodiscard]] Status tell(std::string_view assignments, std::span<const int> descriptors, Duration patience) const;
  [[nodiscard]] Status wait_until_read() const;

  std::atomic<bool> main_{true};
  std::vector<std::string> environment_;
  UniqueFd socket_;
  std::string address_;  // as in sockaddr_un: an abstract one begins with NUL
  std::optional<Duration> watchdog_interval_;
  int kept_ = 0;  // descriptors from kFirstKept on
  int chosen_ = 0;  // the one of them that take_kept() returns
};

}  // namespace mesh::daemon
