#include "daemon/process/startup_pages.h"

#include "daemon/process/process_metrics.h"
#include "tests/test.h"

namespace mesh::daemon::startup_pages_test {

std::size_t file_bytes() {
  const Resident memory = resident();
  return memory.bytes - memory.anonymous_bytes;
}

TEST_CASE("releasing the startup pages unmaps code, and keeps variables and relocated constants") {
  static int variable = 1;
  static const int* const volatile kRelocated = &variable;
  variable = 2;
  const std::size_t before = file_bytes();
  release_startup_pages();
  EXPECT_LT(file_bytes(), before);
  EXPECT_EQ(*kRelocated, 2);
}

}  // namespace mesh::daemon::startup_pages_test
