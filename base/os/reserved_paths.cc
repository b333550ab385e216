#include "base/os/reserved_paths.h"

#include <filesystem>

namespace mesh {
namespace {

using Path = std::filesystem::path;

bool same_inode(const Path& a, const Path& b) {
  std::error_code ignored;
  return std::filesystem::equivalent(a, b, ignored);
}

// From the nearest directory above `path` that exists, up to the root, as the kernel resolves them.
std::vector<Path> ancestors_of(const Path& path) {
  std::error_code ignored;
  Path at = path.parent_path();
  while (at.has_relative_path() && !std::filesystem::is_directory(at, ignored)) at = at.parent_path();
  std::vector<Path> ancestors{at};
  for (at /= ".."; std::filesystem::exists(at, ignored) && !same_inode(at, ancestors.back()); at /= "..")
    ancestors.push_back(at);
  return ancestors;
}

}  // namespace

Status ReservedPaths::check(const std::string& path) const {
  const Path wanted(path);
  const std::vector<Path> ancestors = ancestors_of(wanted);
  for (const std::string& text : paths) {
    std::error_code ignored;
    const Path reserved = std::filesystem::absolute(text, ignored);
    // A file in the place of a missing parent directory would be in the way, too.
    for (Path at = reserved; at.has_relative_path(); at = at.parent_path())
      if (at.filename() == wanted.filename() && same_inode(at.parent_path(), wanted.parent_path()))
        return error(Code::Invalid, "{} is reserved for meshd; use a different name", path);
    for (const Path& ancestor : ancestors)
      if (same_inode(reserved, ancestor))
        return error(Code::Invalid, "{} is in {}, which is reserved for meshd; use a different directory",
                     path, text);
  }
  return {};
}

}  // namespace mesh
