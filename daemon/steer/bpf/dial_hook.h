// Loads dials.bpf.c. Nothing is pinned, so the program is attached for as long as the object exists.
// Blocks; one thread.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "base/os/fd.h"
#include "base/result.h"
#include "net/address.h"

namespace mesh::steer {

class DialHook {
 public:
  [[nodiscard]] static Result<DialHook> attach(const std::string& cgroup_root);

  // REQUIRES at most agent::kHookedAddressesMax.
  [[nodiscard]] Status watch(const std::set<net::Address>& addresses);

  struct Dial {
    net::IpAddress source{};
    net::Address to{};
    std::uint64_t cgroup = 0;
    std::uint32_t uid = 0;
    std::uint64_t connections = 0;
  };
  struct Taken {
    std::vector<Dial> dials{};
    bool full = false;  // so some were not counted
  };
  // What was counted since the previous call.
  [[nodiscard]] Taken take() const;

 private:
  UniqueFd link_;
  UniqueFd watched_map_;
  UniqueFd dials_map_;
  std::set<net::Address> watched_;
};

}  // namespace mesh::steer
