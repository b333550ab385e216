#include "net/url.h"

#include <fmt/core.h>

#include "base/ascii.h"
#include "base/text/base64.h"
#include "base/text/scan.h"
#include "base/text/uri.h"
#include "net/address.h"

namespace mesh::net {

namespace {

enum class Plus { Literal, Space };

Result<std::string> decode(std::string_view text, Plus plus) {
  std::string out;
  out.reserve(text.size());
  for (std::size_t n = 0; n < text.size(); ++n) {
    if (text[n] == '+' && plus == Plus::Space) {
      out.push_back(' ');
    } else if (text[n] == '%') {
      const auto byte = escaped_byte(text, n);
      if (!byte) return error(Code::Invalid, "\"{}\" has a malformed % escape", text.substr(0, 128));
      out.push_back(*byte);
      n += 2;
    } else {
      out.push_back(text[n]);
    }
  }
  return out;
}

}  // namespace

Result<std::string> percent_decode(std::string_view text) { return decode(text, Plus::Literal); }

std::string percent_encode(std::string_view text, Slash slash) {
  std::string out;
  for (const char c : text) {
    const bool plain = is_letter(c) || is_digit(c) || c == '-' || c == '.' || c == '_' || c == '~' ||
                       (c == '/' && slash == Slash::Keep);
    if (plain)
      out.push_back(c);
    else
      out += fmt::format("%{:02X}", static_cast<unsigned char>(c));
  }
  return out;
}

Result<QueryParameters> QueryParameters::parse(std::string_view query) {
  QueryParameters parameters;
  while (!query.empty()) {
    const std::string_view item = take_until(query, '&');
    if (item.empty()) continue;
    if (parameters.items_.size() == kQueryParametersMax)
      return error(Code::Invalid, "more than {} query parameters", kQueryParametersMax);
    const std::size_t equals = std::min(item.find('='), item.size());
    MESH_TRY(name, decode(item.substr(0, equals), Plus::Space));
    MESH_TRY(value, decode(equals == item.size() ? std::string_view() : item.substr(equals + 1), Plus::Space));
    parameters.items_.emplace_back(std::move(name), std::move(value));
  }
  return parameters;
}

std::optional<std::string_view> QueryParameters::get(std::string_view name) const {
  for (const auto& [key, value] : items_)
    if (key == name) return value;
  return std::nullopt;
}

std::vector<std::string_view> QueryParameters::all(std::string_view name) const {
  std::vector<std::string_view> values;
  for (const auto& [key, value] : items_)
    if (key == name) values.push_back(value);
  return values;
}

std::string HttpUrl::authority() const {
  return host.find(':') == std::string::npos ? fmt::format("{}:{}", host, port) : fmt::format("[{}]:{}", host, port);
}

std::string HttpUrl::host_header() const {
  const std::string text = authority();
  return port == (tls ? 443 : 80) ? text.substr(0, text.rfind(':')) : text;
}

std::string HttpUrl::origin() const {
  std::string text = fmt::format("{}://{}", tls ? "https" : "http", authority());
  for (char& c : text) c = mesh::to_lower(c);
  return text;
}

std::string take_basic_credentials(std::string& url) {
  const std::size_t begin = url.find("://") + 3;
  const std::size_t at = url.substr(0, url.find_first_of("/?#", begin)).rfind('@');
  if (at == std::string::npos || at < begin) return {};
  const std::string written = url.substr(begin, at - begin);
  const auto user = percent_decode(written.find(':') == written.npos ? written + ':' : written);
  url.erase(begin, at + 1 - begin);
  return "Basic " + base64_encode(user.ok() ? *user : written);
}

Result<HttpUrl> HttpUrl::parse(std::string_view text, Schemes schemes) {
  const auto bad = [text](std::string_view why) {
    return error(Code::Invalid, "\"{}\" {}", text.substr(0, 128), why);
  };
  const bool tls = schemes == Schemes::HttpAndHttps && text.starts_with("https://");
  const std::string_view scheme = tls ? "https://" : "http://";
  if (!text.starts_with(scheme)) return bad("is not a URL that starts with http://");
  std::string_view rest = text.substr(scheme.size());
  const std::size_t authority_end = std::min(rest.find_first_of("/?#"), rest.size());
  std::string_view authority = rest.substr(0, authority_end);
  rest.remove_prefix(authority_end);
  rest = rest.substr(0, rest.find('#'));
  HttpUrl url{.host = {}, .port = static_cast<std::uint16_t>(tls ? 443 : 80), .target = "/", .tls = tls};
  if (authority.find('@') != authority.npos) return bad("has a user part, which is not supported");
  if (authority.starts_with('[')) {
    const std::size_t close = authority.find(']');
    if (close == authority.npos) return bad("has an unclosed bracket");
    url.host = authority.substr(1, close - 1);
    if (auto ip = IpAddress::parse(url.host); !ip.ok()) return std::move(ip).error();
    authority.remove_prefix(close + 1);
  } else {
    const std::size_t colon = std::min(authority.find(':'), authority.size());
    url.host = authority.substr(0, colon);
    authority.remove_prefix(colon);
  }
  if (url.host.empty()) return bad("has no host");
  if (!authority.empty()) {
    if (authority.front() != ':') return bad("has text after the host");
    MESH_TRY(port, parse_port(authority.substr(1)));
    url.port = port;
  }
  url.target = rest.starts_with('/') ? std::string(rest) : "/" + std::string(rest);
  for (const char c : text)
    if (c <= 0x20 || c >= 0x7f) return bad("has a space or a byte that is not ASCII: escape it as %XX");
  return url;
}

}  // namespace mesh::net
