#include "daemon/steer/bpf/dial_hook.h"

#include <fcntl.h>

#include <bpf/bpf.h>

#include <array>
#include <cerrno>

#include "daemon/steer/bpf/bpf_map.h"
#include "daemon/steer/bpf/bpf_object.h"
#include "daemon/steer/bpf/built_in.h"
#include "daemon/steer/bpf/capture_programs.h"

namespace mesh::steer {
namespace {

// As in dials.bpf.c.
constexpr std::size_t kDialEntriesMax = 4096;
struct DialKey {
  std::uint64_t cgroup = 0;
  std::array<std::uint8_t, 16> source{};
  DialledAddress to{};
  std::uint32_t uid = 0;
};
static_assert(sizeof(DialKey) == 48);

Result<UniqueFd> copy_of_map(const bpf_object& object, const char* name) {
  UniqueFd copy(fcntl(bpf_object__find_map_fd_by_name(&object, name), F_DUPFD_CLOEXEC, 0));
  if (!copy) return io_error(fmt::format("opening the map {}", name), errno);
  return copy;
}

}  // namespace

Result<DialHook> DialHook::attach(const std::string& cgroup_root) {
  const UniqueFd root(::open(cgroup_root.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!root) return io_error(cgroup_root, errno);
  BpfObject object;
  MESH_TRY_STATUS(status_of(load_over_pins("the program that counts dials", built_in_dials(), "", object)));
  DialHook hook;
  MESH_TRY(watched, copy_of_map(*object, "watched"));
  hook.watched_map_ = std::move(watched);
  MESH_TRY(dials, copy_of_map(*object, "dials"));
  hook.dials_map_ = std::move(dials);
  const bpf_program& program = *bpf_object__find_program_by_name(object.get(), "count_dial");
  MESH_TRY_STATUS(status_of(attach_to_cgroup(program, root.get(), "", hook.link_)));
  return hook;
}

Status DialHook::watch(const std::set<net::Address>& addresses) {
  std::erase_if(watched_, [&](const net::Address& address) {
    const DialledAddress key = DialledAddress::of(address);
    return !addresses.contains(address) && bpf_map_delete_elem(watched_map_.get(), &key) == 0;
  });
  for (const net::Address& address : addresses) {
    if (watched_.contains(address)) continue;
    const DialledAddress key = DialledAddress::of(address);
    const std::uint32_t present = 1;
    if (bpf_map_update_elem(watched_map_.get(), &key, &present, BPF_ANY) != 0)
      return io_error("watching " + address.to_string(), errno);
    watched_.insert(address);
  }
  return {};
}

// A connection between the lookup and the removal is missing from a count, but its caller is not.
DialHook::Taken DialHook::take() const {
  const std::vector<DialKey> keys = keys_of<DialKey>(dials_map_);
  Taken taken{.full = keys.size() >= kDialEntriesMax};
  for (const DialKey& key : keys) {
    std::uint64_t connections = 0;
    if (bpf_map_lookup_elem(dials_map_.get(), &key, &connections) != 0) continue;
    bpf_map_delete_elem(dials_map_.get(), &key);
    taken.dials.push_back({.source = net::IpAddress::v6(key.source),
                           .to = key.to.address(),
                           .cgroup = key.cgroup,
                           .uid = key.uid,
                           .connections = connections});
  }
  return taken;
}

}  // namespace mesh::steer
