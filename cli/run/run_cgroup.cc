#include "cli/run/run_cgroup.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <sstream>

#include "base/clock.h"
#include "base/os/file.h"
#include "base/os/spawn.h"
#include "base/text/time_text.h"
#include "cli/output.h"
#include "net/crypto/crypto.h"
#include "net/host/cgroup_tree.h"
#include "net/host/run_scopes.h"

namespace mesh::cli {
namespace {

constexpr Duration kScopeStartTimeout = seconds(30);
constexpr Duration kScopeKillTimeout = seconds(5);
constexpr int kScopePollMilliseconds = 5;
constexpr int kScopeAttempts = 8;  // another run may remove a cgroup before it is locked

bool systemd_owns_cgroups() { return ::access("/run/systemd/system", F_OK) == 0; }

// Any user could lock the folder, but only root can open cgroup.kill, which exists since Linux 5.14.
UniqueFd lock_cgroup(const std::string& folder, int kind) {
  UniqueFd fd(::open((folder + "/cgroup.kill").c_str(), O_WRONLY | O_CLOEXEC));
  if (!fd && errno == ENOENT) fd = UniqueFd(::open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  return fd && ::flock(fd.get(), kind | LOCK_NB) == 0 ? std::move(fd) : UniqueFd();
}

std::string text_or_nothing(const std::string& path) {
  auto text = read_file(path, ByteCount(1024 * 1024));
  return text.ok() ? std::move(*text) : std::string();
}

bool is_populated(const std::string& folder) {
  return text_or_nothing(folder + "/cgroup.events").find("populated 1") != std::string::npos;
}

// systemd removes an empty scope itself.
void remove_run_cgroup(const std::string& folder) {
  for (const MonoTime end = mono_now() + kScopeKillTimeout; is_populated(folder);
       ::poll(nullptr, 0, kScopePollMilliseconds)) {
    if (mono_now() > end) return print_warnings({fmt::format("cannot stop the processes in {}", folder)});
    if (write_cgroup_file((folder + "/cgroup.kill").c_str(), "1")) continue;  // since Linux 5.14
    std::istringstream pids(text_or_nothing(folder + "/cgroup.procs"));
    for (pid_t pid = 0; pids >> pid;)
      if (pid > 0) ::kill(pid, SIGKILL);
  }
  if (!systemd_owns_cgroups()) ::rmdir(folder.c_str());
}

// Returns how many remain.
std::size_t remove_abandoned_cgroups(const std::string& root) {
  std::size_t remaining = 0;
  for (const net::RunScope& scope : net::read_run_scopes(root)) {
    const std::string folder = root + "/" + scope.path;
    // Without a mark, it may still hold the placeholder of a run that is starting.
    const UniqueFd lock =
        scope.mark.empty() && is_populated(folder) ? UniqueFd() : lock_cgroup(folder, LOCK_EX);
    if (lock)
      remove_run_cgroup(folder);
    else
      ++remaining;
  }
  return remaining;
}

// The agent's user must be able to read it, whatever the umask.
Status make_readable_cgroup(const std::string& folder) {
  const mode_t mask = ::umask(022);
  const Status made = make_dirs(folder, 0755);
  ::umask(mask);
  return made;
}

std::string new_scope_name(std::string service) {
  std::ranges::replace_if(service, [](unsigned char c) { return std::isalnum(c) == 0; }, '-');
  return fmt::format("meshctl-run-{:.63}-{}.scope", service, to_hex(net::random_bytes(6)));
}

}  // namespace

bool write_cgroup_file(const char* path, std::string_view text) {
  const UniqueFd fd(::open(path, O_WRONLY | O_CLOEXEC));
  return fd && ::write(fd.get(), text.data(), text.size()) >= 0;
}

Result<std::unique_ptr<RunCgroup>> RunCgroup::create(const std::string& root,
                                                     const model::RunOrigin& origin) {
  if (remove_abandoned_cgroups(root) >= net::kRunScopesMax)
    return error(Code::Overloaded, "{} commands already run as services on this host; wait for one to exit",
                 net::kRunScopesMax);
  for (int attempt = 1;; ++attempt) {
    auto cgroup = std::make_unique<RunCgroup>(root);
    const std::string unit = new_scope_name(origin.service);
    cgroup->path_ = fmt::format("{}/{}", net::kRunSlice, unit);
    Status created;
    if (systemd_owns_cgroups())
      MESH_TRY_STATUS(cgroup->start_scope(unit, origin.service));
    else
      created = make_readable_cgroup(cgroup->folder());
    if (created.ok()) created = cgroup->claim(origin);
    if (created.ok()) return cgroup;
    if (attempt == kScopeAttempts) return created.error();
  }
}

// The placeholder exits by itself if this process is killed before the scope is marked.
Status RunCgroup::start_scope(const std::string& unit, const std::string& service) {
  const UniqueFd output(::memfd_create("systemd-run", MFD_CLOEXEC));
  if (!output) return io_error("memfd_create", errno);
  MESH_TRY(pid, spawn({"systemd-run", "--scope", "--quiet", "--collect", "--property=Delegate=yes",
                       "--unit=" + unit, fmt::format("--slice={}", net::kRunSlice),
                       "--description=meshctl run " + service, "sleep", "120"},
                      {.output = output.get()}));
  placeholder_ = pid;
  for (const MonoTime end = mono_now() + kScopeStartTimeout;
       net::cgroup_path_of(std::to_string(pid)) != path_; ::poll(nullptr, 0, kScopePollMilliseconds)) {
    if (mono_now() > end)
      return error(Code::Timeout, "systemd did not start {} within {}", unit,
                   format_duration(kScopeStartTimeout));
    if (::waitpid(pid, nullptr, WNOHANG) == 0) continue;
    placeholder_ = -1;
    const std::string text = text_or_nothing(fmt::format("/proc/self/fd/{}", output.get()));
    return error(Code::Io, "systemd-run cannot start {}: {}", unit, text.substr(0, text.find('\n')));
  }
  return {};
}

Status RunCgroup::claim(const model::RunOrigin& origin) {
  lock_ = lock_cgroup(folder(), LOCK_SH);
  struct stat status{};
  if (!lock_ || ::stat(folder().c_str(), &status) != 0) return io_error("locking " + folder(), errno);
  id_ = status.st_ino;
  return net::mark_run_scope(folder(), encode(origin));
}

RunCgroup::~RunCgroup() {
  if (placeholder_ > 0 && ::kill(placeholder_, SIGKILL) == 0) ::waitpid(placeholder_, nullptr, 0);
  remove_run_cgroup(folder());
  if (!systemd_owns_cgroups()) ::rmdir((root_ + "/" + net::kRunSlice).c_str());  // fails while it is in use
}

}  // namespace mesh::cli
