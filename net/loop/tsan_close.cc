// libuv closes descriptors with syscall(), which ThreadSanitizer does not intercept. It would then report a
// race when another thread reuses the number. A suppression would also hide real misuse of descriptors.
#include "base/thread_sanitizer.h"

#if MESH_THREAD_SANITIZER

#include <dlfcn.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <cstdarg>

extern "C" long syscall(long number, ...) noexcept {
  std::array<long, 6> arguments{};  // like glibc, take all that the kernel could read
  va_list list;
  va_start(list, number);
  for (long& argument : arguments) argument = va_arg(list, long);
  va_end(list);
  if (number == SYS_close) return close(static_cast<int>(arguments[0]));
  static const auto next = reinterpret_cast<long (*)(long, ...)>(dlsym(RTLD_NEXT, "syscall"));
  return next(number, arguments[0], arguments[1], arguments[2], arguments[3], arguments[4], arguments[5]);
}

#endif
