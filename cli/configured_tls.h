// Checks the certificate, key and CA files that a configuration names. Blocking; any thread.
//
// A file that is missing or unreadable passes: it may be installed later, or be readable only by the agent.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "base/result.h"
#include "model/config/config.h"

namespace mesh::cli {

struct TlsPaths {
  std::string certificate;  // empty: the system's roots
  std::string key;          // empty: `certificate` lists trusted roots

  friend auto operator<=>(const TlsPaths&, const TlsPaths&) = default;  // NOLINT(modernize-use-nullptr)
};

[[nodiscard]] std::set<TlsPaths> configured_tls_paths(const model::Config& config);

// Invalid, with one line per file, if a file is in a format that the agent cannot load.
[[nodiscard]] Status check_tls_formats(const model::Config& config);

// The same check for `validate`. Returns the configuration's warnings, which include the files that are
// unusable for other reasons, such as a renewal in progress.
[[nodiscard]] Result<std::vector<std::string>> validation_warnings(const model::Config& config);

}  // namespace mesh::cli
