#include "agent/library/unix_peer.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>

#include "base/os/file.h"
#include "net/host/cgroup_tree.h"

namespace mesh::agent {
namespace {

constexpr std::size_t kClientPrefaceBytes = 24;
// Http2Session sets SETTINGS_NO_RFC7540_PRIORITIES, which must not change after the first frame (RFC 9218).
constexpr ByteView kProbeSettings{"\0\0\6\4\0\0\0\0\0\0\x09\0\0\0\1", 15};
constexpr ByteView kSettingsAck{"\0\0\0\4\1\0\0\0\0", 9};
constexpr std::size_t kEarlyInputBytesMax = std::size_t{96} * 1024;  // the initial window, and headers
constexpr ByteCount kProcessListBytesMax{std::size_t{4} * 1024 * 1024};
constexpr int kNetnsCookieOption = 71;  // SO_NETNS_COOKIE, since Linux 5.14

UniqueFd open_pidfd(pid_t pid) { return UniqueFd(static_cast<int>(syscall(SYS_pidfd_open, pid, 0))); }

// The number of PID namespaces in which the process has an ID; 0 if it is unknown.
std::ptrdiff_t pid_namespace_depth(const UniqueFd& process) {
  const auto info = read_file(fmt::format("/proc/self/fdinfo/{}", process.get()), ByteCount(4096));
  const std::size_t start = info.ok() ? info->find("NSpid:") : std::string::npos;
  if (start == std::string::npos) return 0;
  const std::string line = info->substr(start, info->find('\n', start) - start);
  return std::count(line.begin(), line.end(), '\t');
}

// An accepted Unix socket belongs to the client's network namespace.
std::uint64_t netns_cookie_of(int socket) {
  std::uint64_t cookie = 0;
  socklen_t size = sizeof cookie;
  return getsockopt(socket, SOL_SOCKET, kNetnsCookieOption, &cookie, &size) == 0 ? cookie : 0;
}

std::optional<std::uint64_t> find_cgroup_of_process(pid_t pid) {
  const auto root = net::CgroupTree::find_root();
  if (!root) return std::nullopt;
  const std::string line = fmt::format("\n{}\n", pid);
  const net::CgroupTree tree = net::CgroupTree::read(*root);
  for (const std::uint64_t id : tree.ids()) {
    const net::Cgroup* group = tree.find(id);
    const std::string folder = group == nullptr ? *root : *root + '/' + group->path;
    const auto members = read_file(folder + "/cgroup.procs", kProcessListBytesMax);
    if (members.ok() && ('\n' + *members).find(line) != std::string::npos) return id;
  }
  return std::nullopt;
}

}  // namespace

bool remove_settings_ack(Bytes& received) {
  for (std::size_t at = kClientPrefaceBytes; at + kSettingsAck.size() <= received.size();) {
    const ByteView frame = ByteView(received).substr(at);
    if (frame.starts_with(kSettingsAck)) {
      received.erase(at, kSettingsAck.size());
      return true;
    }
    at += kSettingsAck.size() + (read_be32(frame) >> 8);
  }
  return false;
}

Status UnixPeerProbe::start(const net::Stream& stream, int listener) {
  const auto peer = stream.peer_credentials();
  if (!peer || peer->pid <= 0) return error(Code::Denied, "the caller is outside the agent's PID namespace");
  caller_.facts = {.uid = peer->uid, .pid = peer->pid};
  process_ = open_pidfd(peer->pid);
  socket_ = UniqueFd(fcntl(stream.descriptor(), F_DUPFD_CLOEXEC, 0));
  const int on = 1;
  if (!process_ || !socket_ || setsockopt(socket_.get(), SOL_SOCKET, SO_PASSCRED, &on, sizeof on) != 0)
    return error(Code::Io, "cannot inspect process {} (errno {})", peer->pid, errno);
  const std::ptrdiff_t depth = pid_namespace_depth(process_);
  caller_.isolated = depth == 0 || depth != pid_namespace_depth(open_pidfd(getpid())) ||
                     netns_cookie_of(socket_.get()) != netns_cookie_of(listener);

  for (bool more = true; more;) {
    MESH_TRY(sender, receive());
    more = sender.has_value();
  }
  if (remove_settings_ack(received_)) return error(Code::Corrupt, "the client acknowledged unsent settings");
  if (send(socket_.get(), kProbeSettings.data(), kProbeSettings.size(), MSG_NOSIGNAL) !=
      std::ssize(kProbeSettings))
    return error(Code::Unavailable, "the client closed the connection");
  MESH_TRY(watcher, net::Readable::watch(stream.loop(), socket_.get(), [this] {
             const Status status = on_readable();
             if (status.ok()) return;
             done_(status.error(), {});
             readable_.reset();
           }));
  readable_ = std::move(watcher);
  return {};
}

Result<std::optional<pid_t>> UnixPeerProbe::receive() {
  std::array<char, 4096> buffer{};
  // There is no room for descriptors, so the kernel discards any that the client sends.
  alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(ucred))> control{};
  iovec vector{buffer.data(), buffer.size()};
  msghdr message{};
  message.msg_iov = &vector;
  message.msg_iovlen = 1;
  message.msg_control = control.data();
  message.msg_controllen = control.size();
  const ssize_t size = recvmsg(socket_.get(), &message, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
  if (size < 0 && errno == EAGAIN) return std::optional<pid_t>();
  if (size <= 0) return error(Code::Unavailable, "the client closed the connection");
  received_.append(buffer.data(), static_cast<std::size_t>(size));
  if (received_.size() > kEarlyInputBytesMax)
    return error(Code::Overloaded, "the client did not acknowledge the HTTP/2 settings");
  ucred sender{};
  if (const cmsghdr* header = CMSG_FIRSTHDR(&message);
      header != nullptr && header->cmsg_type == SCM_CREDENTIALS)
    std::memcpy(&sender, CMSG_DATA(header), sizeof sender);
  return std::optional<pid_t>(sender.pid);
}

Status UnixPeerProbe::on_readable() {
  MESH_TRY(sender, receive());
  if (!sender || !remove_settings_ack(received_)) return {};
  if (sender != caller_.facts.pid) return error(Code::Denied, "another process opened the connection");
  if (!find_cgroup_) {
    readable_.reset();
    on_cgroup(std::nullopt);
    return {};
  }
  MESH_TRY(ticket, queue_.reserve(std::to_string(caller_.facts.uid.value_or(0))));
  queue_.submit(
      std::move(ticket), [pid = *sender] { return find_cgroup_of_process(pid); },
      callbacks_.bind([this](std::optional<std::uint64_t> cgroup) { on_cgroup(cgroup); }));
  readable_.reset();
  return {};
}

void UnixPeerProbe::on_cgroup(std::optional<std::uint64_t> cgroup) {
  pollfd exited{process_.get(), POLLIN, 0};
  if (poll(&exited, 1, 0) != 0) return done_(error(Code::Denied, "the calling process has exited"), {});
  caller_.facts.cgroup = cgroup;
  process_.reset();
  socket_.reset();
  done_(caller_, std::move(received_));
}

}  // namespace mesh::agent
