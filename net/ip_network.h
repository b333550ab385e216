// IpNetwork: a range of addresses, as people write it. Plain value; any thread.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "net/address.h"

namespace mesh::net {

// All addresses that begin with the first `bits` of ip.
struct IpNetwork {
  IpAddress ip;
  unsigned bits = 0;

  // "10.9.0.0/16", "fd00::/8", or one address. Error Invalid.
  static Result<IpNetwork> parse(std::string_view text);
  [[nodiscard]] std::string to_string() const;
  [[nodiscard]] bool holds(const IpAddress& other) const;

  friend bool operator==(const IpNetwork&, const IpNetwork&) = default;
};

// Omits invalid texts.
[[nodiscard]] std::vector<IpNetwork> parse_networks(std::span<const std::string> texts);

// By what strangers are told apart: the address, but the network where a host may take any address of it (loopback; of IPv6 the
// first 64 bits).
[[nodiscard]] std::string host_network(const IpAddress& ip);

}  // namespace mesh::net
