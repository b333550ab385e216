#include "model/routing/normalize_entry.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "base/ascii.h"
#include "base/text/integer.h"
#include "model/names.h"

namespace mesh::model {
namespace {

// An invalid port stays, so that validation reports the host.
std::string_view strip_host_port(std::string_view host) {
  const std::size_t colon = host.find(':');
  if (colon == std::string_view::npos) return host;
  return parse_integer<std::uint16_t>(host.substr(colon + 1)).value_or(0) != 0 ? host.substr(0, colon) : host;
}

}  // namespace

ListOf<std::string> without_host_ports(const ListOf<std::string>& hosts) {
  constexpr std::size_t kHostsWithPortsMax = 16 * kRouteHostsMax;  // a longer list fails validation
  if (hosts.size() > kHostsWithPortsMax) return hosts;
  ListOf<std::string> distinct;
  for (const std::string& written : hosts) {
    const std::string_view host = strip_host_port(written);
    const auto is_same = [host](const std::string& other) { return same_name(other, host); };
    if (std::ranges::none_of(distinct, is_same)) distinct.emplace_back(host);
  }
  return distinct;
}

std::vector<std::string> normalize_entry(ConfigEntry& entry) {
  if (entry.kind == ConfigKind::ProxyDefaults && entry.name.empty()) entry.name = kProxyDefaultsName;
  for (ServiceRoute& route : entry.routes)
    for (std::string& method : route.match.http.methods)
      std::ranges::transform(method, method.begin(), to_upper);
  for (GatewayListener& listener : entry.listeners)
    for (IngressService& service : listener.services) service.hosts = without_host_ports(service.hosts);
  if (entry.kind == ConfigKind::ServiceDefaults || entry.kind == ConfigKind::ProxyDefaults) return {};
  if (!std::exchange(entry.transparent_proxy.dialed_directly, std::nullopt).value_or(false)) return {};
  return {"TransparentProxy.DialedDirectly"};
}

}  // namespace mesh::model
