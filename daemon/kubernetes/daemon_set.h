// `meshd-netns kubernetes`, the main process of the DaemonSet's container. Main thread.
#pragma once

#include "base/result.h"
#include "cli/command.h"
#include "model/config/config.h"

namespace mesh::kubernetes {

[[nodiscard]] cli::Command daemon_set_command();
// Returns after SIGTERM, once the agent has exited.
[[nodiscard]] Status run_daemon_set(const cli::Parsed& parsed, model::ConfigSources sources, uid_t user);

}  // namespace mesh::kubernetes
