// The exposure guard: which ports of this host's services refuse or count callers from other hosts, past the mesh. Blocks.
//
// It has two layers and uses both where it can. The program of steer.bpf.c survives a firewall reload. The nftables rules
// work without BPF, and also see connections that NAT forwards to a container.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "agent/capture/registered.h"
#include "daemon/steer/trouble.h"
#include "net/address.h"

namespace mesh::steer {

struct Outsider {
  std::uint16_t port = 0;  // that was dialled
  net::IpAddress from;
  std::uint64_t connections = 0;
};

class ExposureGuard {
 public:
  explicit ExposureGuard(const std::string& bpf_folder) : bpf_folder_(bpf_folder), folder_(bpf_folder + "/v1") {}

  // Replaces what was guarded before; open connections stay. Fails only if neither layer works.
  [[nodiscard]] Status put(const std::vector<agent::GuardedPort>& ports);
  // True if another program has deleted the nftables rules. The next put() restores them.
  [[nodiscard]] bool lost_rules();
  // Who was refused or counted, the most frequent first; none where nothing is in force.
  [[nodiscard]] std::vector<Outsider> outsiders() const;

 private:
  [[nodiscard]] Status put_map(const std::vector<agent::GuardedPort>& ports) const;

  std::string bpf_folder_;
  std::string folder_;
  std::optional<std::vector<agent::GuardedPort>> in_nftables_;  // as last written
  bool nftables_failed_ = false;
};

}  // namespace mesh::steer
