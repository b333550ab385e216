#include <sched.h>
#include <sys/mount.h>

#include <filesystem>

#include "agent/claims/admission.h"
#include "base/os/file.h"
#include "base/os/thread.h"
#include "tests/test.h"

namespace mesh::agent::process_names_test {

// Only the calling thread sees the replacement. False without the privilege to mount.
bool replace_cgroup_tree(const std::string& folder) {
  return unshare(CLONE_NEWNS) == 0 && mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0 &&
         mount(folder.c_str(), "/sys/fs/cgroup", nullptr, MS_BIND, nullptr) == 0;
}

TEST_CASE("a unit rule claims the cgroup in which the unit runs, not a lookalike") {
  const TempDir tree = TempDir::make().value();
  REQUIRE(write_file_atomic(tree.path() + "/cgroup.controllers", "").ok());
  for (const char* path :
       {"/shop.slice/pay.service", "/shop.slice/job@1.service", "/system.slice/runner.service/db.service"})
    REQUIRE(std::filesystem::create_directories(tree.path() + path));
  std::vector<std::string> paths;
  Thread("cgroups", [&] {
    if (!replace_cgroup_tree(tree.path())) return;
    ProcessNames names = find_process_names({.units = {"pay.service", "job@*.service", "db.service"}}, {});
    for (const char* unit : {"pay.service", "job@.service", "db.service"})
      paths.push_back(names.unit_paths[unit]);
    paths.push_back(find_process_names({.unit = "pay.service"}, {}).unit_paths["pay.service"]);
  }).join();
  if (paths.empty()) {
    DOCTEST_MESSAGE("skipped: this test needs root");
    return;
  }
  EXPECT(paths == std::vector<std::string>{"shop.slice/pay.service", "shop.slice/job@1.service", "",
                                           "shop.slice/pay.service"});
}

}  // namespace mesh::agent::process_names_test
