// `meshd backup`, `meshd inspect-backup` and `meshd restore`, in meshd-server only (docs/backup.md).
// Each prints a JSON object for meshctl. Blocking; main thread.
#pragma once

#include "base/result.h"
#include "cli/command.h"
#include "model/config/config.h"

namespace mesh::daemon {

// Reads the snapshot from the running server's socket and ca.key from its data directory. The API never
// serves ca.key, so no token is enough to obtain it this way.
[[nodiscard]] Status run_backup(const model::Config& config, const cli::Parsed& parsed);

[[nodiscard]] Status run_inspect_backup(const cli::Parsed& parsed);

// Changes nothing until the whole backup has been verified.
[[nodiscard]] Status run_restore(model::Config config, const cli::Parsed& parsed);

}  // namespace mesh::daemon
