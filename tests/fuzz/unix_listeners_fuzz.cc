// The text of /proc/net/unix, in which any user chooses paths: adopt takes only those that it can propose.
#include <cstdint>
#include <sstream>

#include "base/check.h"
#include "base/text/utf8.h"
#include "cli/adopt/sight.h"

using namespace mesh;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  std::istringstream table(std::string(reinterpret_cast<const char*>(data), size));
  cli::UnitSockets own;
  own.inodes = {7, 4711};
  const std::set<std::string> paths = cli::unix_listeners_of(own, table);
  CHECK(paths.size() <= cli::kSeenSocketsMax);
  for (const std::string& path : paths)
    CHECK(path.starts_with('/') && path.size() <= net::kUnixPathBytesMax && is_utf8(path));
  return 0;
}
