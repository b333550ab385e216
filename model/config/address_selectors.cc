#include "model/config/address_selectors.h"

#include <arpa/inet.h>
#include <net/if.h>

#include <algorithm>
#include <array>
#include <bitset>
#include <functional>

#include "base/text/regex.h"
#include "model/names.h"
#include "model/service/service.h"

namespace mesh::model {
namespace {

using AddressTest = std::function<bool(const InterfaceAddress&)>;

// RFC 6890 as go-sockaddr reads it, which includes all of 2001::/16.
constexpr std::string_view kSpecialNetworks =
    "0.0.0.0/8|10.0.0.0/8|100.64.0.0/10|127.0.0.0/8|169.254.0.0/16|172.16.0.0/12|192.0.0.0/24|192.0.2.0/24|"
    "192.88.99.0/24|192.168.0.0/16|198.18.0.0/15|198.51.100.0/24|203.0.113.0/24|240.0.0.0/4|::/127|"
    "64:ff9b::/96|::ffff:0:0/96|100::/64|2001::/16|2002::/16|fc00::/7|fe80::/10";
constexpr std::string_view kUnforwardableNetworks =
    "0.0.0.0/8|127.0.0.0/8|169.254.0.0/16|192.0.0.0/24|192.0.2.0/24|198.51.100.0/24|203.0.113.0/24|"
    "240.0.0.0/4|::/127|::ffff:0:0/96|2001:db8::/32|2001:10::/28|fe80::/10";

struct NamedNetworks {
  std::string_view selector, name, networks;
  bool inside = true;
};
constexpr NamedNetworks kNamedNetworks[] = {
    {"type", "ip", "0.0.0.0/0|::/0"},
    {"type", "ipv4", "0.0.0.0/0"},
    {"type", "ipv6", "::/0"},
    {"type", "unix", "0.0.0.0/0|::/0", false},
    {"rfc", "1122", "0.0.0.0/8|127.0.0.0/8"},
    {"rfc", "1918", "10.0.0.0/8|172.16.0.0/12|192.168.0.0/16"},
    {"rfc", "3927", "169.254.0.0/16"},
    {"rfc", "4193", "fc00::/7"},
    {"rfc", "4291", "::/96|::ffff:0:0/96|fe80::/9|ff00::/8"},
    {"rfc", "6598", "100.64.0.0/10"},
    {"rfc", "6890", kSpecialNetworks},
    {"flag", "forwardable", kUnforwardableNetworks, false},
    {"flag", "global unicast", "127.0.0.0/8|169.254.0.0/16|224.0.0.0/4|::/127|fe80::/10|ff00::/8", false},
    {"flag", "link-local unicast", "169.254.0.0/16|fe80::/10"},
    {"flag", "loopback", "127.0.0.0/8|::1"}};

std::vector<std::string> selector_parts(std::string_view text, char separator) {
  std::vector<std::string> parts(1);
  for (const char c : text) {
    if (c == separator)
      parts.emplace_back();
    else if (c != ' ' || !parts.back().empty())
      parts.back() += c;
  }
  return parts;
}

// "4" or "6", then one digit per bit. These strings sort like addresses, and a network is a prefix.
std::string address_bits(const std::string& address) {
  std::array<unsigned char, 16> bytes{};
  const bool v6 = inet_pton(AF_INET6, address.c_str(), bytes.data()) == 1;
  if (!v6) (void)inet_pton(AF_INET, address.c_str(), bytes.data());
  std::string bits = v6 ? "6" : "4";
  for (std::size_t i = 0; i < (v6 ? 16U : 4U); ++i) bits += std::bitset<8>(bytes[i]).to_string();
  return bits;
}

// As in go-sockaddr, the interface's whole subnet must be inside the network. REQUIRES valid networks.
bool is_in_networks(const InterfaceAddress& one, std::string_view networks) {
  const std::string subnet = address_bits(one.address).substr(0, 1 + one.prefix_bits);
  return std::ranges::any_of(selector_parts(networks, '|'), [&subnet](const std::string& network) {
    const std::size_t slash = network.find('/');
    const std::size_t size = slash == std::string::npos ? slash : 1 + std::stoul(network.substr(slash + 1));
    return subnet.starts_with(address_bits(network.substr(0, slash)).substr(0, size));
  });
}

AddressTest interface_flag_test(std::string_view name) {
  constexpr std::pair<std::string_view, unsigned> kFlags[] = {{"up", IFF_UP},
                                                              {"down", IFF_UP},
                                                              {"broadcast", IFF_BROADCAST},
                                                              {"loopback", IFF_LOOPBACK},
                                                              {"point-to-point", IFF_POINTOPOINT}};
  for (const auto& flag : kFlags)
    if (flag.first == name)
      return [flag](const auto& one) { return ((one.flags & flag.second) == 0) == (flag.first == "down"); };
  return {};
}

AddressTest address_range_test(std::string_view selector, const std::string& value) {
  if (selector == "network" && is_network(value))
    return [value](const auto& one) { return is_in_networks(one, value); };
  if (selector == "size" && is_network("::/" + value))
    return [value](const auto& one) { return one.prefix_bits == std::stoul(value); };
  for (const NamedNetworks& row : kNamedNetworks)
    if (row.selector == selector && row.name == value)
      return [row](const auto& one) { return is_in_networks(one, row.networks) == row.inside; };
  return {};
}

// An address must have all of the interface flags and be in any of the ranges.
Result<AddressTest> address_test(std::string selector, std::string_view value) {
  if (selector == "name" || selector == "address") {
    MESH_TRY(regex, Regex::compile(value));
    return AddressTest([regex, selector](const auto& one) {
      return regex.found_in(selector == "name" ? one.name : one.address);
    });
  }
  if (selector == "flags" || selector == "rfcs") selector.pop_back();
  std::vector<AddressTest> flags;
  std::vector<AddressTest> ranges;
  for (const std::string& part : selector_parts(fold_name(value), '|')) {
    const AddressTest flag = selector == "flag" ? interface_flag_test(part) : AddressTest();
    const AddressTest range = address_range_test(selector, part);
    if (!flag && !range)
      return error(Code::Invalid, R"(cannot select addresses by "{}" "{}")", selector, part);
    if (flag) flags.push_back(flag);
    if (range) ranges.push_back(range);
  }
  return AddressTest([flags, ranges](const InterfaceAddress& one) {
    const auto passes = [&one](const AddressTest& test) { return test(one); };
    return std::ranges::all_of(flags, passes) && (ranges.empty() || std::ranges::any_of(ranges, passes));
  });
}

std::optional<std::string> address_sort_key(const InterfaceAddress& one, std::string_view key) {
  if (key == "address") return address_bits(one.address);
  if (key == "default") return one.has_default_route ? "0" : "1";
  if (key == "name") return one.name;
  if (key == "private") return is_in_networks(one, kSpecialNetworks) ? "0" : "1";
  if (key == "size") return fmt::format("{:03}", one.prefix_bits);
  if (key == "type") return address_bits(one.address).substr(0, 1);
  return std::nullopt;
}

}  // namespace

Status filter_addresses(std::vector<InterfaceAddress>& list, std::string_view selector,
                        std::string_view value, bool include) {
  MESH_TRY(test, address_test(fold_name(selector), value));
  std::erase_if(list, [&](const InterfaceAddress& one) { return test(one) != include; });
  return {};
}

Status sort_addresses(std::vector<InterfaceAddress>& list, std::string_view keys) {
  std::vector<std::string> parts = selector_parts(fold_name(keys), ',');
  std::ranges::reverse(parts);
  for (std::string_view key : parts) {
    const bool descending = key.starts_with('-');
    if (descending || key.starts_with('+')) key.remove_prefix(1);
    if (!address_sort_key({}, key)) return error(Code::Invalid, "cannot sort addresses by \"{}\"", key);
    std::stable_sort(list.begin(), list.end(), [&](const auto& a, const auto& b) {
      return address_sort_key(descending ? b : a, key) < address_sort_key(descending ? a : b, key);
    });
  }
  return {};
}

}  // namespace mesh::model
