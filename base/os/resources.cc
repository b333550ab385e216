#include "base/os/resources.h"

#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <cstdio>
#include <cstdlib>

#include "base/clock.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"

namespace mesh {
namespace {

constexpr std::array kShortageErrnos{EMFILE, ENFILE, ENOMEM, ENOBUFS};
constexpr std::size_t kDescriptorsScannedMin = 65'536;
constexpr int kDescriptorRetryMs = 250;

// Linux 6.2 and later report the count as the directory's size, to any user and without a descriptor.
std::optional<std::size_t> count_descriptors(const std::string& directory) {
  struct stat status{};
  if (::stat(directory.c_str(), &status) == 0 && status.st_size > 0)
    return static_cast<std::size_t>(status.st_size);
  DIR* const entries = ::opendir(directory.c_str());
  if (entries == nullptr) return std::nullopt;
  std::size_t count = 0;
  while (const dirent* entry = ::readdir(entries)) count += entry->d_name[0] == '.' ? 0 : 1;
  ::closedir(entries);
  return count;
}

}  // namespace

DescriptorUsage own_descriptor_usage() {
  rlimit limit{};
  (void)::getrlimit(RLIMIT_NOFILE, &limit);
  DescriptorUsage usage{.limit = limit.rlim_cur};
  if (const auto count = count_descriptors("/proc/self/fd")) {
    usage.open = *count;
  } else if (errno == EMFILE) {
    for (std::size_t fd = 0; fd < std::max(usage.limit, kDescriptorsScannedMin); ++fd)
      usage.open += ::fcntl(static_cast<int>(fd), F_GETFD) < 0 ? 0 : 1;
  }
  return usage;
}

std::optional<DescriptorUsage> descriptor_usage_of(pid_t pid) {
  constexpr std::string_view kRow = "Max open files";
  const auto limits = read_file(fmt::format("/proc/{}/limits", pid), ByteCount{16384});
  const auto count = count_descriptors(fmt::format("/proc/{}/fd", pid));
  if (!limits.ok() || !count) return std::nullopt;
  const std::size_t soft = limits->find_first_of("0123456789", limits->find(kRow));
  if (soft == std::string::npos) return std::nullopt;
  DescriptorUsage usage{.open = *count};
  std::from_chars(limits->data() + soft, limits->data() + limits->size(), usage.limit);
  return usage;
}

bool is_resource_shortage(int errno_value) {
  return std::ranges::find(kShortageErrnos, errno_value) != kShortageErrnos.end();
}

bool is_resource_shortage(const Error& failure) {
  return is_resource_shortage(failure.errno_value) || failure.cause == ErrorCause::ResourceShortage;
}

void retry_until_descriptor_free(UniqueFunction<bool()> attempt) {
  if (!attempt()) return;
  LOG_WARN("storage is waiting for a free file descriptor", {"try", "raise LimitNOFILE"});
  const MonoTime deadline = mono_now() + kDescriptorWaitMax;
  do {
    ::poll(nullptr, 0, kDescriptorRetryMs);
  } while (attempt() && mono_now() < deadline);
}

void fail_startup(const Error& failure) {
  std::fprintf(stderr, "%s: %s\n", program_invocation_short_name, failure.message.c_str());
  std::_Exit(1);  // other threads may be running, so no static destructors
}

}  // namespace mesh
