#include "daemon/process/crash_handler.h"

#include <dlfcn.h>
#include <execinfo.h>
#include <link.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <charconv>
#include <climits>
#include <csignal>
#include <cstdint>
#include <cstring>
#include <initializer_list>
#include <span>

#include "base/check_message.h"
#include "base/os/signal_stack.h"
#include "daemon/process/build_id.h"
#include "model/config/crash_report.h"

namespace mesh::daemon {
namespace {

constexpr std::size_t kBacktraceFramesMax = 64;
constexpr unsigned kCrashReportSecondsMax = 2;  // in case standard error blocks
constexpr std::size_t kCrashMessageBytesMax = 2048;

std::array<struct sigaction, NSIG> actions_before_crash_handler;
std::atomic<int> crash_file{-1};
std::atomic_flag crash_reported;
std::array<char, 65> build_id_text{};
std::array<char, PATH_MAX> program_path{};

// These functions run in the signal handler, so they must not allocate or lock.

void write_crash_text(int descriptor, std::initializer_list<std::string_view> parts) {
  for (const std::string_view part : parts)
    if (::write(descriptor, part.data(), part.size()) < 0) return;
}

auto address_digits(const void* address, std::uintptr_t base = 0) {
  std::array<char, 2 * sizeof address + 1> text{};
  std::to_chars(text.data(), &text.back(), reinterpret_cast<std::uintptr_t>(address) - base, 16);
  return text;
}

// glibc names the program after argv[0], which is still "meshd" when that has executed meshd-server.
void write_crash_frame(int descriptor, void* frame) {
  Dl_info symbol{};
  link_map* object = nullptr;
  const bool in_program = dladdr1(frame, &symbol, reinterpret_cast<void**>(&object), RTLD_DL_LINKMAP) != 0 &&
                          object->l_name[0] == '\0';
  if (in_program && program_path[0] != '\0')
    write_crash_text(descriptor, {program_path.data(), "(+0x", address_digits(frame, object->l_addr).data(),
                                  ")[0x", address_digits(frame).data(), "]\n"});
  else
    backtrace_symbols_fd(&frame, 1, descriptor);
}

std::uintptr_t interrupted_instruction([[maybe_unused]] const ucontext_t& context) {
#if defined(__x86_64__)
  return static_cast<std::uintptr_t>(context.uc_mcontext.gregs[REG_RIP]);
#elif defined(__aarch64__)
  return context.uc_mcontext.pc;
#else
  return 0;
#endif
}

// Drops the handler's own frames, and moves each return address back into its call instruction. After a call
// that does not return, such as a failed assertion's, the return address belongs to an unrelated line.
std::span<void*> call_sites(std::span<void*> frames, std::uintptr_t interrupted) {
  const auto is_interrupted = [&](void* frame) {
    return reinterpret_cast<std::uintptr_t>(frame) == interrupted;
  };
  if (const auto first = std::ranges::find_if(frames, is_interrupted); first != frames.end())
    frames = {first, frames.end()};
  for (void*& frame : frames)
    if (!is_interrupted(frame)) frame = static_cast<char*>(frame) - 1;
  return frames;
}

void write_crash_report(int descriptor, const siginfo_t& info, std::span<void* const> frames) {
  std::array<char, 16> thread{};
  prctl(PR_GET_NAME, thread.data());
  write_crash_text(descriptor, {model::kCrashCauseKey, "SIG", sigabbrev_np(info.si_signo),
                                "\nThread: ", thread.data(), "\nBuild ID: ", build_id_text.data(), "\n"});
  // Other signals come from a process, or the processor did not report an address.
  if (info.si_code > 0 && info.si_code != SI_KERNEL)
    write_crash_text(descriptor, {"Address: 0x", address_digits(info.si_addr).data(), "\n"});
  if (const std::string_view message = failed_check_message(); !message.empty())
    write_crash_text(descriptor, {"Message: ", message.substr(0, kCrashMessageBytesMax), "\n"});
  write_crash_text(descriptor, {"Backtrace:\n"});
  for (void* frame : frames) write_crash_frame(descriptor, frame);
}

// The kernel ignores RLIMIT_CORE when it pipes a core dump to a program. The dump would delay the restart.
void enforce_core_limit() {
  rlimit limit{};
  if (getrlimit(RLIMIT_CORE, &limit) == 0 && limit.rlim_cur == 0) prctl(PR_SET_DUMPABLE, 0);
}

void on_fatal_signal(int number, siginfo_t* info, void* context) {
  while (crash_reported.test_and_set()) pause();  // another thread is about to end the process
  alarm(kCrashReportSecondsMax);
  std::array<void*, kBacktraceFramesMax> frames{};
  const auto count = static_cast<std::size_t>(backtrace(frames.data(), static_cast<int>(frames.size())));
  const auto sites =
      call_sites(std::span(frames).first(count), interrupted_instruction(*static_cast<ucontext_t*>(context)));
  for (const int descriptor : {crash_file.load(), STDERR_FILENO})
    if (descriptor >= 0) write_crash_report(descriptor, *info, sites);
  alarm(0);
  enforce_core_limit();
  // A sanitizer's handler may report next, and abort.
  sigaction(SIGABRT, &actions_before_crash_handler[SIGABRT], nullptr);
  sigaction(number, &actions_before_crash_handler[static_cast<std::size_t>(number)], nullptr);
  if (info->si_code <= 0) (void)raise(number);  // a fault repeats when the handler returns
}

}  // namespace

void install_crash_handler() {
  to_hex(build_id()).copy(build_id_text.data(), build_id_text.size() - 1);
  if (readlink("/proc/self/exe", program_path.data(), program_path.size() - 1) < 0) program_path[0] = '\0';
  static const SignalStack stack;
  void* frame = nullptr;
  backtrace(&frame, 1);  // the first call loads the unwinder, which allocates
  struct sigaction action{};
  action.sa_sigaction = on_fatal_signal;
  action.sa_flags = SA_SIGINFO | SA_ONSTACK;
  sigfillset(&action.sa_mask);
  sigdelset(&action.sa_mask, SIGALRM);
  for (const int number : {SIGABRT, SIGSEGV, SIGBUS, SIGFPE, SIGILL})
    sigaction(number, &action, &actions_before_crash_handler[static_cast<std::size_t>(number)]);
}

void set_crash_file(int descriptor) { crash_file = descriptor; }

}  // namespace mesh::daemon
