// Files and directories in which a client must not make this process create anything. Any thread.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"

namespace mesh {

struct ReservedPaths {
  std::vector<std::string> paths{};  // they need not exist

  // Code::Invalid if `path` is one of them or lies below one. Directories are compared by inode, so
  // symbolic links and ".." do not hide them. Links can change: check again immediately before use.
  [[nodiscard]] Status check(const std::string& path) const;
};

}  // namespace mesh
