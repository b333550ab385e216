// The process's CPU time, for benchmarks.
#pragma once

#include <ctime>

namespace mesh {

inline double cpu_milliseconds() { return 1000 * static_cast<double>(std::clock()) / CLOCKS_PER_SEC; }

}  // namespace mesh
