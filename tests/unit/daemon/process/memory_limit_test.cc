#include "daemon/process/memory_limit.h"

#include <sys/resource.h>

#include <filesystem>

#include "base/os/file.h"
#include "tests/test.h"

namespace mesh::daemon::memory_limit_test {

TEST_CASE("the memory limit is the lowest of a cgroup and its ancestors") {
  const auto folder = TempDir::make();
  REQUIRE(folder.ok());
  const std::string& root = folder->path();
  const std::string unit = "system.slice/meshd.service";
  std::filesystem::create_directories(root + "/" + unit);
  REQUIRE(write_file_atomic(root + "/" + unit + "/memory.max", "max\n").ok());
  EXPECT_EQ(cgroup_memory_max(root, unit), SIZE_MAX);
  REQUIRE(write_file_atomic(root + "/memory.max", "8192\n").ok());
  REQUIRE(write_file_atomic(root + "/system.slice/memory.max", "4096\n").ok());
  EXPECT_EQ(cgroup_memory_max(root, unit), 4096u);
  EXPECT_EQ(cgroup_memory_max(root, ""), 8192u);  // in a container
  REQUIRE(write_file_atomic(root + "/" + unit + "/memory.high", "2048\n").ok());
  EXPECT_EQ(cgroup_memory_max(root, unit), 2048u);
}

constexpr std::size_t kMiB = std::size_t{1} << 20;

proxy::ProxyLimits fitted(std::size_t mib, std::uint32_t buffer_mib = 0) {
  proxy::ProxyLimits limits;
  fit_to_memory(limits, mib * kMiB, buffer_mib, 2);
  return limits;
}

TEST_CASE("the proxy's budgets fit the memory") {
  const proxy::ProxyLimits large = fitted(16'384);
  EXPECT_EQ(large.queued_bytes_max, 256 * kMiB);
  EXPECT_EQ(large.client_bytes_max, 4'096 * kMiB);
  EXPECT_EQ(large.connections_max, proxy::kConnectionsMax);
  EXPECT_EQ(socket_buffer_within(large.queued_bytes_max), proxy::kSocketBufferBytesMax);
  const proxy::ProxyLimits small = fitted(96);
  EXPECT_EQ(small.queued_bytes_max, 24 * kMiB);
  EXPECT_EQ(small.collected_bytes_max, 24 * kMiB);
  EXPECT_EQ(small.connections_max, 6'144u);
  EXPECT_LT(socket_buffer_within(small.queued_bytes_max), proxy::kSocketBufferBytesMax);
  EXPECT_EQ(fitted(0).queued_bytes_max, 8 * kMiB);
  EXPECT_GT(fitted(0).connections_max, 0u);
  EXPECT_EQ(fitted(96, 512).queued_bytes_max, 512 * kMiB);
  EXPECT_EQ(fitted(96, 512).client_bytes_max, 512 * kMiB);
}

TEST_CASE("resource limits count without the mappings that hold no memory") {
  EXPECT_GT(usable_memory(), 128 * kMiB);
  for (const auto resource : {RLIMIT_DATA, RLIMIT_AS}) {
    rlimit before{};
    REQUIRE_EQ(getrlimit(resource, &before), 0);
    const Resident baseline = resident();
    const std::size_t used = resource == RLIMIT_DATA ? baseline.data_bytes : baseline.mapped_bytes;
    const rlimit lowered{used + 96 * kMiB, before.rlim_max};
    REQUIRE_EQ(setrlimit(resource, &lowered), 0);
    const std::size_t usable = usable_memory(baseline);
    REQUIRE_EQ(setrlimit(resource, &before), 0);
    EXPECT_EQ(usable, 96 * kMiB + std::min(baseline.anonymous_bytes, used));
  }
}

}  // namespace mesh::daemon::memory_limit_test
