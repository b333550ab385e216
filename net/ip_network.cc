#include "net/ip_network.h"

#include <algorithm>

#include "base/text/integer.h"

namespace mesh::net {

Result<IpNetwork> IpNetwork::parse(std::string_view text) {
  const std::size_t slash = text.find('/');
  MESH_TRY(ip, IpAddress::parse(text.substr(0, slash)));
  const unsigned bits_max = ip.is_v4() ? 32 : 128;
  const auto bits = slash == std::string_view::npos ? bits_max : parse_integer<unsigned>(text.substr(slash + 1));
  if (!bits || *bits > bits_max) return error(Code::Invalid, "'{}' is not a valid network: write it like 10.9.0.0/16 or fd00::/8", text);
  return IpNetwork{ip, *bits};
}

std::string IpNetwork::to_string() const { return fmt::format("{}/{}", ip.to_string(), bits); }

bool IpNetwork::holds(const IpAddress& other) const {
  if (ip.is_v4() != other.is_v4()) return false;
  for (unsigned bit = 0; bit < bits; ++bit)
    if (((ip.bytes()[bit / 8] ^ other.bytes()[bit / 8]) >> (7 - bit % 8) & 1) != 0) return false;
  return true;
}

std::vector<IpNetwork> parse_networks(std::span<const std::string> texts) {
  std::vector<IpNetwork> networks;
  for (const std::string& text : texts)
    if (const auto network = IpNetwork::parse(text); network.ok()) networks.push_back(*network);
  return networks;
}

std::string host_network(const IpAddress& ip) {
  constexpr std::size_t kNetworkBytes = 8;
  if (ip.is_loopback()) return "127.0.0.0/8";
  if (ip.is_v4()) return ip.to_string();
  std::array<std::uint8_t, 16> bytes = ip.bytes();
  std::fill(bytes.begin() + kNetworkBytes, bytes.end(), std::uint8_t{0});
  return IpAddress::v6(bytes).to_string() + "/64";
}

}  // namespace mesh::net
