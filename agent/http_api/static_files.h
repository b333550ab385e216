// Routes for files that are embedded in the program. They are public, so they must hold no cluster data.
// Pure.
#pragma once

#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "net/http1/message.h"

namespace mesh::agent {

// The views must outlive the API.
struct StaticFile {
  std::string_view path;
  std::string_view content_type;
  std::string_view content;
};

class StaticRoutes {
 public:
  explicit StaticRoutes(std::span<const StaticFile> files);

  // Returns nothing if the request's path is not one of the files.
  [[nodiscard]] std::optional<net::HttpResponse> respond(const net::HttpRequest& request) const;

 private:
  struct Entry {
    StaticFile file;
    std::string etag;
  };
  std::map<std::string_view, Entry> entries_;
};

}  // namespace mesh::agent
