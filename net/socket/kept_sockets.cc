#include "net/socket/kept_sockets.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <set>

#include "base/monitor.h"

namespace mesh::net {

namespace {

struct Kept {
  UniqueFd fd;
  Endpoint local;
  BindOptions options;
};

Monitor<std::vector<Kept>>& kept() {
  static Monitor<std::vector<Kept>> sockets;
  return sockets;
}

std::atomic<bool> leaves{false};
std::atomic<std::uint64_t> changes{0};

constexpr std::uint16_t kChosenPortMin = 32768;  // Linux gives these to who asks for any port

int option(int descriptor, int name, int level = SOL_SOCKET) {
  int value = 0;
  socklen_t size = sizeof value;
  return getsockopt(descriptor, level, name, &value, &size) == 0 ? value : -1;
}

bool is_bound(int descriptor) {
  const int type = option(descriptor, SO_TYPE);
  // Apart from the raw socket for DNS responses, only listeners in other network namespaces are bound to a device.
  // A successor gets those from meshd-netns, and must not mistake one for a host socket with the same address.
  if (type != SOCK_RAW && option(descriptor, SO_BINDTOIFINDEX) > 0) return false;
  if (option(descriptor, IP_MINTTL, IPPROTO_IP) > 0) return false;  // so is a sidecar's port, which has no device
  if (type == SOCK_STREAM) return option(descriptor, SO_ACCEPTCONN) == 1;
  if (type != SOCK_DGRAM && type != SOCK_RAW) return false;
  sockaddr_storage peer{};
  socklen_t size = sizeof peer;
  const Endpoint local = local_endpoint(descriptor);
  return !local.is_unix() && local.address().port != 0 && ::getpeername(descriptor, reinterpret_cast<sockaddr*>(&peer), &size) != 0;
}

// A process that shuts down a unix listener also removes its file, so a file of that name is another socket's.
bool is_abandoned(int descriptor, const Endpoint& local) {
  pollfd state{.fd = descriptor, .events = 0, .revents = 0};
  return local.is_unix() && ::poll(&state, 1, 0) == 1 && (state.revents & POLLHUP) != 0;
}

bool matches(const Kept& socket, const Endpoint& where, const BindOptions& options) {
  if (socket.options.type != options.type || socket.options.reuse_port != options.reuse_port) return false;
  if (where.is_unix()) return socket.local == where && ::access(where.unix_path().c_str(), F_OK) == 0;
  if (socket.local.is_unix() || where.address().port != 0) return socket.local == where;
  const IpAddress& ip = where.address().ip;
  const bool of_one_query = options.type == SOCK_DGRAM && !ip.is_loopback();  // dns/relay.h: its port must be a new one
  return !of_one_query && socket.local.address().ip == ip && socket.local.address().port >= kChosenPortMin;
}

}  // namespace

std::vector<UniqueFd> bound_sockets() {
  std::vector<int> open;
  std::error_code fault;
  for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd", fault)) open.push_back(std::stoi(entry.path().filename()));
  std::vector<UniqueFd> all;
  std::set<int> copies;  // a copy can take the number of a listed descriptor that has been closed
  for (const int descriptor : open) {  // which another thread may close at any time: the copy is what counts
    UniqueFd copy(copies.contains(descriptor) ? -1 : fcntl(descriptor, F_DUPFD_CLOEXEC, 0));
    if (!copy || !is_bound(copy.get())) continue;
    copies.insert(copy.get());
    all.push_back(std::move(copy));
  }
  return all;
}

std::uint64_t bound_changes() { return changes; }
void count_bound_change() { ++changes; }

void leave_bound_sockets() { leaves = true; }
void own_bound_sockets() { leaves = false; }
bool leaves_bound_sockets() { return leaves; }

void set_kept_sockets(std::vector<UniqueFd> sockets) {
  kept().change([&](std::vector<Kept>& all) {
    for (UniqueFd& fd : sockets) {
      const BindOptions options{option(fd.get(), SO_TYPE), option(fd.get(), SO_REUSEPORT) == 1};
      const Endpoint local = local_endpoint(fd.get());
      if (!is_abandoned(fd.get(), local)) all.push_back({std::move(fd), local, options});
    }
  });
}

std::optional<UniqueFd> take_kept_socket(const Endpoint& where, const BindOptions& options) {
  return kept().change([&](std::vector<Kept>& all) -> std::optional<UniqueFd> {
    const auto found = std::find_if(all.begin(), all.end(), [&](const Kept& socket) { return matches(socket, where, options); });
    if (found == all.end()) {
      // The caller creates a new file, which a successor must not take for that of an old socket.
      if (where.is_unix()) std::erase_if(all, [&](const Kept& socket) { return socket.local == where; });
      return std::nullopt;
    }
    UniqueFd fd = std::move(found->fd);
    all.erase(found);
    return fd;
  });
}

bool has_kept_socket(const Endpoint& where, const BindOptions& options) {
  return kept().change([&](std::vector<Kept>& all) {
    return std::ranges::any_of(all, [&](const Kept& socket) { return matches(socket, where, options); });
  });
}

std::vector<Endpoint> drop_kept_sockets() {
  return kept().change([](std::vector<Kept>& all) {
    std::vector<Endpoint> dropped;
    for (const Kept& socket : all) dropped.push_back(socket.local);
    all.clear();
    return dropped;
  });
}

}  // namespace mesh::net
