// The CPU time and wake-ups of other processes, for bench/load.
#pragma once

#include <cstdint>
#include <filesystem>
#include <fstream>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

namespace mesh::bench {

struct ProcessUsage {
  double cpu_seconds = 0;
  // Voluntary context switches: each is a sleep that a wake-up ends. Preemptions do not count.
  std::int64_t wakeups = 0;

  [[nodiscard]] ProcessUsage since(const ProcessUsage& before) const {
    return {cpu_seconds - before.cpu_seconds, wakeups - before.wakeups};
  }
};

// The sum over all threads that the processes have now.
inline ProcessUsage usage_of(const std::vector<std::string>& pids) {
  constexpr std::string_view kField = "voluntary_ctxt_switches:";
  ProcessUsage sum;
  for (const std::string& pid : pids) {
    std::error_code missing;
    for (const auto& task : std::filesystem::directory_iterator("/proc/" + pid + "/task", missing)) {
      std::uint64_t nanoseconds = 0;
      std::ifstream(task.path() / "schedstat") >> nanoseconds;
      sum.cpu_seconds += 1e-9 * static_cast<double>(nanoseconds);
      std::ifstream status(task.path() / "status");
      for (std::string line; std::getline(status, line);)
        if (line.starts_with(kField)) sum.wakeups += std::stoll(line.substr(kField.size()));
    }
  }
  return sum;
}

}  // namespace mesh::bench
