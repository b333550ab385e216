// Keeps captures, egress policies and guarded ports in force while the helper runs: a unit that starts has a new control group, the
// agent writes new addresses and ports, an administrator edits the list. By inotify; without captures two folders are watched. One
// thread.
//
// A new control group is seen a moment after it is created. For services, unit_hooks.h closes that gap.
#pragma once

#include <set>
#include <string>

#include "base/os/fd.h"
#include "base/result.h"
#include "base/time.h"
#include "daemon/steer/capture.h"
#include "daemon/steer/egress_watch.h"
#include "daemon/steer/bpf/exposure_guard.h"

namespace mesh::steer {

inline constexpr Duration kEnforceRetryInterval = seconds(10);

class CaptureWatch {
 public:
  // Errors: Io. `capture` must outlive it.
  static Result<CaptureWatch> open(Capture& capture);

  // Puts everything in force. What fails is logged, and tried again periodically, at the next change or by retry().
  void start();
  // Call before the helper exits, since nothing would end the refusals of captured addresses afterwards.
  void stop() { follow_refusals(/*lift=*/true); }
  [[nodiscard]] int descriptor() const { return inotify_.get(); }
  void on_readable();
  // Something may have been mended. Does nothing if nothing has failed, except under nftables: a firewall may have flushed the
  // rules, or BPF may have taken over.
  void retry();
  // Call after an nftables table was deleted.
  void restore_nftables();

  // While there are rules or failures: when to look what became of connections, and whether there is something to report. Also sees
  // that the host has other DNS servers.
  [[nodiscard]] MonoTime next_look() const { return next_look_; }
  [[nodiscard]] bool look(MonoTime now);
  [[nodiscard]] const EgressReport& egress_report() const { return egress_.report(); }
  [[nodiscard]] const Capture& capture() const { return *capture_; }

 private:
  enum class Change : std::uint8_t { None, Groups, All };
  CaptureWatch(Capture& capture, UniqueFd inotify)
      : capture_(&capture), guard_(capture.places().bpf_folder, capture.places().guard_root()), egress_(capture.places().bpf_folder), inotify_(std::move(inotify)) {}
  [[nodiscard]] Change read_changes();
  void apply(Change change);
  // False: all were watched before.
  bool watch_groups();
  void report(const Status& status);
  void apply_all();
  void apply_groups();
  void follow_refusals(bool lift = false);
  [[nodiscard]] std::vector<std::string> watched_groups() const;
  void report_guard(const std::vector<agent::GuardedPort>& ports, const Status& status);
  [[nodiscard]] bool failing() const { return !failure_.empty() || !guarded_.failure.empty(); }

  Capture* capture_;
  ExposureGuard guard_;
  EgressWatch egress_;
  MonoTime next_look_ = kNever;
  WallTime resolvers_changed_{};
  UniqueFd inotify_;
  std::set<int> groups_;  // watches of control groups
  std::string failure_;   // as logged; empty: in force
  GuardReport guarded_;
  std::vector<agent::GuardedProcess> processes_;  // that are guarded
  MonoTime next_retry_{};
};

}  // namespace mesh::steer
