#include "agent/http_api/static_files.h"

#include <fmt/format.h>

#include "base/hash.h"

namespace mesh::agent {

StaticRoutes::StaticRoutes(std::span<const StaticFile> files) {
  for (const StaticFile& file : files)
    entries_[file.path] = {file, fmt::format("\"{:016x}\"", xxh3_64(file.content))};
}

std::optional<net::HttpResponse> StaticRoutes::respond(const net::HttpRequest& request) const {
  const auto found = entries_.find(request.path());
  if (found == entries_.end()) return std::nullopt;
  const auto& [file, etag] = found->second;
  net::HttpResponse response;
  if (request.method != net::HttpMethod::Get && request.method != net::HttpMethod::Head) {
    response.status = 405;
    response.headers.add("Allow", "GET, HEAD");
    return response;
  }
  response.headers.add("ETag", etag);
  response.headers.add("Cache-Control", "no-cache");
  if (request.headers.get("If-None-Match").value_or("").find(etag) != std::string_view::npos) {
    response.status = 304;
    return response;
  }
  response.headers.add("Content-Type", std::string(file.content_type));
  response.headers.add("X-Content-Type-Options", "nosniff");
  response.body = file.content;
  return response;
}

}  // namespace mesh::agent
