// Process resource limits: how much is in use, and which errors mean that a limit was reached. Any thread.
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <optional>
#include <string_view>

#include "base/function.h"
#include "base/result.h"
#include "base/time.h"

namespace mesh {

struct DescriptorUsage {
  std::size_t open = 0;  // can exceed a limit that was lowered
  std::size_t limit = 0;
};

// Also works when no descriptor is free.
[[nodiscard]] DescriptorUsage own_descriptor_usage();
// Empty if the process is gone or this user may not inspect it.
[[nodiscard]] std::optional<DescriptorUsage> descriptor_usage_of(pid_t pid);

// Whether a call failed because the caller lacks descriptors, kernel memory or threads. Such a failure says
// nothing about the file or the remote end, and the call can succeed later.
[[nodiscard]] bool is_resource_shortage(int errno_value);
[[nodiscard]] bool is_resource_shortage(const Error& failure);

inline constexpr Duration kDescriptorWaitMax = seconds(300);

// For storage threads. Repeats `attempt` while it returns true, which means that no descriptor was free, for
// at most kDescriptorWaitMax.
void retry_until_descriptor_free(UniqueFunction<bool()> attempt);

// Prints the error and exits with status 1. For a thread or event loop without which a process cannot start.
[[noreturn]] void fail_startup(const Error& failure);

}  // namespace mesh
