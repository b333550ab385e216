#include "daemon/steer/capture_watch.h"

#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <filesystem>
#include <utility>

#include <fmt/format.h>

#include "agent/capture/registered.h"
#include "base/clock.h"
#include "base/telemetry/log.h"
#include "net/host/resolv_conf.h"

namespace mesh::steer {

namespace {

constexpr std::uint32_t kFileMask = IN_CLOSE_WRITE | IN_MOVED_TO | IN_DELETE | IN_ONLYDIR;

// The file may be a link into a folder that is nobody's to watch.
WallTime change_of_resolvers() {
  struct stat file {};
  if (::stat(net::kResolvConf, &file) != 0) return {};
  return WallTime(seconds(file.st_mtim.tv_sec) + nanoseconds(file.st_mtim.tv_nsec));
}

}  // namespace

Result<CaptureWatch> CaptureWatch::open(Capture& capture) {
  UniqueFd inotify(inotify_init1(IN_NONBLOCK | IN_CLOEXEC));
  if (!inotify) return io_error("inotify", errno);
  return CaptureWatch(capture, std::move(inotify));
}

void CaptureWatch::start() {
  const CapturePlaces& places = capture_->places();
  for (const std::string& folder : {std::filesystem::path(places.list_path).parent_path().string(), places.run_folder})
    if (inotify_add_watch(inotify_.get(), folder.c_str(), kFileMask) < 0)
      LOG_WARN("cannot watch the capture file; changes apply only after a restart", {"folder", folder}, {"cause", io_error("inotify", errno)});
  resolvers_changed_ = change_of_resolvers();
  guarded_.reported = true;
  apply(Change::All);
  egress_.look(capture_->egress(), failure_, guarded_, capture_->has_rules(), capture_->has_captures());  // whatever is refused from now on is reported
}

void CaptureWatch::on_readable() {
  apply(read_changes());
  follow_refusals();
}

void CaptureWatch::follow_refusals(bool lift) {
  if (const Status applied = capture_->apply_refusals(lift); !applied.ok())
    LOG_WARN("cannot update the captured addresses that refuse connections", {"cause", applied.error()});
}

void CaptureWatch::retry() {
  if (failing() || capture_->mode() == Mode::Nftables) apply(Change::All);
}

void CaptureWatch::restore_nftables() {
  if (guard_.lost_rules() || capture_->lost_rules()) apply(Change::All);
}

CaptureWatch::Change CaptureWatch::read_changes() {
  const std::string list = std::filesystem::path(capture_->places().list_path).filename().string();
  Change change = Change::None;
  alignas(inotify_event) std::array<char, 16 * 1024> buffer;
  for (ssize_t size = 0; (size = ::read(inotify_.get(), buffer.data(), buffer.size())) > 0;) {
    for (ssize_t at = 0; at < size;) {
      const auto& event = *reinterpret_cast<const inotify_event*>(&buffer[static_cast<std::size_t>(at)]);
      at += static_cast<ssize_t>(sizeof event + event.len);
      const std::string_view name = event.len == 0 ? "" : event.name;
      if ((event.mask & IN_IGNORED) != 0) groups_.erase(event.wd);
      else if ((event.mask & IN_Q_OVERFLOW) != 0 || name == list || name == agent::kRegisteredFile) change = Change::All;
      else if (groups_.contains(event.wd) && change == Change::None) change = Change::Groups;
    }
  }
  return change;
}

// A folder may fill before it is watched: then another look.
void CaptureWatch::apply(Change change) {
  if (change == Change::None) return;
  do {
    if (change == Change::All || !failure_.empty()) apply_all();
    else apply_groups();
    change = Change::Groups;
  } while (watch_groups());
  if (next_look_ == kNever || guarded_ != egress_.report().guard) next_look_ = MonoTime{};
}

bool CaptureWatch::look(MonoTime now) {
  if (now < next_look_) return false;
  follow_refusals();  // the agent's list may have expired
  const WallTime changed = change_of_resolvers();
  if (changed != std::exchange(resolvers_changed_, changed) || capture_->missing_user_appeared() || (failing() && now >= next_retry_))
    apply(Change::All);
  next_look_ = capture_->has_rules() || failing() ? now + kEgressLookEvery : kNever;
  return egress_.look(capture_->egress(), failure_, guarded_, capture_->has_rules(), capture_->has_captures());
}

void CaptureWatch::apply_groups() {
  if (!processes_.empty() && !guard_.cgroups().put_owners(processes_).ok()) return apply_all();
  if (capture_->has_rules()) report(capture_->apply_callers());
}

void CaptureWatch::apply_all() {
  auto registered = capture_->registered();
  if (registered) processes_ = registered->processes;
  const Status by_owner = registered ? guard_.put(processes_) : Status();
  const Status by_port = registered ? guard_.put(registered->guards) : Status();
  const Status& guarded = by_port.ok() ? by_owner : by_port;
  report(capture_->apply());
  follow_refusals();
  next_retry_ = mono_now() + kEnforceRetryInterval;
  if (!registered) return;
  // Spares most hosts a disk write at each change of the catalog.
  if (!capture_->has_rules()) {
    registered->addresses.clear();
    registered->ranges.clear();
    registered->addresses_known = false;
  }
  const Status saved = capture_->saved().save(*registered).context("while saving the rules for the next boot");
  report_guard(registered->guards, guarded.ok() ? saved : guarded);
}

void CaptureWatch::report_guard(const std::vector<agent::GuardedPort>& ports, const Status& status) {
  guarded_.denied.clear();
  guarded_.counted.clear();
  for (const agent::GuardedPort& port : ports)
    if (!port.address) (port.exposure == model::Exposure::Count ? guarded_.counted : guarded_.denied).push_back(port.key());
  if (!processes_.empty()) guarded_.denied.push_back(agent::kProcessGuardKey);
  const std::string failure = status.ok() ? "" : status.error().message;
  if (failure == std::exchange(guarded_.failure, failure)) return;
  if (status.ok()) LOG_INFO("`exposure` is enforced again");
  else LOG_ERROR("cannot enforce `exposure`", {"ports", fmt::format("{}", fmt::join(guarded_.denied, " "))}, {"cause", failure});
}

std::vector<std::string> CaptureWatch::watched_groups() const {
  std::vector<std::string> folders = capture_->watched_groups();
  const std::vector<CaptureTarget> guarded = guarded_groups(processes_);
  if (const std::string root = capture_->places().guard_root(); !guarded.empty() && !root.empty())
    std::ranges::move(places_of_new_groups(net::CgroupTree::read(root), guarded), std::back_inserter(folders));
  return folders;
}

bool CaptureWatch::watch_groups() {
  const std::vector<std::string> folders = watched_groups();
  if (folders.empty()) {
    for (const int watch : groups_) inotify_rm_watch(inotify_.get(), watch);
    return false;
  }
  bool fresh = false;
  for (const std::string& folder : folders) {
    const int watch = inotify_add_watch(inotify_.get(), folder.c_str(), IN_CREATE | IN_ONLYDIR);
    if (watch >= 0) fresh = groups_.insert(watch).second || fresh;
  }
  return fresh;
}

void CaptureWatch::report(const Status& status) {
  const std::string now = status.ok() ? "" : status.error().message;
  if (now == failure_) return;
  failure_ = now;
  if (status.ok()) LOG_INFO("captures and egress policies are in effect again");
  else LOG_ERROR("cannot apply captures and egress policies", {"cause", now});
}

}  // namespace mesh::steer
