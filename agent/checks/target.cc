#include "agent/checks/target.h"

#include <fmt/core.h>

#include <algorithm>
#include <vector>

#include "net/address.h"
#include "net/http1/message.h"

namespace mesh::agent {
namespace {

constexpr std::size_t kShownBytesMax = 128;
constexpr std::string_view kNoHostMeans = "127.0.0.1";  // in ":80" and "http://:80", as in Go, and so in Consul's files

bool has_scheme(std::string_view text, std::string_view scheme) {
  return text.size() > scheme.size() && net::equals_ignore_case(text.substr(0, scheme.size()), scheme);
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
std::string merge(std::string_view from_target, std::string_view reference) {
  const std::string_view from_path = from_target.substr(0, from_target.find('?'));
  if (reference.empty()) return std::string(from_target);
  if (reference.front() == '?') return fmt::format("{}{}", from_path, reference);
  const std::size_t path_end = std::min(reference.find('?'), reference.size());
  std::string path(reference.substr(0, path_end));
  if (path.front() != '/') path.insert(0, from_path.substr(0, from_path.rfind('/') + 1));
  return without_dot_segments(path).append(reference.substr(path_end));
}

}  // namespace

Result<net::HostPort> parse_host_port(std::string_view text) {
  const auto bad = [text](std::string_view why) {
    return error(Code::Invalid, "\"{}\" {}", text.substr(0, kShownBytesMax), why);
  };
  const std::size_t colon = text.rfind(':');
  if (colon == text.npos) return bad("has no port: write host:port");
  std::string_view host = text.substr(0, colon);
  if (host.starts_with('[') && host.ends_with(']')) {
    host = host.substr(1, host.size() - 2);
    if (auto ip = net::IpAddress::parse(host); !ip.ok()) return std::move(ip).error();
  } else if (host.find(':') != host.npos) {
    return bad("has more than one colon: write [address]:port for IPv6");
  }
  if (host.empty()) host = kNoHostMeans;
  MESH_TRY(port, net::parse_port(text.substr(colon + 1)));
  if (port == 0) return bad("has port 0, which is not a valid destination");
  return net::HostPort{std::string(host), port};
}

Result<net::HttpUrl> parse_check_url(std::string_view text) {
  std::string url(text);
  if (const std::size_t colon = text.find(':'); colon != text.npos && text.substr(colon).starts_with("://:")) url.insert(colon + 3, kNoHostMeans);
  return net::HttpUrl::parse(url, net::HttpUrl::Schemes::HttpAndHttps);
}

Result<net::HttpUrl> redirect_target(const net::HttpUrl& from, std::string_view location) {
  location = location.substr(0, location.find('#'));
  for (const std::string_view scheme : {"http:", "https:"})
    if (has_scheme(location, scheme)) return parse_check_url(fmt::format("{}{}", scheme, location.substr(scheme.size())));
  const std::size_t colon = location.find(':');
  if (colon < location.find_first_of("/?")) return parse_check_url(location);  // another scheme
  const std::string_view scheme = from.tls ? "https:" : "http:";
  if (location.starts_with("//")) return parse_check_url(fmt::format("{}{}", scheme, location));
  return parse_check_url(fmt::format("{}//{}{}", scheme, from.host_header(), merge(from.target, location)));
}

}  // namespace mesh::agent
