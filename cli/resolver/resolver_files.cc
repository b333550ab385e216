#include "cli/resolver/resolver_files.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>

#include "base/os/file.h"
#include "cli/resolver/resolver_plan.h"
#include "net/mesh_range.h"
#include "net/host/resolv_conf.h"

namespace mesh::cli {
namespace {

std::string kept_path(const std::string& path) { return path + ".before-meshd"; }

std::string folder_of(const std::string& path) { return path.substr(0, path.rfind('/')); }

bool exists(const std::string& path) {
  struct stat info{};
  return lstat(path.c_str(), &info) == 0;
}

bool is_link(const std::string& path) {
  struct stat info{};
  return lstat(path.c_str(), &info) == 0 && S_ISLNK(info.st_mode);
}

mode_t mode_of(const std::string& path) {
  struct stat info{};
  return stat(path.c_str(), &info) == 0 ? info.st_mode & 0777 : 0644;
}

bool is_marked(std::string_view text) { return text.find(kDnsMark) != text.npos; }

Status remove_file(const std::string& path) {
  if (unlink(path.c_str()) != 0 && errno != ENOENT) return io_error(fmt::format("while removing {}", path), errno);
  return sync_dir(folder_of(path));
}

// A second name for the file as it is now; for a link itself, not for what it leads to.
Status keep(const std::string& path) {
  const std::string kept = kept_path(path);
  MESH_TRY_STATUS(remove_file(kept));
  if (link(path.c_str(), kept.c_str()) == 0 || errno == ENOENT) return {};
  if (errno == EPERM) return error(Code::Precondition, "{0} is immutable, perhaps to protect it from DHCP; run 'chattr -i {0}' first", path);
  return io_error(fmt::format("while backing up {} as {}", path, kept), errno);
}

Status put_back(const std::string& path) {
  const std::string kept = kept_path(path);
  if (rename(kept.c_str(), path.c_str()) != 0) return io_error(fmt::format("while restoring {}", path), errno);
  return remove_file(kept);  // rename(2) leaves both names of one and the same file, which is what an interrupted run leaves
}

// What is not ours in a text, for a comparison.
std::string rest_of(std::string_view text) {
  std::string rest = without_lines(text);
  while (rest.ends_with('\n')) rest.pop_back();
  return rest;
}

// Whether nobody else changed the file since. What a kept link leads to may have changed, which is no reason to lose the link.
bool is_as_left(const std::string& path, const std::string& text) {
  const std::string kept = kept_path(path);
  if (!exists(kept)) return false;
  return is_link(kept) ? is_marked(text) : rest_of(text) == rest_of(file_text(kept));
}

// There was no such file. Others, who make one with our lines of elsewhere in it, write more than these.
bool is_made_by_us(const std::string& path) {
  const std::string text = file_text(path);
  return is_marked(text) && rest_of(text).empty() && !is_link(path) && !exists(kept_path(path));
}

Status take_lines_out(const std::string& path, const std::string& text) {
  const std::string rest = without_lines(text);
  if (rest == text || is_link(path)) return {};
  return write_file_atomic(path, rest, {.mode = mode_of(path)});
}

}  // namespace

std::string file_text(const std::string& path) {
  auto text = read_file(path, net::kResolvConfBytesMax);
  return text.ok() ? std::move(*text) : std::string();
}

bool is_wired(const Place& place, std::string_view lines) {
  const std::string text = file_text(place.path);
  if (place.extent != Extent::Lines) return text == own_file_text(place, lines);
  const auto servers = net::nameservers_of(text);
  return !servers.empty() && servers.front() == net::kMeshDnsAddress.to_string();
}

bool is_ours(const Place& place) {
  if (place.extent != Extent::Lines) return is_marked(file_text(place.path));
  return exists(kept_path(place.path)) || is_made_by_us(place.path);
}

Status wire(const Place& place, std::string_view lines) {
  const auto found = read_file(place.path, net::kResolvConfBytesMax);
  if (!found.ok() && found.error().code != Code::NotFound) return found.error();
  const std::string text = found.ok() ? *found : std::string();
  if (place.extent != Extent::Lines) {
    if (exists(place.path) && !is_marked(text)) return error(Code::Precondition, "{} already exists and was not created by 'meshctl dns enable'; move it away first", place.path);
    MESH_TRY_STATUS(make_dirs(folder_of(place.path), 0755));
    return write_file_atomic(place.path, own_file_text(place, lines), {.mode = place.extent == Extent::Script ? mode_t{0755} : mode_t{0644}});
  }
  const std::string rest = without_lines(text);
  const bool rewritten = rest != text && exists(kept_path(place.path));  // by a DHCP client, which writes the agent but no mark
  if (!is_marked(text) && !rewritten) MESH_TRY_STATUS(keep(place.path));
  return write_file_atomic(place.path, with_lines(rest, lines), {.mode = mode_of(place.path)});
}

Result<Restored> restore(const Place& place) {
  const std::string& path = place.path;
  const std::string text = file_text(path);
  if (is_as_left(path, text)) {
    MESH_TRY_STATUS(put_back(path));
    return Restored::AsBefore;
  }
  if (place.extent != Extent::Lines || is_made_by_us(path)) {
    MESH_TRY_STATUS(remove_file(path));
    if (place.extent == Extent::Folder) (void)rmdir(folder_of(path).c_str());  // others' files keep it
    return Restored::AsBefore;
  }
  MESH_TRY_STATUS(take_lines_out(path, text));
  MESH_TRY_STATUS(remove_file(kept_path(path)));
  return Restored::OursOnly;
}

}  // namespace mesh::cli
