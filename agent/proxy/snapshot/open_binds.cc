#include "agent/proxy/snapshot/open_binds.h"

#include <mutex>
#include <set>

namespace mesh::proxy {
namespace {

struct OpenBindPaths {
  std::mutex mutex;
  std::multiset<std::string> paths;
};

OpenBindPaths& open_bind_paths() {
  static OpenBindPaths all;
  return all;
}

}  // namespace

OpenBind::OpenBind(std::string path) : path_(std::move(path)) {
  const std::scoped_lock lock(open_bind_paths().mutex);
  open_bind_paths().paths.insert(path_);
}

OpenBind::~OpenBind() {
  const std::scoped_lock lock(open_bind_paths().mutex);
  open_bind_paths().paths.extract(path_);
}

bool OpenBind::exists(const std::string& path) {
  const std::scoped_lock lock(open_bind_paths().mutex);
  return open_bind_paths().paths.contains(path);
}

}  // namespace mesh::proxy
