#include "daemon/steer/bpf/namespace_steering.h"

#include <bpf/bpf.h>

#include <cerrno>

#include "daemon/steer/bpf/bpf_object.h"
#include "daemon/steer/bpf/built_in.h"

namespace mesh::steer {
namespace {

Result<UniqueFd> attach_namespace_program(const UniqueFd& network_namespace, int listener,
                                          const std::vector<std::uint32_t>& ports) {
  BpfObject object;
  if (const Trouble failed = load_over_pins("sk_lookup", built_in_netns(), {}, object); failed.any())
    return Error{Code::Unsupported, failed.message};
  const std::uint32_t key = 0;
  const auto value = static_cast<std::uint64_t>(listener);
  const int map = bpf_object__find_map_fd_by_name(object.get(), "listener");
  if (listener >= 0 && bpf_map_update_elem(map, &key, &value, BPF_ANY) != 0)
    return io_error("updating the socket map", errno);
  const int open_ports = bpf_object__find_map_fd_by_name(object.get(), "open_ports");
  for (const std::uint32_t port : ports)
    if (bpf_map_update_elem(open_ports, &port, &port, BPF_ANY) != 0)
      return io_error("updating the port map", errno);
  const int program = bpf_program__fd(bpf_object__next_program(object.get(), nullptr));
  const int link = bpf_link_create(program, network_namespace.get(), BPF_SK_LOOKUP, nullptr);
  if (link < 0) return io_error("attaching sk_lookup", errno);
  return UniqueFd(link);
}

}  // namespace

Result<UniqueFd> steer_namespace(const UniqueFd& network_namespace, int listener) {
  return attach_namespace_program(network_namespace, listener, {});
}

Result<UniqueFd> guard_namespace(const UniqueFd& network_namespace,
                                 const std::optional<std::vector<std::uint32_t>>& open_ports) {
  std::vector<std::uint32_t> ports = open_ports.value_or(std::vector<std::uint32_t>());
  if (open_ports) ports.push_back(0);  // closes the others
  return attach_namespace_program(network_namespace, -1, ports);
}

}  // namespace mesh::steer
