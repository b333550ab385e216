#include "agent/ui/files.h"

namespace mesh::agent {

std::span<const StaticFile> ui_files() { return {}; }

}  // namespace mesh::agent
