// The programs of guard.bpf.c. Nothing is held between calls: their maps and links are pinned next to those
// of the sk_lookup program, without which they have no effect. Blocks; one thread.
#pragma once

#include <string>
#include <vector>

#include "agent/capture/registered.h"
#include "base/result.h"

namespace mesh::steer {

class CgroupGuard {
 public:
  // cgroup_root is empty on a host without cgroup v2.
  CgroupGuard(const std::string& bpf_folder, std::string cgroup_root)
      : folder_(bpf_folder + "/v1"), cgroup_root_(std::move(cgroup_root)) {}

  // Whether replies to datagrams from guarded UDP ports pass the sk_lookup program.
  [[nodiscard]] Status track_udp(bool on) const { return set_program("track_udp", on); }
  // Replaces the guards. An unknown user is an error, but does not affect the other guards.
  [[nodiscard]] Status put(const std::vector<agent::GuardedProcess>& guards) const;
  // The same after a change of cgroups. REQUIRES a successful put().
  [[nodiscard]] Status put_owners(const std::vector<agent::GuardedProcess>& guards) const;

 private:
  [[nodiscard]] Status set_program(const char* name, bool attached) const;

  std::string folder_;
  std::string cgroup_root_;
};

}  // namespace mesh::steer
