#include "cli/debug/host_files.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <memory>

#include "base/os/file.h"
#include "base/os/open_file.h"
#include "base/text/document.h"
#include "cli/output.h"
#include "cli/program.h"
#include "model/config/consul_settings.h"
#include "model/config/crash_report.h"

namespace mesh::cli {
namespace {

Result<std::vector<std::string>> sorted_entries(const std::string& path) {
  DIR* folder = opendir(path.c_str());
  if (folder == nullptr) return io_error("list " + path, errno);
  std::vector<std::string> paths;
  for (const dirent* entry = readdir(folder); entry != nullptr && paths.size() < kBundleFilesMax;
       entry = readdir(folder))
    if (entry->d_name[0] != '.') paths.push_back(path + "/" + entry->d_name);
  closedir(folder);
  std::sort(paths.begin(), paths.end());
  return paths;
}

// All scalars become strings, so that a numeric password is redacted like any other.
JsonValue yaml_as_strings(const YamlNode& node) {
  if (node.kind == YamlNode::Kind::Null) return {};
  if (node.kind == YamlNode::Kind::Scalar) return JsonValue(node.scalar);
  if (node.kind == YamlNode::Kind::List) {
    JsonList items;
    for (const YamlNode& item : node.items) items.push_back(yaml_as_strings(item));
    return JsonValue(std::move(items));
  }
  JsonMembers members;
  for (const YamlNode::Entry& entry : node.entries)
    members.emplace_back(entry.name, yaml_as_strings(entry.value));
  return JsonValue(std::move(members));
}

std::pair<std::string, JsonValue> config_tree(const std::string& path) {
  const auto text = read_file(path, ByteCount{YamlLimits().size_max});
  if (!text.ok()) return {"Status", JsonValue(text.error().message)};
  if (model::is_consul_file(*text, path)) return {"Status", JsonValue(std::string("omitted: a Consul file"))};
  std::vector<YamlFinding> errors;
  const YamlNode root = parse_document(*text, path, errors);
  if (!errors.empty())
    return {"Status", JsonValue(fmt::format("omitted: invalid YAML in line {}", errors.front().mark.line))};
  return {"Content", yaml_as_strings(root)};
}

Result<std::string> tool_output(const std::string& name, const std::vector<std::string>& arguments) {
  for (const char* folder : {"/usr/bin/", "/bin/", "/usr/sbin/", "/sbin/"}) {
    if (access((folder + name).c_str(), X_OK) != 0) continue;
    MESH_TRY(output, run_program(folder + name, arguments));
    if (output.exit_status != 0) return error(Code::Io, "{} failed: {}", name, output.err);
    return std::move(output.out);
  }
  return error(Code::NotFound, "{} is not installed", name);
}

}  // namespace

JsonValue read_config_trees(const model::ConfigSources& sources) {
  std::vector<std::string> paths;
  if (auto entries = sorted_entries(sources.directory); entries.ok()) paths = std::move(*entries);
  // JSON and HCL files may be Consul's, whose secret keys the redaction does not know.
  std::erase_if(paths,
                [](const std::string& path) { return !path.ends_with(".yaml") && !path.ends_with(".yml"); });
  if (!sources.file.empty()) paths.insert(paths.begin(), sources.file);
  JsonList files;
  for (const std::string& path : paths)
    files.emplace_back(JsonMembers{{"File", JsonValue(path)}, config_tree(path)});
  return JsonValue(std::move(files));
}

// Partial lines are dropped, because a truncated secret might match no pattern.
Result<std::string> read_recent_log(const std::string& file) {
  if (file.empty()) {
    MESH_TRY(journal,
             tool_output("journalctl", {"--no-pager", "--quiet", "--output=short-iso", "--lines=3000",
                                        "--unit=meshd", "--unit=meshd-server", "--unit=meshd-steer"}));
    if (journal.empty())
      return error(Code::NotFound, "the journal has no readable entries; {}use --log-file",
                   geteuid() == 0 ? "" : "run as root or ");
    return journal.substr(0, journal.rfind('\n') + 1);
  }
  const UniqueFd fd(open(file.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
  struct stat info{};
  if (!fd || fstat(fd.get(), &info) != 0) return io_error("open " + file, errno);
  if (!S_ISREG(info.st_mode)) return error(Code::Invalid, "{} is not a regular file", file);
  const off_t offset = std::max<off_t>(info.st_size - static_cast<off_t>(kBundleLogBytesMax), 0);
  std::string text(kBundleLogBytesMax, '\0');
  const ssize_t size = pread(fd.get(), text.data(), text.size(), offset);
  if (size < 0) return io_error("read " + file, errno);
  text.resize(static_cast<std::size_t>(size));
  if (text.find('\0') != std::string::npos)
    return error(Code::Invalid, "{} is not UTF-8 text, so it cannot be redacted", file);
  text.resize(text.rfind('\n') + 1);
  return offset == 0 ? text : text.substr(text.find('\n') + 1);
}

Result<std::string> read_crash_reports(const std::string& run_dir, bool agent_is_down) {
  std::vector<std::string> paths{model::crash_log_path(run_dir)};
  if (agent_is_down) paths.insert(paths.begin(), model::running_path(run_dir));
  std::string reports;
  for (const std::string& path : paths) {
    auto file = OpenFile::open(path, O_RDONLY | O_NOFOLLOW);  // the daemon's user could plant a link
    if (!file.ok() && file.error().code == Code::NotFound) continue;
    if (!file.ok()) return file.error();
    MESH_TRY(text, file->read(model::kCrashLogBytesMax));
    reports.append(text).append("\n");
  }
  return reports;
}

Result<std::string> list_data_dir(const std::string& path) {
  MESH_TRY(entries, sorted_entries(path));
  entries.insert(entries.begin(), path);
  std::string listing;
  for (const std::string& entry : entries)
    if (struct stat info{}; lstat(entry.c_str(), &info) == 0)
      listing += fmt::format("{:06o} {}:{} {:>10} {}\n", info.st_mode, info.st_uid, info.st_gid, info.st_size,
                             printable(entry));
  return listing;
}

std::string describe_system() {
  constexpr ByteCount kSystemFileBytesMax{65'536};
  std::string text;
  const auto add = [&text](std::string_view title, const Result<std::string>& content) {
    text += fmt::format("== {}\n{}\n", title, content.ok() ? *content : content.error().message);
  };
  for (const char* path :
       {"/proc/version", "/etc/os-release", "/proc/loadavg", "/proc/meminfo", "/etc/resolv.conf"})
    add(path, read_file(path, kSystemFileBytesMax));
  add("ip address", tool_output("ip", {"address"}));
  add("ip route", tool_output("ip", {"route", "show", "table", "all"}));
  return text;
}

}  // namespace mesh::cli
