// Edits one peer's part of the exported-services entry. Main thread only.
#pragma once

#include <span>
#include <string>

#include "cli/client.h"

namespace mesh::cli {

struct ExportEdit {
  std::string peer;
  std::span<const std::string> services;
  bool exported = true;
};

// Retries if the entry changes concurrently. Conflict, with nothing written, if a wildcard or a sameness
// group would still export a service that the edit removes.
[[nodiscard]] Status write_export_edit(Client& client, const ExportEdit& edit);

}  // namespace mesh::cli
