// MESH_THREAD_SANITIZER is 1 in a build with ThreadSanitizer, and 0 otherwise.
#pragma once

#if defined(__SANITIZE_THREAD__)
#define MESH_THREAD_SANITIZER 1
#elif defined(__has_feature)
#define MESH_THREAD_SANITIZER __has_feature(thread_sanitizer)
#else
#define MESH_THREAD_SANITIZER 0
#endif
