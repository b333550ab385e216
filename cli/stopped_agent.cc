#include "cli/stopped_agent.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

#include "base/result.h"
#include "base/text/shell.h"

namespace mesh::cli {

StoppedAgent diagnose_stopped_agent(const std::string& data_dir) {
  const auto exists = [&](std::string_view name) {
    return access(fmt::format("{}/{}", data_dir, name).c_str(), F_OK) == 0;
  };
  const std::string join = "'meshctl join --token-file FILE' with a new join token";
  struct stat info{};
  if (const std::string record = data_dir + "/node.json"; stat(record.c_str(), &info) != 0) {
    const bool absent = errno == ENOENT;
    if (errno == EACCES) return {data_dir + " is not readable by this user", "run 'meshctl doctor' as root"};
    if (exists("server.json")) return {record + " is missing", "restore it from a backup of this host"};
    return {"this host has not joined a mesh",
            "run " + join + ", or create a new mesh with 'meshctl cluster init'", absent};
  }
  if (exists("cache/removed"))
    return {"this host was removed from the mesh", "run 'meshctl leave --force', then " + join};
  if (!exists("node.crt")) return {"the last join did not complete", "run " + join};
  const std::string start =
      fmt::format("'systemctl enable --now {}'", exists("server.json") ? "meshd-server" : "meshd");
  for (const std::string_view name : {"node.key", "gossip.key", "roots.pem"}) {
    const std::string path = fmt::format("{}/{}", data_dir, name);
    if (stat(path.c_str(), &info) != 0 || info.st_size == 0)
      return {path + " is missing or empty", "restore it from a backup of this host, then run " + start};
    if (name.ends_with(".key") && (info.st_mode & 0077) != 0)
      return {path + " is accessible to other users",
              fmt::format("run 'chmod 600 {}', then {}", shell_word(path), start)};
  }
  return {{}, "run " + start};
}

}  // namespace mesh::cli
