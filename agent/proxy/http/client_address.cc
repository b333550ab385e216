#include "agent/proxy/http/client_address.h"

#include <algorithm>
#include <optional>
#include <string_view>

#include "agent/proxy/limits/client_key.h"

namespace mesh::proxy {
namespace {

// A connection does not record its listener, so every listener that could have accepted it must trust `hop`.
bool is_trusted_hop(const ProxySnapshot& snapshot, const HttpOrigin& from, const net::IpAddress& hop) {
  const auto trusts = [](const ServiceBind& bind, const net::IpAddress& ip) {
    return std::ranges::any_of(bind.ingress->trusted_proxies,
                               [&ip](const net::IpNetwork& network) { return network.holds(ip); });
  };
  bool trusted = false;
  for (const ServiceBind& bind : *snapshot.binds) {
    if (!bind.ingress || bind.owner != from.source || !trusts(bind, from.address.address().ip)) continue;
    if (!trusts(bind, hop)) return false;
    trusted = true;
  }
  return trusted;
}

// Removes the last element of the list. Some load balancers write it with a port.
std::optional<net::Address> take_last_hop(std::string_view& list) {
  const std::size_t comma = list.rfind(',');
  std::string_view hop = list.substr(comma + 1);
  list = list.substr(0, comma == std::string_view::npos ? 0 : comma);
  hop.remove_prefix(std::min(hop.find_first_not_of(" \t"), hop.size()));
  hop = hop.substr(0, hop.find_last_not_of(" \t") + 1);
  if (const auto address = net::Address::parse(hop); address.ok()) return *address;
  if (hop.starts_with('[') && hop.ends_with(']')) hop = hop.substr(1, hop.size() - 2);
  const auto ip = net::IpAddress::parse(hop);
  return ip.ok() ? std::optional(net::Address{*ip, 0}) : std::nullopt;
}

}  // namespace

net::Address client_address(const ProxySnapshot& snapshot, const HttpOrigin& from, ProxiedRequest& request) {
  constexpr int kHopsMax = 16;
  if (from.address.is_unix()) return {net::IpAddress::loopback(), 0};
  if (from.outsider == nullptr || !from.outsider->is_proxy) return from.address.address();
  if (request.forwarded_client) return *request.forwarded_client;
  net::Address& client = request.forwarded_client.emplace(from.address.address());
  // forward() has merged the header's fields and appended the connection's address.
  std::string_view list = request.head.headers.get("x-forwarded-for").value_or("");
  (void)take_last_hop(list);
  for (int hops = 0; hops < kHopsMax; ++hops) {
    const auto reported = take_last_hop(list);
    if (!reported) break;
    client = *reported;
    if (!is_trusted_hop(snapshot, from, client.ip)) break;
  }
  return client;
}

std::string quota_holder(const ProxySnapshot& snapshot, const HttpOrigin& from, ProxiedRequest& request) {
  if (from.outsider == nullptr) return from.share_holder();
  return ClientKey::of(client_address(snapshot, from, request).ip).to_string();
}

}  // namespace mesh::proxy
