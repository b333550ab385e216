#include "daemon/steer/bpf/capture_programs.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <unistd.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>
#include <linux/bpf.h>

#include <bit>
#include <cerrno>
#include <cstring>
#include <filesystem>

#include <fmt/core.h>

#include "daemon/steer/bpf/bpf_map.h"
#include "daemon/steer/bpf/bpf_object.h"
#include "daemon/steer/bpf/built_in.h"
#include "daemon/steer/checks.h"
#include "daemon/steer/bpf/egress_guard.h"
#include "net/socket/sockets.h"

namespace mesh::steer {

namespace {

struct Hook {
  const char* name;  // of the program's function
};
// What tells the dialled address comes first: nobody is led without it.
constexpr Hook kHooks[] = {{"getpeername4"}, {"getpeername6"}, {"connect4"}, {"connect6"}};
// Released helpers do not attach these, so counts() does not require them.
constexpr Hook kNewerHooks[] = {{"recvmsg4"}, {"recvmsg6"}, {"sendmsg4"}, {"getsockname4"}, {"getsockname6"}};

std::string link_name(const Hook& hook) { return fmt::format("link_{}", hook.name); }

std::uint32_t port_in_network_order(std::uint16_t port) { return htons(port); }

std::span<const unsigned char> compiled_for_this_kernel() {
  const bool sets_errno = libbpf_probe_bpf_helper(BPF_PROG_TYPE_CGROUP_SOCK_ADDR, BPF_FUNC_set_retval, nullptr) == 1;
  return sets_errno ? built_in_capture() : built_in_capture_eperm();
}

// Before Linux 5.14 only BPF programs can read a namespace's cookie, so the attached connect4 program copies it
// from a socket of this process. Connecting a UDP socket sends no packet.
Trouble set_network(const bpf_object* object) {
  constexpr std::string_view kWhat = "setting the network namespace of the BPF programs";
  const std::uint32_t zero = 0;
  const int network = bpf_object__find_map_fd_by_name(object, "network");
  std::uint64_t cookie = own_network_cookie();
  if (cookie != 0) return bpf_map_update_elem(network, &zero, &cookie, BPF_ANY) == 0 ? Trouble() : kernel_trouble(kWhat, errno);
  const UniqueFd probe(::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  socklen_t size = sizeof cookie;
  if (!probe || getsockopt(probe.get(), SOL_SOCKET, SO_COOKIE, &cookie, &size) != 0 ||
      bpf_map_update_elem(bpf_object__find_map_fd_by_name(object, "network_probe"), &zero, &cookie, BPF_ANY) != 0)
    return kernel_trouble(kWhat, errno);
  const net::SocketName name = net::to_socket_name(net::Address{net::IpAddress::loopback(), 0});
  (void)::connect(probe.get(), name.get(), name.size);  // the program runs even if lo is down
  if (bpf_map_lookup_elem(network, &zero, &cookie) == 0 && cookie != 0) return {};
  return {Fault::Failed, fmt::format("{} failed", kWhat), "run meshd-steer in a control group below --cgroup-dir"};
}

Trouble attach(const bpf_object* object, const Hook& hook, const std::string& pin, int root) {
  const bpf_program* program = bpf_object__find_program_by_name(object, hook.name);
  if (program == nullptr) return {Fault::Failed, fmt::format("the built-in capture has no function {}", hook.name), ""};
  UniqueFd link;
  return attach_to_cgroup(*program, root, pin, link);
}

}  // namespace

DialledAddress DialledAddress::of(const net::Address& address) {
  DialledAddress out{.ip = {0, 0, htonl(0xffff), 0}, .port = port_in_network_order(address.port)};
  const auto& bytes = address.ip.bytes();
  if (address.ip.is_v4()) std::memcpy(&out.ip[3], bytes.data(), 4);
  else std::memcpy(out.ip.data(), bytes.data(), 16);
  return out;
}

net::Address DialledAddress::address() const {
  return {net::IpAddress::v6(std::bit_cast<std::array<std::uint8_t, 16>>(ip)), ntohs(static_cast<std::uint16_t>(port))};
}

MeshTarget MeshTarget::of(const net::Address& mesh) { return {htonl(mesh.ip.v4_value()), port_in_network_order(mesh.port)}; }

Trouble CapturePrograms::put(const Rules& rules, const std::string& cgroup_root) {
  const UniqueFd root(::open(cgroup_root.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!root) return kernel_trouble(cgroup_root, errno);
  if (!make_folder(bpf_folder_) || !make_folder(folder_)) return kernel_trouble(fmt::format("creating {}", folder_), errno);
  BpfObject object;
  if (Trouble failed = load_over_pins("the capture programs", compiled_for_this_kernel(), folder_, object); failed.any()) return failed;
  if (Trouble failed = rules.all_addresses ? make_equal(pin("addresses"), rules.addresses) : put_all(pin("addresses"), rules.addresses); failed.any()) return failed;
  if (Trouble failed = rules.all_addresses ? put_captured_hosts(folder_, rules.hosts) : Trouble(); failed.any()) return failed;
  if (Trouble failed = EgressGuard(bpf_folder_).put(rules.egress); failed.any()) return failed;
  // The programs of releases up to 0.3.0 read a smaller map. Its successor must be full before it takes over.
  const std::string released_groups = pin("groups");
  if (::access(released_groups.c_str(), F_OK) == 0)
    if (Trouble failed = put_callers(rules.callers); failed.any()) return failed;
  for (const auto hooks : {std::span<const Hook>(kNewerHooks), std::span<const Hook>(kHooks)})
    for (const Hook& hook : hooks)
      if (Trouble failed = attach(object.get(), hook, pin(link_name(hook)), root.get()); failed.any()) return failed;
  ::unlink(released_groups.c_str());
  if (Trouble failed = set_network(object.get()); failed.any()) return failed;
  return put_callers(rules.callers);
}

Trouble CapturePrograms::put_callers(const Callers& callers) {
  if (Trouble failed = make_equal(pin("cgroups"), callers.groups); failed.any()) return failed;
  return make_equal(pin("users"), callers.users);
}

Trouble CapturePrograms::put_addresses(const KnownAddresses& addresses) { return put_all(pin("addresses"), addresses); }

Status CapturePrograms::remove() {
  std::error_code failure;
  if (!std::filesystem::exists(folder_, failure)) return {};
  for (const Hook& hook : kHooks)
    if (const UniqueFd link(bpf_obj_get(pin(link_name(hook)).c_str())); link && cgroup_of_link(link.get()) != 0)
      if (bpf_link_detach(link.get()) != 0) return io_error(fmt::format("detaching {}", hook.name), errno);
  std::filesystem::remove_all(folder_, failure);
  ::rmdir(bpf_folder_.c_str());  // where nothing else of ours is in it
  return failure ? Status(io_error(folder_, failure.value())) : Status();
}

bool CapturePrograms::refuses(const DialledAddress& address) const {
  const UniqueFd addresses(bpf_obj_get(pin("addresses").c_str()));
  MeshTarget to;
  return addresses && bpf_map_lookup_elem(addresses.get(), &address, &to) == 0 && to == MeshTarget::refusing();
}

Result<std::optional<CaptureCounts>> CapturePrograms::counts() const {
  const UniqueFd addresses(bpf_obj_get(pin("addresses").c_str()));
  if (!addresses && (errno == EACCES || errno == EPERM)) return error(Code::Denied, "{} cannot be read: run this as root", folder_);
  const UniqueFd total(bpf_obj_get(pin("captured_total").c_str()));
  if (!addresses || !total) return std::optional<CaptureCounts>();
  // A failed load leaves the maps pinned.
  for (const Hook& hook : kHooks)
    if (const UniqueFd link(bpf_obj_get(pin(link_name(hook)).c_str())); !link || cgroup_of_link(link.get()) == 0) return std::optional<CaptureCounts>();
  CaptureCounts counts;
  for (const DialledAddress& address : keys_of<DialledAddress>(addresses))
    if (MeshTarget to; bpf_map_lookup_elem(addresses.get(), &address, &to) == 0 && to.ip != 0) ++counts.addresses;
  counts.captured_total = sum_of_cells(total.get(), 0);
  // Releases up to 0.4.0 lack the map, and refuse nothing.
  if (const UniqueFd refused(bpf_obj_get(pin("refused_total").c_str())); refused) counts.refused_total = sum_of_cells(refused.get(), 0);
  return std::optional(counts);
}

}  // namespace mesh::steer
