// Optimized builds fill local variables with zeros. This exempts a large buffer on a hot path. Use it only
// where the code reads no more of the buffer than it has just written.
#pragma once

#if __has_attribute(uninitialized)
#define MESH_UNINITIALIZED __attribute__((uninitialized))
#else
#define MESH_UNINITIALIZED
#endif
