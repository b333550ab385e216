#include "agent/proxy/snapshot/socket_place.h"

#include <sys/stat.h>

#include <filesystem>

namespace mesh::proxy {
namespace {

constexpr int kSocketLinksMax = 40;  // as in the kernel

bool is_trusted_link(const std::filesystem::path& link, const std::filesystem::path& target) {
  struct stat own{};
  if (::lstat(link.c_str(), &own) != 0) return false;
  const auto has_same_owner = [&own](const std::filesystem::path& path) {
    struct stat other{};
    return ::stat(path.c_str(), &other) == 0 && other.st_uid == own.st_uid;
  };
  return own.st_uid == 0 || has_same_owner(target) || has_same_owner(target.parent_path());
}

// Unlike weakly_canonical(), this follows dangling links, which a stopped application leaves behind.
std::filesystem::path resolve_socket_path(const std::filesystem::path& path) {
  std::vector<std::filesystem::path> left;  // the next component is last
  const auto push = [&left](const std::filesystem::path& more) {
    const std::vector<std::filesystem::path> names(more.begin(), more.end());
    left.insert(left.end(), names.rbegin(), names.rend());
  };
  push(path);
  std::filesystem::path resolved = "/";
  for (int links = 0; !left.empty();) {
    const std::filesystem::path name = std::move(left.back());
    left.pop_back();
    if (name.empty() || name == ".") continue;
    const std::filesystem::path next = name == ".." ? resolved.parent_path() : resolved / name;
    std::error_code not_a_link;
    const std::filesystem::path target = std::filesystem::read_symlink(next, not_a_link);
    if (not_a_link || ++links > kSocketLinksMax ||
        (left.empty() && !is_trusted_link(next, resolved / target)))
      resolved = next;
    else
      push(target);
  }
  return resolved;
}

}  // namespace

SocketPlace::SocketPlace(const std::string& path) {
  for (std::filesystem::path at = resolve_socket_path(path); at.has_relative_path(); at = at.parent_path()) {
    below_.insert(0, at.filename().string() + "/");
    struct stat parent{};
    if (::stat(at.parent_path().c_str(), &parent) != 0 || !S_ISDIR(parent.st_mode)) continue;
    device_ = parent.st_dev;
    inode_ = parent.st_ino;
    break;
  }
}

bool SocketPlace::blocks(const SocketPlace& other) const {
  return device_ == other.device_ && inode_ == other.inode_ && other.below_.starts_with(below_);
}

Status check_socket_bind(const std::string& bind, const std::vector<std::string>& applications) {
  if (applications.empty()) return {};
  const SocketPlace wanted(bind);
  for (const std::string& path : applications)
    if (wanted.blocks(SocketPlace(path)))
      return error(Code::Conflict, "{} would block the application socket {}", bind, path);
  return {};
}

}  // namespace mesh::proxy
