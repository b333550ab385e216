#include "daemon/process/cpu_limit.h"

#include <filesystem>

#include "base/os/file.h"
#include "tests/test.h"

namespace mesh::daemon::cpu_limit_test {

TEST_CASE("the CPU limit is the lowest quota of a cgroup and its ancestors, rounded up") {
  const auto folder = TempDir::make();
  REQUIRE(folder.ok());
  const std::string& root = folder->path();
  const std::string unit = "system.slice/meshd.service";
  std::filesystem::create_directories(root + "/" + unit);
  for (const char* unlimited : {"max 100000\n", "", "100000", "0 100000\n", "100000 0\n"}) {
    REQUIRE(write_file_atomic(root + "/" + unit + "/cpu.max", unlimited).ok());
    EXPECT_EQ(cgroup_cpus_max(root, unit), SIZE_MAX);
  }
  REQUIRE(write_file_atomic(root + "/cpu.max", "800000 100000\n").ok());
  REQUIRE(write_file_atomic(root + "/system.slice/cpu.max", "250000 100000\n").ok());
  EXPECT_EQ(cgroup_cpus_max(root, unit), 3U);
  EXPECT_EQ(cgroup_cpus_max(root, ""), 8U);  // in a container
  REQUIRE(write_file_atomic(root + "/" + unit + "/cpu.max", "5000 100000\n").ok());
  EXPECT_EQ(cgroup_cpus_max(root, unit), 1U);
}

}  // namespace mesh::daemon::cpu_limit_test
