// Installs the CNI plugin on the node. The network's own configuration is never changed: a copy with the
// plugin added takes precedence over it. Everything stays in place while the DaemonSet's pod is down. Blocks.
#pragma once

#include <string>

#include "daemon/kubernetes/cni_messages.h"

namespace mesh::kubernetes {

// Each directory has the same path on the node and in the container.
struct CniDirs {
  std::string config;
  std::string programs;
  std::string state;

  [[nodiscard]] std::string chained_config_path() const {
    return fmt::format("{}/{}", config, kChainedConfigName);
  }
};

// Copies this program, and the libraries of its image.
[[nodiscard]] Status install_plugin(const CniDirs& dirs);
// Follows the network's configuration. Writes nothing that is unchanged.
[[nodiscard]] Status update_plugin_config(const CniDirs& dirs, const PluginState& state);
// The program stays, because a runtime may call it to delete the network of an existing pod.
[[nodiscard]] Status remove_plugin_config(const CniDirs& dirs);

}  // namespace mesh::kubernetes
