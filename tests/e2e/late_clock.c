// Preloaded into a daemon (LD_PRELOAD): its wall clock is MESH_CLOCK_AHEAD seconds ahead. Monotonic clocks are as they are.
// To step the clock of a running daemon, set MESH_CLOCK_FILE instead. It names a file that holds the offset in seconds as
// a native 64-bit integer. Overwrite it in place, because it is mapped into memory.
#define _GNU_SOURCE
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static const volatile int64_t* mapped_offset;

__attribute__((constructor)) static void map_offset(void) {
  const char* path = getenv("MESH_CLOCK_FILE");
  if (path == NULL) return;
  const int file = open(path, O_RDONLY | O_CLOEXEC);
  void* const page = mmap(NULL, sizeof(int64_t), PROT_READ, MAP_SHARED, file, 0);
  if (page == MAP_FAILED) abort();
  close(file);
  mapped_offset = page;
}

static int64_t offset_seconds(void) {
  if (mapped_offset != NULL) return *mapped_offset;
  const char* ahead = getenv("MESH_CLOCK_AHEAD");
  return ahead != NULL ? atol(ahead) : 0;
}

// The kernel compares a wall-clock deadline with the real time, so RocksDB's timer would spin under a clock that is behind.
// Monotonic deadlines count from the boot and are far smaller.
int pthread_cond_timedwait(pthread_cond_t* restrict condition, pthread_mutex_t* restrict mutex, const struct timespec* restrict deadline) {
  struct timespec real = *deadline;
  const int wall = real.tv_sec > 1000000000;
  if (wall) real.tv_sec -= offset_seconds();
  return pthread_cond_clockwait(condition, mutex, wall ? CLOCK_REALTIME : CLOCK_MONOTONIC, &real);
}

int clock_gettime(clockid_t clock, struct timespec* out) {
  const int result = (int)syscall(SYS_clock_gettime, clock, out);
  const int wall = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
  if (result == 0 && wall) out->tv_sec += offset_seconds();
  return result;
}

int gettimeofday(struct timeval* restrict out, void* restrict zone) {
  (void)zone;
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  out->tv_sec = now.tv_sec;
  out->tv_usec = now.tv_nsec / 1000;
  return 0;
}

time_t time(time_t* out) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  if (out != NULL) *out = now.tv_sec;
  return now.tv_sec;
}
