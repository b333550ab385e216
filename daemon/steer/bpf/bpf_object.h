// One compiled program file in the kernel, with its maps pinned. Blocks.
#pragma once

#include <bpf/libbpf.h>

#include <cstdint>
#include <memory>
#include <span>
#include <string>

#include "base/os/fd.h"
#include "daemon/steer/trouble.h"

namespace mesh::steer {

// Owner of an opened object; its maps and programs close with it, pins and links keep what they refer to.
struct CloseBpfObject {
  void operator()(bpf_object* object) const { bpf_object__close(object); }
};
using BpfObject = std::unique_ptr<bpf_object, CloseBpfObject>;

// Loads it over the maps that are pinned in the folder; makes and pins those that are missing.
// `what` names it in messages. If the folder name is empty, nothing is pinned.
[[nodiscard]] Trouble load_over_pins(std::string_view what, std::span<const unsigned char> compiled, const std::string& map_folder, BpfObject& out);

// Attaches the program to the control group, or replaces the one of the link at `pin`. Without a pin, it stays while `link` is open.
[[nodiscard]] Trouble attach_to_cgroup(const bpf_program& program, int cgroup, const std::string& pin, UniqueFd& link);
// The ID of the control group that a link is attached to; 0: none any more.
[[nodiscard]] std::uint64_t cgroup_of_link(int link);

// Fine if it is there. False: errno says why.
[[nodiscard]] bool make_folder(const std::string& path);

// One entry of a map that each processor counts in for itself; 0 if it cannot be read.
[[nodiscard]] std::uint64_t sum_of_cells(int map, std::uint32_t key);

}  // namespace mesh::steer
