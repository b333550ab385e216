#include "net/host/run_scopes.h"

#include <sys/stat.h>
#include <sys/xattr.h>

#include <cerrno>
#include <filesystem>

#include "base/os/fd.h"

namespace mesh::net {
namespace {

// Setting it requires write permission on the folder. Unlike trusted.*, the agent's user can read it.
constexpr const char* kRunAttribute = "user.meshd.run";

bool is_folder_of_root(const std::string& folder) {
  struct stat status{};
  return ::lstat(folder.c_str(), &status) == 0 && S_ISDIR(status.st_mode) && status.st_uid == 0 &&
         (status.st_mode & (S_IWGRP | S_IWOTH)) == 0;
}

}  // namespace

std::vector<RunScope> read_run_scopes(const std::string& cgroup_root) {
  const std::string slice = cgroup_root + "/" + kRunSlice;
  std::vector<RunScope> scopes;
  if (cgroup_root.empty() || !is_folder_of_root(slice)) return scopes;
  Bytes buffer(kRunMarkBytesMax, '\0');
  std::error_code failure;
  // `meshctl run` keeps to the limit, but commands that start together can pass it.
  for (std::filesystem::directory_iterator entry(slice, failure), end;
       !failure && entry != end && scopes.size() < 2 * kRunScopesMax; entry.increment(failure)) {
    const std::filesystem::path& folder = entry->path();
    if (folder.extension() != ".scope" || !is_folder_of_root(folder)) continue;
    const ssize_t size = ::getxattr(folder.c_str(), kRunAttribute, buffer.data(), buffer.size());
    scopes.push_back({std::string(kRunSlice) + "/" + folder.filename().string(),
                      buffer.substr(0, size < 0 ? 0 : static_cast<std::size_t>(size))});
  }
  return scopes;
}

Status mark_run_scope(const std::string& folder, ByteView mark) {
  if (::setxattr(folder.c_str(), kRunAttribute, mark.data(), mark.size(), XATTR_CREATE) == 0) return {};
  return io_error(errno == ENOTSUP ? "marking a cgroup, which requires Linux 5.7" : folder, errno);
}

}  // namespace mesh::net
