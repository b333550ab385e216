#include "daemon/steer/trouble.h"

#include <sys/syscall.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <linux/capability.h>

#include <array>
#include <cerrno>

namespace mesh::steer {

namespace {

bool has_capability(unsigned capability) {
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
  std::array<__user_cap_data_struct, _LINUX_CAPABILITY_U32S_3> sets{};
  return syscall(SYS_capget, &header, sets.data()) == 0 && (sets[capability / 32].effective >> capability % 32 & 1) != 0;
}

std::string permission_hint() {
  if (geteuid() != 0 || !has_capability(CAP_BPF) || !has_capability(CAP_NET_ADMIN))
    return "run meshd-steer as root, through its systemd unit: it needs CAP_BPF and CAP_NET_ADMIN, and Linux 5.10 or later";
  return "meshd-steer has the capabilities it needs; check whether a container, a seccomp filter, SELinux or AppArmor "
         "denies bpf(2), and before Linux 5.11 that LimitMEMLOCK=infinity is set";
}

}  // namespace

Trouble verifier_trouble(std::string_view what, std::string_view log) {
  constexpr int kLines = 4;
  constexpr std::size_t kLineBytes = 160;
  std::string tail;
  for (int quoted = 0; quoted < kLines && !log.empty();) {
    const std::size_t start = log.rfind('\n') + 1;
    const std::string_view line = log.substr(start, kLineBytes);
    log = log.substr(0, start == 0 ? 0 : start - 1);
    if (line.empty() || line.starts_with("processed ")) continue;  // statistics
    tail = fmt::format("{}{}{}", line, quoted++ == 0 ? "" : " | ", tail);
  }
  return {Fault::Failed, fmt::format("the BPF verifier of kernel {} rejected {}: {}", kernel_release(), what, tail),
          "report this message as a bug; as a workaround, try adding CapabilityBoundingSet=CAP_PERFMON with "
          "'systemctl edit meshd-steer', which relaxes the verifier but lets the helper read kernel memory"};
}

Trouble kernel_trouble(std::string_view what, int errno_value) {
  const std::string cause = io_error(what, errno_value).message;
  if (errno_value == EPERM || errno_value == EACCES)
    return {Fault::NoPermission, cause, permission_hint()};
  if (errno_value == ENOMEM)
    return {Fault::Failed, cause, "kernels before 5.11 charge maps to RLIMIT_MEMLOCK: set LimitMEMLOCK=infinity"};
  return {Fault::Failed, cause, ""};
}

std::string kernel_release() {
  utsname name{};
  return uname(&name) == 0 ? name.release : "?";
}

Status status_of(const Trouble& trouble) {
  if (!trouble.any()) return {};
  return error(trouble.fault == Fault::NoPermission ? Code::Denied : Code::Precondition, "{}{}{}", trouble.message,
               trouble.hint.empty() ? "" : "; ", trouble.hint);
}

}  // namespace mesh::steer
