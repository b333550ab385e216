// Preloaded into a daemon (LD_PRELOAD). While a test holds an exclusive lock on the file named by
// MESH_DISK_LOCK, calls that wait for the disk do not return.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/syscall.h>
#include <unistd.h>

static int call_when_ready(long number, int file) {
  const char* path = getenv("MESH_DISK_LOCK");
  const int lock = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);
  if (lock >= 0) {
    flock(lock, LOCK_SH);
    close(lock);
  }
  return (int)syscall(number, file);
}

int fsync(int file) { return call_when_ready(SYS_fsync, file); }

int fdatasync(int file) { return call_when_ready(SYS_fdatasync, file); }
