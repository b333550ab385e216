#include "model/config/join_source.h"

#include <arpa/inet.h>

#include <algorithm>

#include "base/text/integer.h"
#include "model/names.h"

namespace mesh::model {
namespace {

constexpr std::string_view kExecPrefix = "exec=";
constexpr std::string_view kProviderPrefix = "provider=";

bool is_ip_literal(int family, std::string_view text) {
  in6_addr parsed{};
  return text.find('\0') == std::string_view::npos &&
         inet_pton(family, std::string(text).c_str(), &parsed) == 1;
}

// Digits and dots must be a complete address: the resolver would read "10.1" as 10.0.0.1.
bool is_name_or_ipv4(std::string_view host) {
  if (host.find_first_not_of("0123456789.") == std::string_view::npos) return is_ip_literal(AF_INET, host);
  std::string name(host.substr(0, host.size() - (host.ends_with('.') ? 1 : 0)));
  std::replace(name.begin(), name.end(), '_', 'x');  // container runtimes put underscores in host names
  return is_dns_name(name);
}

Error invalid_join_host(std::string_view text) {
  // Whatever follows an equals sign may be a credential.
  const std::size_t shown = std::min(text.find('='), kDnsNameMax) + 1;
  return error(Code::Invalid, "\"{}{}\" is not a DNS name or IP address with an optional port (1-65535)",
               text.substr(0, shown), shown < text.size() ? "..." : "");
}

}  // namespace

std::string JoinSource::label() const {
  if (kind == Kind::Host) return value;
  if (kind == Kind::Exec) return std::string(kExecPrefix) + value.substr(0, value.find_first_of(" \t\n="));
  const std::string provider = value.substr(value.find(kProviderPrefix));
  return provider.substr(0, provider.find_first_of(" \t\n"));
}

Result<JoinSource> parse_join_host(std::string_view text) {
  if (is_ip_literal(AF_INET6, text)) return JoinSource{.value = std::string(text)};
  JoinSource source;
  std::string_view host = text;
  if (const auto colon = text.rfind(':'); colon != std::string_view::npos && !text.ends_with(']')) {
    host = text.substr(0, colon);
    source.port = parse_integer<std::uint16_t>(text.substr(colon + 1)).value_or(0);
    if (source.port == 0) return invalid_join_host(text);
  }
  const bool bracketed = host.starts_with('[') && host.ends_with(']');
  if (bracketed) host = host.substr(1, host.size() - 2);
  if (!(bracketed ? is_ip_literal(AF_INET6, host) : is_name_or_ipv4(host))) return invalid_join_host(text);
  source.value = host;
  return source;
}

Result<JoinSource> parse_join_source(std::string_view text) {
  if (text.starts_with(kExecPrefix)) {
    const std::size_t start = text.find_first_not_of(" \t\n", kExecPrefix.size());
    if (start == std::string_view::npos) return error(Code::Invalid, "exec= must be followed by a command");
    return JoinSource{.kind = JoinSource::Kind::Exec, .value = std::string(text.substr(start))};
  }
  if (text.starts_with(kProviderPrefix) || text.find(" provider=") != std::string_view::npos)
    return JoinSource{.kind = JoinSource::Kind::Provider, .value = std::string(text)};
  return parse_join_host(text);
}

Status check_server_names(const std::vector<std::string>& names) {
  if (names.size() > kServerNamesMax)
    return error(Code::Invalid, "{} server addresses; the limit is {}", names.size(), kServerNamesMax);
  for (const std::string& name : names) {
    if (const auto host = parse_join_host(name); !host.ok()) {
      return error(Code::Invalid, "server address {}; exec= and provider= are allowed only in meshd.yaml",
                   host.error().message);
    }
  }
  return {};
}

}  // namespace mesh::model
