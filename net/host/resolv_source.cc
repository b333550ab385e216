#include "net/host/resolv_source.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <vector>

#include "base/os/file.h"
#include "base/text/scan.h"
#include "net/host/resolv_conf.h"
#include "net/mesh_range.h"

namespace mesh::net {
namespace {

// In the order of NetworkManager.conf(5), where later files override earlier ones.
std::vector<std::string> network_manager_files(const std::string& root) {
  std::vector<std::string> files;
  for (const std::string_view base : {"/usr/lib", "/run", "/etc"}) {
    const std::string folder = root + std::string(base) + "/NetworkManager/";
    if (base == "/etc") files.push_back(folder + "NetworkManager.conf");
    const auto first = std::ssize(files);
    std::error_code failure;
    for (std::filesystem::directory_iterator entry(folder + "conf.d", failure), end; !failure && entry != end;
         entry.increment(failure))
      if (entry->path().extension() == ".conf") files.push_back(entry->path());
    std::sort(files.begin() + first, files.end());
  }
  std::erase(files, root + kNetworkManagerDropIn);
  return files;
}

// Empty if /etc/resolv.conf is a regular file, and was one before.
std::string original_link_target(const std::string& root) {
  std::error_code failure;
  const std::string target = std::filesystem::read_symlink(root + kResolvConf, failure);
  return target.empty() ? std::filesystem::read_symlink(root + kResolvConfBackup, failure).string() : target;
}

}  // namespace

bool network_manager_owns_resolv_conf(const std::string& root) {
  std::map<std::string, std::string> settings;
  for (const std::string& path : network_manager_files(root)) {
    auto file = read_file(path, kResolvConfBytesMax);
    if (!file.ok() && file.error().code == Code::NotFound) continue;
    if (!file.ok()) return false;  // it may say dns=none
    std::string& text = *file;
    std::erase_if(text, [](char c) { return c == ' ' || c == '\t' || c == '\r'; });
    bool in_main = false;
    for (std::string_view rest = text; !rest.empty();) {
      std::string_view line = take_until(rest, '\n');
      if (line.starts_with('[')) in_main = line == "[main]";
      const std::string key(take_until(line, '='));
      if (in_main) settings[key] = line;
    }
  }
  if (settings["dns"] == "none" || settings["rc-manager"] == "unmanaged") return false;
  const std::string target = original_link_target(root);
  return target.empty() || target.ends_with("run/NetworkManager/resolv.conf") ||
         settings["rc-manager"] == "file";
}

std::string with_current_nameservers(std::string text, const std::string& root) {
  if (!lists_agent(text)) return text;
  std::error_code failure;
  std::string source = root + kResolvConfBackup;
  if (text.starts_with(kNetworkManagerHeader) &&
      std::filesystem::exists(root + kNetworkManagerDropIn, failure) &&
      network_manager_owns_resolv_conf(root))
    source = root + kNetworkManagerResolvConf;
  else if (!std::filesystem::is_symlink(source, failure))
    return text;
  // A missing file has the earliest time.
  if (std::filesystem::last_write_time(source, failure) <
      std::filesystem::last_write_time(root + kResolvConf, failure))
    return text;
  const auto current = read_file(source, kResolvConfBytesMax);
  if (!current.ok() || nameservers_of(*current).empty()) return text;
  return "nameserver " + kMeshDnsAddress.to_string() + "\n" + *current;
}

}  // namespace mesh::net
