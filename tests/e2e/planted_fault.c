// Preloaded by harness_test.py. The program named in MESH_FAULT_PROGRAM leaks memory if MESH_FAULT is "leak",
// and aborts while it exits if that is "abort-at-exit".
#define _GNU_SOURCE
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int is_planted(const char* fault) {
  const char* program = getenv("MESH_FAULT_PROGRAM");
  const char* wanted = getenv("MESH_FAULT");
  char path[PATH_MAX] = {0};
  if (program == NULL || wanted == NULL || readlink("/proc/self/exe", path, sizeof path - 1) < 0) return 0;
  return strcmp(basename(path), program) == 0 && strcmp(wanted, fault) == 0;
}

static void* volatile last_block;

__attribute__((constructor)) static void leak(void) {
  if (!is_planted("leak")) return;
  for (int count = 0; count < 100; ++count) last_block = malloc(100);  // stale pointers may hide a few
}

__attribute__((destructor)) static void abort_at_exit(void) {
  if (is_planted("abort-at-exit")) abort();
}
