// Routes for files that are embedded in the program. They are public, so they must hold no cluster data.
// Pure.
#pragma once

#include <optional>
#include <span>
#include <string_view>

#include "net/http1/message.h"

namespace mesh::agent {

// The files and their views must outlive the API.
struct StaticFile {
  std::string_view path;  // if it ends in a slash, "/" and the path without the slash redirect to it
  std::string_view content_type;
  std::string_view content;
  bool gzipped = false;
};

// Neither allocates nor reads a file's content until the file is requested.
class StaticRoutes {
 public:
  explicit StaticRoutes(std::span<const StaticFile> files) : files_(files) {}

  // Returns nothing if the request's path is not one of the files.
  [[nodiscard]] std::optional<net::HttpResponse> respond(const net::HttpRequest& request) const;

 private:
  std::span<const StaticFile> files_;
};

}  // namespace mesh::agent
