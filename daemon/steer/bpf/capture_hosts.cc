#include "daemon/steer/bpf/capture_hosts.h"

#include "daemon/steer/bpf/bpf_map.h"
#include "daemon/steer/bpf/packed_ranges.h"
#include "daemon/steer/network_key.h"
#include "net/host/own_address.h"

namespace mesh::steer {

Trouble put_captured_hosts(const std::string& folder, const CapturedHosts& hosts) {
  using HostKey = decltype(NetworkKey::ip);
  const auto key_of = [](const net::IpAddress& ip) { return NetworkKey::of(0, network_of_one(ip)).ip; };
  std::map<HostKey, PackedRanges> ranges;
  std::map<HostKey, HostKey> sources;
  for (const auto& [ip, host] : hosts) {
    if (!host.ports.empty()) ranges[key_of(ip)] = pack_ranges(host.number, host.ports);
    if (const auto source = net::source_towards(ip); source.ok()) sources[key_of(ip)] = key_of(*source);
  }
  if (Trouble failed = make_equal(folder + "/host_ranges", ranges); failed.any()) return failed;
  return make_equal(folder + "/host_sources", sources);
}

}  // namespace mesh::steer
