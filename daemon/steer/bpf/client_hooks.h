// Loads client.bpf.c, which lets applications see the addresses of their clients. Blocks; one thread.
#pragma once

#include <string>
#include <vector>

#include "base/os/fd.h"
#include "base/result.h"

namespace mesh::steer {

struct ClientHookDirs {
  std::string bpf_folder;   // empty: nothing is pinned
  std::string cgroup_root;  // of version 2; empty: there is none
};

struct ClientHooks {
  UniqueFd table;               // for net::set_client_table()
  std::vector<UniqueFd> links;  // unpinned programs stay attached while these are open
};

// Attaches the programs, or replaces pinned ones. Open connections keep their addresses.
// REQUIRES that the folder above bpf_folder exists.
[[nodiscard]] Result<ClientHooks> attach_client_hooks(const ClientHookDirs& dirs);
// Succeeds if there are none.
[[nodiscard]] Status remove_client_hooks(const std::string& bpf_folder);

}  // namespace mesh::steer
