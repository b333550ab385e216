#include "daemon/steer/bpf/cgroup_guard.h"

#include <fcntl.h>
#include <unistd.h>

#include "agent/callers/host_view.h"
#include "base/hash.h"
#include "daemon/steer/bpf/bpf_map.h"
#include "daemon/steer/bpf/bpf_object.h"
#include "daemon/steer/bpf/built_in.h"
#include "daemon/steer/bpf/guard_rules.h"
#include "daemon/steer/bpf/packed_ranges.h"

namespace mesh::steer {
namespace {

// As in guard.bpf.c.
using ListenerOwner = std::array<std::uint64_t, 2>;  // cgroup, or 0 for any; user, or UINT64_MAX for any

std::vector<std::uint64_t> cgroups_of(const model::ProcessMatch& process, const net::CgroupTree& tree) {
  if (process.unit.empty() && process.cgroup.empty()) return {0};
  std::vector<std::uint64_t> ids;
  if (!process.unit.empty())
    for (const net::Cgroup* unit : tree.find_units(process.unit)) ids.push_back(unit->id);
  else if (const net::Cgroup* folder = tree.find_path(process.cgroup))
    ids.push_back(folder->id);
  return ids;
}

}  // namespace

Status CgroupGuard::set_program(const char* name, bool attached) const {
  const std::string pin = fmt::format("{}/link_{}", folder_, name);
  if (!attached) {
    ::unlink(pin.c_str());  // a link ends with its pin
    return {};
  }
  if (cgroup_root_.empty())
    return error(Code::Precondition, "cgroup v2 is required; mount it, or specify --cgroup-dir");
  const UniqueFd root(::open(cgroup_root_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!root) return io_error(cgroup_root_, errno);
  BpfObject object;
  MESH_TRY_STATUS(status_of(load_over_pins("the guard programs", built_in_guard(), folder_, object)));
  UniqueFd link;
  return status_of(
      attach_to_cgroup(*bpf_object__find_program_by_name(object.get(), name), root.get(), pin, link));
}

Status CgroupGuard::put(const std::vector<agent::GuardedProcess>& guards) const {
  MESH_TRY_STATUS(set_program("guard_listener", !guards.empty()));
  return guards.empty() ? Status() : put_owners(guards);
}

// A rule's number is a hash, so that an update does not move the entries of other rules.
Status CgroupGuard::put_owners(const std::vector<agent::GuardedProcess>& guards) const {
  const net::CgroupTree tree = net::CgroupTree::read(cgroup_root_);
  GuardRules rules;
  std::map<ListenerOwner, PackedRanges> owners;
  Status resolved;
  for (const agent::GuardedProcess& guard : guards) {
    const model::ProcessMatch& process = guard.process;
    std::uint64_t user = UINT64_MAX;
    if (!process.user.empty()) {
      const auto uid = agent::find_user(process.user);
      if (!uid.ok()) resolved = uid.error();
      if (!uid.ok()) continue;
      user = *uid;
    }
    auto number = static_cast<std::uint32_t>(xxh3_64(encode(process)));
    while (rules.contains({.owner = number})) ++number;
    add_guard_rules(rules, number, guard.exposure, guard.exceptions);
    for (const std::uint64_t cgroup : cgroups_of(process, tree))
      owners[{cgroup, user}] = pack_ranges(number, guard.ranges);
  }
  MESH_TRY_STATUS(status_of(make_equal(folder_ + "/owner_guards", rules)));
  MESH_TRY_STATUS(status_of(make_equal(folder_ + "/owners", owners)));
  return resolved;
}

}  // namespace mesh::steer
