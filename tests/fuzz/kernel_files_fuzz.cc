// Any text as one of the kernel's files about resources. Users can influence the names in mountinfo.
#include <cstdint>
#include <string_view>

#include "agent/resources/kernel_files.h"
#include "base/check.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace mesh::agent::resources;
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  CHECK(!stalled_microseconds(text) || text.starts_with("some "));
  CHECK(!keyed_count(text, "oom_kill") || !single_count(text));
  (void)host_reclaim_count(text);
  const std::vector<std::string> points = local_mount_points(text);
  CHECK(points.size() <= kMountsMax);
  for (const std::string& point : points) CHECK(point.starts_with('/'));
  return 0;
}
