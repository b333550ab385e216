// meshd-idle: the sidecar task of a Nomad Connect job. It ignores its arguments and exits with status 0 on
// SIGTERM or SIGINT. On amd64 and arm64 it is linked without a C library, so it occupies only a few pages.
#define _POSIX_C_SOURCE 200809L
#include <signal.h>
#include <sys/syscall.h>

#if defined(__x86_64__)
#define ENTRY _start
static long system_call(long number, long first, long second, long third, long fourth) {
  register long r10 __asm__("r10") = fourth;
  __asm__ volatile("syscall"
                   : "+a"(number)
                   : "D"(first), "S"(second), "d"(third), "r"(r10)
                   : "rcx", "r11", "memory");
  return number;
}
#elif defined(__aarch64__)
#define ENTRY _start
static long system_call(long number, long first, long second, long third, long fourth) {
  register long x8 __asm__("x8") = number;
  register long x0 __asm__("x0") = first;
  register long x1 __asm__("x1") = second;
  register long x2 __asm__("x2") = third;
  register long x3 __asm__("x3") = fourth;
  __asm__ volatile("svc 0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2), "r"(x3) : "memory");
  return x0;
}
#else
#define ENTRY main
#define system_call syscall
long syscall(long number, ...);
#endif

int ENTRY(void) {
  // The kernel's signal set. A container's first process receives only signals that it blocks or handles.
  static const unsigned long kSignals[8 / sizeof(long)] = {1UL << (SIGTERM - 1) | 1UL << (SIGINT - 1)};
  system_call(SYS_rt_sigprocmask, SIG_BLOCK, (long)kSignals, 0, sizeof kSignals);
  while (system_call(SYS_rt_sigtimedwait, (long)kSignals, 0, 0, sizeof kSignals) < 0) continue;
  return (int)system_call(SYS_exit_group, 0, 0, 0, 0);
}
