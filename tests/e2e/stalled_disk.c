// Preloaded into a daemon (LD_PRELOAD). While the file named by MESH_DISK_STALLED exists, calls that wait for
// the disk do not return.
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int call_when_ready(long number, int file) {
  const char* flag = getenv("MESH_DISK_STALLED");
  while (flag != NULL && access(flag, F_OK) == 0) usleep(50000);
  return (int)syscall(number, file);
}

int fsync(int file) { return call_when_ready(SYS_fsync, file); }

int fdatasync(int file) { return call_when_ready(SYS_fdatasync, file); }
