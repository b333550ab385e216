#pragma once

#include "base/bytes.h"

namespace mesh::daemon {

// The running program's GNU build ID, which names its symbol file. Empty if the linker wrote none. The bytes
// live as long as the process. Any thread.
[[nodiscard]] ByteView build_id();

}  // namespace mesh::daemon
