#include "net/host/cgroup_tree.h"

#include <dirent.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <memory>

#include "base/os/file.h"
#include "base/text/unit_name.h"
#include "net/host/sender_records.h"

namespace mesh::net {

namespace {

bool is_unit(std::string_view name) { return name.ends_with(".service") || name.ends_with(".scope"); }

bool is_system_slice(std::string_view name) { return name.ends_with(".slice") && name != "user.slice"; }

// A control group that ended has no folder, or one that cannot be read any more.
bool is_gone(int cause) { return cause == ENOENT || cause == ENOTDIR || cause == ENODEV; }

// Calls visit(name, id) for each folder in this one; ends early when it returns false. A folder that is gone has none.
// False: it could not be looked into.
template <class Visit>
bool each_folder_in(const std::string& folder, Visit visit) {
  const std::unique_ptr<DIR, int (*)(DIR*)> opened(opendir(folder.c_str()), closedir);
  if (opened == nullptr) return is_gone(errno);
  while (const dirent* entry = readdir(opened.get())) {
    const std::string name = entry->d_name;
    if (entry->d_type != DT_DIR || name == "." || name == "..") continue;
    if (!visit(name, std::uint64_t{entry->d_ino})) break;
  }
  return true;
}

// The first name in the path that is not that of a system slice; empty: there is none.
std::string_view first_below_slices(std::string_view path) {
  for (;;) {
    const std::string_view name = path.substr(0, path.find('/'));
    if (!is_system_slice(name)) return name;
    path.remove_prefix(std::min(name.size() + 1, path.size()));
  }
}

// Whether the cgroup is an instance of the template. If not, `instances` has their folders. Nothing: unknown.
std::optional<bool> is_template_instance(std::uint64_t id, const std::string& root, std::string_view unit, std::vector<std::string>& instances) {
  std::vector<std::string> slices{root};
  bool found = false;
  for (std::size_t i = 0; i < slices.size() && !found; ++i) {
    const std::string here = slices[i];
    const bool looked = each_folder_in(here, [&](const std::string& name, std::uint64_t one) {
      if (is_system_slice(name)) slices.push_back(here + "/" + name);
      if (!covers_unit(unit, name)) return true;
      instances.push_back(here + "/" + name);
      found = one == id;
      return !found;
    });
    if (!looked || slices.size() > kCgroupsMax) return std::nullopt;
  }
  return found;
}

}  // namespace

std::optional<bool> cgroup_is_below(std::uint64_t id, const std::string& folder, std::size_t folders_max) {
  if (is_recorded_below(id, folder)) return true;
  std::vector<std::string> open;
  if (const std::size_t mark = folder.rfind("//"); mark != std::string::npos && is_template_unit(folder.substr(mark + 2))) {
    if (const auto is_one = is_template_instance(id, folder.substr(0, mark), folder.substr(mark + 2), open); is_one != false) return is_one;
  } else {
    struct stat status {};
    if (::stat(folder.c_str(), &status) != 0) return is_gone(errno) ? std::optional(false) : std::nullopt;
    if (status.st_ino == id) return true;
    open.push_back(folder);
  }
  bool found = false;
  for (std::size_t i = 0; i < open.size() && !found; ++i) {
    if (i == folders_max) return std::nullopt;
    const std::string here = open[i];
    const bool looked = each_folder_in(here, [&](const std::string& name, std::uint64_t one) {
      found = one == id;
      if (open.size() <= folders_max) open.push_back(here + "/" + name);
      return !found;
    });
    if (!looked) return std::nullopt;
  }
  return found;
}

bool cgroup_path_is_below(std::string_view path, std::string_view folder) {
  if (folder.starts_with('/')) return is_template_unit(folder.substr(1)) && covers_unit(folder.substr(1), first_below_slices(path));
  return path.starts_with(folder) && (path.size() == folder.size() || path[folder.size()] == '/');
}

bool is_slice_path(std::string_view path) { return first_below_slices(path).empty(); }

std::optional<std::string> CgroupTree::find_root(const std::string& mounted) {
  for (const std::string& folder : {mounted, mounted + "/unified"})
    if (access((folder + "/cgroup.controllers").c_str(), F_OK) == 0) return folder;
  return std::nullopt;
}

CgroupTree CgroupTree::read(const std::string& root) {
  CgroupTree tree;
  tree.root_ = root;
  tree.read_folder(root, {}, 0);
  std::sort(tree.all_.begin(), tree.all_.end(), [](const Cgroup& a, const Cgroup& b) { return a.path < b.path; });
  for (std::size_t i = 0; i < tree.all_.size(); ++i) tree.by_id_.emplace(tree.all_[i].id, i);
  return tree;
}

void CgroupTree::read_folder(const std::string& folder, const Place& place, std::size_t depth) {
  if (depth == kCgroupDepthMax) return;
  each_folder_in(folder, [&](const std::string& name, std::uint64_t id) {
    // Units have a reserve, so that the groups of a delegated subtree cannot crowd them out of their policies.
    if (all_.size() >= (place.holds_units ? 2 * kCgroupsMax : kCgroupsMax)) return false;
    const std::string unit = place.holds_units && is_unit(name) ? name : place.unit;
    const Place below{place.path.empty() ? name : place.path + "/" + name, unit,
                      place.holds_units && is_system_slice(name)};
    all_.push_back({id, below.path, unit, below.holds_units});
    read_folder(folder + "/" + name, below, depth + 1);
    return true;
  });
}

const Cgroup* CgroupTree::find(std::uint64_t id) const {
  const auto found = by_id_.find(id);
  return found == by_id_.end() ? nullptr : &all_[found->second];
}

const Cgroup* CgroupTree::find_unit(std::string_view unit) const {
  const std::vector<const Cgroup*> found = find_units(unit);
  return found.empty() ? nullptr : found.front();
}

std::vector<const Cgroup*> CgroupTree::find_units(std::string_view unit) const {
  const bool all_instances = is_template_unit(unit);
  std::vector<const Cgroup*> found;
  for (const Cgroup& one : all_) {
    const std::string_view name = std::string_view(one.path).substr(one.path.rfind('/') + 1);
    if (name != one.unit || !covers_unit(unit, name)) continue;
    found.push_back(&one);
    if (!all_instances) break;
  }
  return found;
}

const Cgroup* CgroupTree::find_path(std::string_view path) const {
  if (path.starts_with('/')) path.remove_prefix(1);
  const auto found = std::lower_bound(all_.begin(), all_.end(), path, [](const Cgroup& a, std::string_view b) { return a.path < b; });
  return found == all_.end() || found->path != path ? nullptr : &*found;
}

std::vector<const Cgroup*> CgroupTree::slices() const {
  std::vector<const Cgroup*> found;
  for (const Cgroup& one : all_)
    if (one.holds_units) found.push_back(&one);
  return found;
}

std::vector<std::uint64_t> CgroupTree::ids() const {
  std::vector<std::uint64_t> ids;
  ids.reserve(all_.size() + 1);
  struct stat status {};
  if (::stat(root_.c_str(), &status) == 0) ids.push_back(status.st_ino);
  for (const Cgroup& one : all_) ids.push_back(one.id);
  return ids;
}

std::vector<std::uint64_t> CgroupTree::ids_of(const Cgroup& folder) const {
  std::vector<std::uint64_t> ids{folder.id};
  const std::string prefix = folder.path + "/";
  for (auto one = std::lower_bound(all_.begin(), all_.end(), prefix, [](const Cgroup& a, const std::string& b) { return a.path < b; });
       one != all_.end() && one->path.starts_with(prefix); ++one)
    ids.push_back(one->id);
  std::sort(ids.begin(), ids.end());
  return ids;
}

std::optional<std::string> cgroup_path_of(std::string_view process) {
  const auto text = read_file(fmt::format("/proc/{}/cgroup", process), ByteCount(64 * 1024));
  if (!text.ok()) return std::nullopt;
  constexpr std::string_view kVersion2 = "\n0::/";  // a line for each hierarchy: NUMBER:CONTROLLERS:PATH
  const std::string lines = "\n" + *text;
  const std::size_t line = lines.find(kVersion2);
  if (line == std::string::npos) return std::nullopt;
  const std::size_t path = line + kVersion2.size();
  return lines.substr(path, lines.find('\n', path) - path);
}

}  // namespace mesh::net
