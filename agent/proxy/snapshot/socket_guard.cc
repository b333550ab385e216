#include "agent/proxy/snapshot/socket_guard.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "agent/proxy/snapshot/snapshot.h"

namespace mesh::proxy {
namespace {

// std::filesystem::equivalent() does not compare sockets.
bool is_same_socket_file(const std::string& a, const std::string& b) {
  struct stat first{};
  struct stat second{};
  return ::stat(a.c_str(), &first) == 0 && ::stat(b.c_str(), &second) == 0 && first.st_dev == second.st_dev &&
         first.st_ino == second.st_ino;
}

// The snapshot cannot tell whether a bind is open: an application may hold its path, and a bind with a
// conflict may not have closed yet. The file's owner can, also for the other process of a restart.
bool may_be_open(const ServiceBind& bind) {
  struct stat file{};
  if (::lstat(bind.at.unix_path().c_str(), &file) != 0) return bind.conflict.empty();
  // Applications can run as root too, and must then still win their socket from a bind.
  return file.st_uid == ::geteuid() && (bind.conflict.empty() || file.st_uid != 0);
}

}  // namespace

Status SocketGuard::check(const ProxySnapshot* snapshot, std::string_view instance,
                          const std::string& bound) {
  const auto belongs_to = [&bound](std::string_view owner) {
    return error(Code::Unavailable, "{} belongs to {}; specify the application's own socket", bound, owner);
  };
  if (!cleared_.contains(bound)) {
    if (!reserved_.check(bound).ok()) return belongs_to("meshd");
    if (cleared_.size() == kClearedSocketsMax) cleared_.clear();
    cleared_.insert(bound);
  }
  if (snapshot == nullptr) return {};
  const auto is_bound = [&bound](const net::Endpoint* at) {
    return at != nullptr && at->is_unix() && at->unix_path() == bound;
  };
  const auto is_agents = [&](const ServiceBind& bind) { return is_bound(&bind.at) && may_be_open(bind); };
  if (std::ranges::any_of(*snapshot->binds, is_agents)) return belongs_to("meshd");
  const LocalInstance* own = find_instance(*snapshot, instance);
  if (own == nullptr || is_bound(find_dial(*own, {}))) return {};
  // The definitions may spell one socket differently. A service whose path is not a link has the better
  // claim.
  std::error_code ignored;
  const auto leads_there = [&](const net::Endpoint* at) {
    return is_bound(at) || (at != nullptr && at->is_unix() && is_same_socket_file(at->unix_path(), bound));
  };
  const net::Endpoint* path = find_dial(*own, {});
  if (leads_there(path) && !std::filesystem::is_symlink(path->unix_path(), ignored)) return {};
  for (const auto& [id, other] : *snapshot->instances)
    if (other.service != own->service && leads_there(find_dial(other, {})))
      return belongs_to("another service");
  return {};
}

Status SocketGuard::check_target(const ProxySnapshot* snapshot, std::string_view instance,
                                 const std::string& path) {
  std::error_code unresolved;
  const std::string target = std::filesystem::canonical(path, unresolved).string();
  return check(snapshot, instance, unresolved ? path : target);
}

}  // namespace mesh::proxy
