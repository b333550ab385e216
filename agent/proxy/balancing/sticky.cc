#include "agent/proxy/balancing/sticky.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>

#include "base/hash.h"
#include "model/names.h"

namespace mesh::proxy {

namespace {

// The first value of `name` in a list of pairs, as a query ('&', with encoded names) and a Cookie header (';') have them. Empty: none.
std::string_view value_in(std::string_view list, char separator, std::string_view name) {
  for (std::size_t at = 0; at < list.size();) {
    const std::string_view pair = list.substr(at, list.find(separator, at) - at);
    at += pair.size() + 1;
    const std::size_t equals = pair.find('=');
    if (equals == pair.npos || equals + 1 == pair.size()) continue;
    std::string_view found = pair.substr(0, equals);
    while (found.starts_with(' ')) found.remove_prefix(1);
    const bool encoded = separator == '&' && found.find_first_of("%+") != found.npos;
    if (encoded ? model::decode_form(found) == name : found == name) return pair.substr(equals + 1);
  }
  return {};
}

std::string_view value_of(const model::HashPolicy& policy, const model::HttpFacts& request, std::string_view client) {
  if (policy.source_ip) return client;
  if (policy.field == "query_parameter") return value_in(request.query, '&', policy.field_value);
  const bool cookie = policy.field == "cookie";
  for (const auto& [name, value] : request.headers) {
    if (!model::same_name(name, cookie ? std::string_view("cookie") : policy.field_value)) continue;
    const std::string_view found = cookie ? value_in(value, ';', policy.field_value) : value;
    if (!found.empty()) return found;  // HTTP/2 may have several fields of cookies
  }
  return {};
}

std::string cookie(const model::HashPolicy& policy, const std::string& value) {
  const model::CookieConfig& wanted = policy.cookie_config;
  std::string out = fmt::format("{}={}; HttpOnly", policy.field_value, value);
  if (!wanted.path.empty()) out += "; Path=" + wanted.path;
  if (!wanted.session && wanted.ttl != Duration{}) out += fmt::format("; Max-Age={}", wanted.ttl / seconds(1));
  return out;
}

}  // namespace

std::string sticky_client(const ProxySnapshot& snapshot, const CallerName& source, const net::Endpoint& address) {
  const bool local = address.is_unix() || address.address().ip.is_loopback();
  return local ? source.text() + snapshot.node_id.text() : address.address().ip.to_string();
}

std::optional<std::uint64_t> sticky_connection(const model::RouteChain& chain, const ProxySnapshot& snapshot, const CallerName& source,
                                               const net::Endpoint& address) {
  if (std::ranges::none_of(chain.connections_sticky_by(), &model::HashPolicy::source_ip)) return std::nullopt;
  return xxh3_64(sticky_client(snapshot, source, address));
}

Sticky sticky(const std::vector<model::HashPolicy>& policies, const model::HttpFacts& request, std::string_view client, Rng& rng) {
  Sticky out;
  for (const model::HashPolicy& policy : policies) {
    std::string value(value_of(policy, request, client));
    if (value.empty() && policy.cookie_config != model::CookieConfig{}) {
      value = fmt::format("{:016x}", rng.next());
      out.set_cookie = cookie(policy, value);
    }
    if (value.empty()) continue;
    out.number = std::rotl(out.number.value_or(0), 1) ^ xxh3_64(value);
    if (policy.terminal) break;
  }
  return out;
}

}  // namespace mesh::proxy
