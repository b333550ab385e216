#include "daemon/process/notify.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <fmt/core.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <cstring>

#include "base/clock.h"
#include "base/os/descriptor_channel.h"
#include "base/text/integer.h"

namespace mesh::daemon {
namespace {

std::string take_variable(const char* name) {
  const char* value = getenv(name);
  const std::string text = value == nullptr ? "" : value;
  unsetenv(name);
  return text;
}

constexpr int kFirstKept = 3;  // as sd_listen_fds(3) has it
constexpr std::string_view kKeptName = "successor";  // the only name that releases up to 0.2.0 remove
constexpr std::string_view kSpareName = "spare";

std::string keep_words(std::string_view name) { return fmt::format("FDSTORE=1\nFDPOLL=0\nFDNAME={}", name); }

// The position of kKeptName in LISTEN_FDNAMES, or 0.
int kept_position(const std::string& names) {
  const std::size_t at = fmt::format(":{}:", names).find(fmt::format(":{}:", kKeptName));
  return at == std::string::npos ? 0 : static_cast<int>(std::ranges::count(std::string_view(names).substr(0, at), ':'));
}

// Half of WATCHDOG_USEC, if it is meant for this process.
std::optional<Duration> watchdog_of(const std::string& microseconds_text, const std::string& pid) {
  if (!pid.empty() && pid != std::to_string(getpid())) return std::nullopt;
  const auto count = parse_integer<std::int64_t>(microseconds_text);
  if (!count || *count <= 0) return std::nullopt;
  return microseconds(*count) / 2;
}

// Signals do not end the wait: the manager sends one just then.
bool ready_within(int descriptor, short events, Duration time) {
  const MonoTime deadline = mono_now() + time;
  for (;;) {
    pollfd wanted{descriptor, events, 0};
    const int ready = ::poll(&wanted, 1, static_cast<int>(std::max<std::int64_t>(0, to_millis(deadline - mono_now()))));
    if (ready >= 0 || errno != EINTR) return ready == 1;
  }
}

socklen_t name_of(const std::string& address, sockaddr_un& to) {
  to.sun_family = AF_UNIX;
  std::memcpy(to.sun_path, address.data(), address.size());
  return static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + address.size());
}

}  // namespace

Notifier::Notifier() {
  address_ = take_variable("NOTIFY_SOCKET");
  const std::string interval = take_variable("WATCHDOG_USEC");
  watchdog_interval_ = watchdog_of(interval, take_variable("WATCHDOG_PID"));
  const std::string kept = take_variable("LISTEN_FDS");
  if (take_variable("LISTEN_PID") == std::to_string(getpid())) kept_ = parse_integer<int>(kept).value_or(0);
  chosen_ = kept_position(take_variable("LISTEN_FDNAMES"));
  for (int n = 0; n < kept_; ++n) (void)fcntl(kFirstKept + n, F_SETFD, FD_CLOEXEC);
  if (address_.empty() || address_.size() >= sizeof(sockaddr_un::sun_path)) return;
  environment_.push_back("NOTIFY_SOCKET=" + address_);
  if (watchdog_interval_) environment_.push_back("WATCHDOG_USEC=" + interval);
  if (address_.front() == '@') address_.front() = '\0';
  socket_ = UniqueFd(socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
}

void Notifier::reloading() const {
  // Type=notify-reload wants the time of the monotonic clock with it.
  send(fmt::format("RELOADING=1\nMONOTONIC_USEC={}", mono_now().time_since_epoch().count() / 1000), "");
}

UniqueFd Notifier::take_kept() const {
  if (chosen_ >= kept_) return {};
  forget_kept();
  for (int n = 0; n < kept_; ++n)
    if (n != chosen_) close(kFirstKept + n);
  return UniqueFd(kFirstKept + chosen_);
}

void Notifier::forget_kept() const {
  for (const std::string_view name : {kKeptName, kSpareName}) (void)forget(name, Duration(0));
}

Status Notifier::forget(std::string_view name, Duration patience) const {
  const std::string words = fmt::format("FDSTOREREMOVE=1\nFDNAME={}", name);
  Status status = tell(words, {}, patience);
  if (!status.ok()) send(words, "");  // needs no free descriptor
  return status;
}

Status Notifier::keep_spare(int descriptor) const { return tell(keep_words(kSpareName), std::span(&descriptor, 1), Duration(0)); }

Status Notifier::replace_kept(int descriptor, Duration patience) const {
  MESH_TRY_STATUS(forget(kKeptName, patience));
  MESH_TRY_STATUS(tell(keep_words(kKeptName), std::span(&descriptor, 1), patience));
  return forget(kSpareName, patience);
}

Status Notifier::keep(int descriptor) const {
  if (!has_manager()) return error(Code::Precondition, "no service manager started this process");
  MESH_TRY_STATUS(replace_kept(descriptor, kKeepTimeMax));
  return wait_until_read();
}

Status Notifier::pass_main_pid(pid_t pid) {
  if (!has_manager()) return {};
  Status status = tell(fmt::format("MAINPID={}", pid), {}, kKeepTimeMax);
  if (status.ok()) status = wait_until_read();
  main_ = false;
  return status;
}

// BARRIER=1: the manager closes the descriptor that comes with it once it has read what came before.
Status Notifier::wait_until_read() const {
  int ends[2] = {-1, -1};
  if (::pipe2(ends, O_CLOEXEC) != 0) return io_error("pipe", errno);
  const UniqueFd in(ends[0]);
  UniqueFd out(ends[1]);
  const int barrier = out.get();
  MESH_TRY_STATUS(tell("BARRIER=1", std::span(&barrier, 1), kKeepTimeMax));
  out.reset();
  if (ready_within(in.get(), 0, kKeepTimeMax)) return {};
  return error(Code::Timeout, "the service manager did not acknowledge within {} ms", to_millis(kKeepTimeMax));
}

Status Notifier::tell(std::string_view assignments, std::span<const int> descriptors, Duration patience) const {
  if (!main_) return error(Code::Precondition, "this is not the main process of the service");
  const UniqueFd socket(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  sockaddr_un to{};
  const socklen_t size = name_of(address_, to);
  if (!socket || ::connect(socket.get(), reinterpret_cast<const sockaddr*>(&to), size) != 0) return io_error("connect to the service manager", errno);
  (void)ready_within(socket.get(), POLLOUT, patience);  // its queue may be full
  return send_frame(socket.get(), assignments, descriptors);
}

void Notifier::send(std::string_view assignment, std::string_view status) const {
  if (!socket_ || !main_) return;
  std::string text(assignment);
  if (!status.empty()) text += fmt::format("{}STATUS={}", text.empty() ? "" : "\n", status);
  sockaddr_un to{};
  const socklen_t size = name_of(address_, to);
  (void)sendto(socket_.get(), text.data(), text.size(), MSG_NOSIGNAL, reinterpret_cast<const sockaddr*>(&to), size);
}

}  // namespace mesh::daemon
