#include "net/http/redirect.h"

#include <fmt/core.h>

#include <algorithm>
#include <vector>

#include "net/http1/message.h"

namespace mesh::net {
namespace {

bool has_scheme(std::string_view text, std::string_view scheme) {
  return text.size() > scheme.size() && equals_ignore_case(text.substr(0, scheme.size()), scheme);
}

// RFC 3986 section 5.2.4, for a path that starts with '/'.
std::string without_dot_segments(std::string_view path) {
  std::vector<std::string_view> kept;
  bool folder = false;  // the last segment was a dot segment: the result ends in '/'
  for (std::size_t at = 0; at < path.size();) {
    const std::size_t end = std::min(path.find('/', at + 1), path.size());
    const std::string_view segment = path.substr(at + 1, end - at - 1);
    folder = segment == "." || segment == "..";
    if (!folder) kept.push_back(segment);
    if (segment == ".." && !kept.empty()) kept.pop_back();
    at = end;
  }
  std::string out;
  for (const std::string_view segment : kept) out.append("/").append(segment);
  return folder || out.empty() ? out + "/" : out;
}

// The target of a relative reference: a path, or only a query.
std::string merge_reference(std::string_view from_target, std::string_view reference) {
  const std::string_view from_path = from_target.substr(0, from_target.find('?'));
  if (reference.empty()) return std::string(from_target);
  if (reference.front() == '?') return fmt::format("{}{}", from_path, reference);
  const std::size_t path_end = std::min(reference.find('?'), reference.size());
  std::string path(reference.substr(0, path_end));
  if (path.front() != '/') path.insert(0, from_path.substr(0, from_path.rfind('/') + 1));
  return without_dot_segments(path).append(reference.substr(path_end));
}

Result<HttpUrl> parse_location(std::string_view text) {
  return HttpUrl::parse(text, HttpUrl::Schemes::HttpAndHttps);
}

}  // namespace

bool is_redirect(int http_status) {
  constexpr int kRedirects[] = {301, 302, 303, 307, 308};
  return std::find(std::begin(kRedirects), std::end(kRedirects), http_status) != std::end(kRedirects);
}

Result<HttpUrl> redirect_target(const HttpUrl& from, std::string_view location) {
  location = location.substr(0, location.find('#'));
  for (const std::string_view scheme : {"http:", "https:"})
    if (has_scheme(location, scheme))
      return parse_location(fmt::format("{}{}", scheme, location.substr(scheme.size())));
  const std::size_t colon = location.find(':');
  if (colon < location.find_first_of("/?")) return parse_location(location);  // another scheme
  const std::string_view scheme = from.tls ? "https:" : "http:";
  if (location.starts_with("//")) return parse_location(fmt::format("{}{}", scheme, location));
  return parse_location(
      fmt::format("{}//{}{}", scheme, from.host_header(), merge_reference(from.target, location)));
}

}  // namespace mesh::net
