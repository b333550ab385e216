#include "net/host/resolv_conf.h"

#include <algorithm>

#include "base/text/scan.h"
#include "net/mesh_range.h"

namespace mesh::net {

std::vector<std::string> nameservers_of(std::string_view text) {
  constexpr std::string_view kBlank = " \t\r";
  std::vector<std::string> out;
  while (!text.empty()) {
    std::string_view line = take_until(text, '\n');
    constexpr std::string_view kWord = "nameserver";
    if (!line.starts_with(kWord) || line.size() == kWord.size() || kBlank.find(line[kWord.size()]) == line.npos) continue;
    line.remove_prefix(std::min(line.find_first_not_of(kBlank, kWord.size()), line.size()));
    const std::string_view address = line.substr(0, line.find_first_of(kBlank));
    if (!address.empty()) out.emplace_back(address);
  }
  return out;
}

bool lists_agent(std::string_view resolv_conf) {
  return std::ranges::count(nameservers_of(resolv_conf), kMeshDnsAddress.to_string()) != 0;
}

std::vector<Address> recursors_of(std::string_view resolv_conf) {
  std::vector<Address> others;
  for (const std::string& server : nameservers_of(resolv_conf)) {
    const auto ip = IpAddress::parse(server);
    if (ip.ok() && !ip->is_loopback()) others.push_back({*ip, kDnsPort});
  }
  return lists_agent(resolv_conf) ? others : std::vector<Address>();
}

std::vector<Address> host_resolvers_of(std::string_view resolv_conf) {
  const std::vector<std::string> servers = nameservers_of(resolv_conf);
  if (servers.empty()) return {{IpAddress::loopback(), kDnsPort}};  // the default of resolv.conf(5)
  std::vector<Address> resolvers;
  for (const std::string& server : servers)
    if (const auto ip = IpAddress::parse(server); ip.ok() && !is_mesh_address(*ip))
      resolvers.push_back({ip->is_any() ? IpAddress::loopback() : *ip, kDnsPort});
  return resolvers;
}

}  // namespace mesh::net
