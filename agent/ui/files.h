// The web UI's files, which build.py compiles into the program. Any thread.
#pragma once

#include <span>

#include "agent/http_api/static_files.h"

namespace mesh::agent {

// Empty in a build with -Dui=disabled.
[[nodiscard]] std::span<const StaticFile> ui_files();

}  // namespace mesh::agent
