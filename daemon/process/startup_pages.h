// Most of the code that a daemon runs while it starts never runs again, and the kernel maps its neighbors
// too.
#pragma once

namespace mesh::daemon {

// Unmaps the code and constants of the program and its libraries. They stay in the page cache, where the
// kernel can reclaim them, and the pages that are still in use come back with a minor fault. Any thread.
void release_startup_pages();

}  // namespace mesh::daemon
