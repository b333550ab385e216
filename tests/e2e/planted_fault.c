// Preloaded by harness_test.py. The program named in MESH_FAULT_PROGRAM leaks memory if MESH_FAULT is "leak",
// aborts while it exits if that is "abort-at-exit", and has a data race while it exits if that is "race".
#define _GNU_SOURCE
#include <limits.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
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

// ThreadSanitizer intercepts memset(), but does not see the atomics of this uninstrumented library.
static void* (*volatile fill)(void*, int, size_t) = memset;
static atomic_int filled;

static void* fill_block(void* block) {
  fill(block, 1, sizeof(long));
  filled = 1;
  return NULL;
}

__attribute__((destructor)) static void race_at_exit(void) {
  static long block;
  pthread_t thread;
  if (!is_planted("race") || pthread_create(&thread, NULL, fill_block, &block) != 0) return;
  while (!filled) sched_yield();
  fill_block(&block);
  pthread_join(thread, NULL);
}

__attribute__((destructor)) static void abort_at_exit(void) {
  if (is_planted("abort-at-exit")) abort();
}
