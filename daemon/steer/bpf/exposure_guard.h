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
#include "daemon/steer/bpf/cgroup_guard.h"
#include "daemon/steer/trouble.h"
#include "net/address.h"

namespace mesh::steer {

struct Outsider {
  std::uint16_t port = 0;  // that was dialled
  net::IpAddress from;
  std::uint64_t connections = 0;
  bool udp = false;  // then `connections` counts datagrams
  std::uint64_t open = 0;  // of the connections; see open_bypasses.h
};

class ExposureGuard {
 public:
  explicit ExposureGuard(const std::string& bpf_folder, const std::string& cgroup_root = {})
      : bpf_folder_(bpf_folder), folder_(bpf_folder + "/v1"), cgroups_(bpf_folder, cgroup_root) {}

  // Replaces what was guarded before; open connections stay. Fails only if neither layer works.
  [[nodiscard]] Status put(const std::vector<agent::GuardedPort>& ports);
  // Needs BPF.
  [[nodiscard]] Status put(const std::vector<agent::GuardedProcess>& processes) const;
  [[nodiscard]] const CgroupGuard& cgroups() const { return cgroups_; }
  // True if another program has deleted the nftables rules. The next put() restores them.
  [[nodiscard]] bool lost_rules();
  // Who was refused or counted, the most frequent first; none where nothing is in force. Errors: those of io_error().
  [[nodiscard]] Result<std::vector<Outsider>> outsiders() const;
  [[nodiscard]] Result<std::vector<Outsider>> bpf_outsiders() const;  // of that layer alone

 private:
  [[nodiscard]] Status check_program() const;
  [[nodiscard]] Status put_map(const std::vector<agent::GuardedPort>& ports, bool has_nftables) const;

  std::string bpf_folder_;
  std::string folder_;
  CgroupGuard cgroups_;
  std::optional<std::vector<agent::GuardedPort>> in_nftables_;  // as last written
  bool nftables_failed_ = false;
};

}  // namespace mesh::steer
