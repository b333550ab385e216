#include "net/host/sender_records.h"

#include <sys/mman.h>
#include <unistd.h>

#include "base/os/fd.h"
#include "net/host/cgroup_tree.h"
#include "tests/test.h"

namespace mesh::net::sender_records_test {

struct Table {
  Table() : memory(memfd_create("cgroups", MFD_CLOEXEC)) {
    REQUIRE_EQ(::ftruncate(memory.get(), kCgroupTableBytes), 0);
  }
  [[nodiscard]] CgroupPaths below(std::uint64_t root) const {
    return CgroupPaths::map(memory.get(), root, true).value();
  }
  UniqueFd memory;
};

TEST_CASE("a full table of cgroup paths forgets the oldest, and never returns another cgroup's path") {
  const Table table;
  CgroupPaths writer = table.below(1);
  constexpr std::uint64_t kLast = 10'000;
  for (std::uint64_t n = 1; n <= kLast; ++n) writer.put(n * 37, fmt::format("system.slice/{}.service", n));
  const CgroupPaths reader = table.below(1);
  for (std::uint64_t n = 1; n <= kLast; ++n) {
    const auto path = reader.find(n * 37);
    if (n <= 1000) REQUIRE_FALSE(path.has_value());
    if (path || n > kLast - 300) REQUIRE(path == fmt::format("system.slice/{}.service", n));
  }
}

TEST_CASE("a cgroup path is neither truncated nor applied to another root") {
  const Table table;
  CgroupPaths paths = table.below(1);
  paths.put(5, std::string(232, 'a'));
  paths.put(6, std::string(233, 'a'));
  EXPECT(paths.find(5) == std::string(232, 'a'));
  EXPECT_FALSE(paths.find(6).has_value());
  EXPECT_FALSE(table.below(2).find(5).has_value());
}

TEST_CASE("a recorded path matches folders and templates as the live tree does") {
  EXPECT(cgroup_path_is_below("system.slice/web.service", "system.slice/web.service"));
  EXPECT(cgroup_path_is_below("system.slice/web.service/a", "system.slice/web.service"));
  EXPECT_FALSE(cgroup_path_is_below("system.slice/web.service2", "system.slice/web.service"));
  EXPECT_FALSE(cgroup_path_is_below("system.slice", "system.slice/web.service"));
  EXPECT(cgroup_path_is_below("a.slice/b.slice/job@1.service/child", "/job@.service"));
  for (const char* path : {"user.slice/job@1.service", "system.slice/other.service/job@1.service",
                           "system.slice/jobs@1.service", "system.slice", ""})
    EXPECT_FALSE(cgroup_path_is_below(path, "/job@.service"));
}

}  // namespace mesh::net::sender_records_test
