// The Unix sockets on which this process listens for upstreams. A snapshot cannot tell, because a bind may
// fail to open, or may not have closed yet. Any thread.
#pragma once

#include <string>

namespace mesh::proxy {

// Counts the path as open for its lifetime.
class OpenBind {
 public:
  explicit OpenBind(std::string path);
  ~OpenBind();
  OpenBind(const OpenBind&) = delete;
  OpenBind& operator=(const OpenBind&) = delete;

  [[nodiscard]] static bool exists(const std::string& path);

 private:
  std::string path_;
};

}  // namespace mesh::proxy
