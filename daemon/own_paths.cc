#include "daemon/own_paths.h"

namespace mesh::daemon {

ReservedPaths own_paths(const model::Config& config) {
  std::vector<std::string> paths{config.data_dir, config.snapshots.dir, config.http_socket,
                                 config.script_socket, config.library_mode.socket.value_or("")};
  for (const auto* list : {&config.source_paths, &config.container_engines})
    paths.insert(paths.end(), list->begin(), list->end());
  for (const std::string& log : {config.log_requests_to, config.log_audit_to})
    if (log.starts_with('/') || log.starts_with("unix:/")) paths.push_back(log.substr(log.find('/')));
  // Not all of run_dir: under the packaged units, it is the only place for applications' sockets.
  if (!config.run_dir.empty())
    for (const char* name :
         {"agent.sock", "main.sock", "netns.sock", "nomad.sock", "steer.sock", "workload.sock", "crashes",
          "crashes.tmp", "policy", "registered", "registered.tmp", "running", "udp-ports"})
      paths.push_back(fmt::format("{}/{}", config.run_dir, name));
  std::erase(paths, "");
  return {std::move(paths)};
}

}  // namespace mesh::daemon
