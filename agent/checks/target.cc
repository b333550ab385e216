#include "agent/checks/target.h"

#include "net/address.h"

namespace mesh::agent {
namespace {

constexpr std::size_t kShownBytesMax = 128;
constexpr std::string_view kNoHostMeans = "127.0.0.1";  // in ":80" and "http://:80", as in Go, and so in Consul's files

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

}  // namespace mesh::agent
