#include "daemon/steer/bpf/sender_hooks.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <bpf/bpf.h>

#include <cerrno>
#include <filesystem>

#include "base/telemetry/log.h"
#include "daemon/steer/bpf/bpf_object.h"
#include "daemon/steer/bpf/built_in.h"
#include "daemon/steer/bpf/sk_lookup.h"
#include "net/socket/sockets.h"

namespace mesh::steer {
namespace {

std::string sender_hook_folder(const std::string& bpf_folder) { return bpf_folder + "/senders"; }

bool has_egress_link(const std::string& folder) {
  return ::access((folder + "/link_sent").c_str(), F_OK) == 0;
}

// A full receive buffer loses no datagram, because the filter has queued it by then. The socket is bound
// to the loopback device, or a restarted agent would inherit it as one of its own (kept_sockets.cc).
Result<UniqueFd> open_udp_sink(const bpf_object* object) {
  MESH_TRY(sink, net::bind_socket(net::Address{net::IpAddress::loopback(), 0}, {.type = SOCK_DGRAM}));
  const int socket = sink.get();
  const int filter = bpf_program__fd(bpf_object__find_program_by_name(object, "received"));
  const std::uint32_t port = htons(net::local_endpoint(socket).address().port);
  const std::uint32_t zero = 0;
  const int on = 1;
  const int loopback_index = 1;
  if (setsockopt(socket, SOL_SOCKET, SO_BINDTOIFINDEX, &loopback_index, sizeof loopback_index) != 0 ||
      setsockopt(socket, SOL_SOCKET, SO_ATTACH_BPF, &filter, sizeof filter) != 0 ||
      setsockopt(socket, SOL_SOCKET, SO_LOCK_FILTER, &on, sizeof on) != 0 ||
      bpf_map_update_elem(bpf_object__find_map_fd_by_name(object, "sink_mark"), &socket, &on, BPF_ANY) != 0 ||
      bpf_map_update_elem(bpf_object__find_map_fd_by_name(object, "sink_port"), &zero, &port, BPF_ANY) != 0)
    return io_error("preparing the socket for UDP to mesh addresses", errno);
  return sink;
}

}  // namespace

Result<SenderHooks> SenderHooks::attach(const std::string& bpf_folder, const std::string& cgroup_root) {
  const UniqueFd root(::open(cgroup_root.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!root) return io_error(cgroup_root, errno);
  SenderHooks hooks;
  hooks.folder_ = sender_hook_folder(bpf_folder);
  if (!make_folder(hooks.folder_)) return io_error("creating " + hooks.folder_, errno);
  BpfObject object;
  Trouble failed = load_over_pins("the sender programs", built_in_senders(), hooks.folder_, object);
  for (const char* name : {"accepted", "sent"}) {
    if (failed.any()) break;
    UniqueFd link;
    failed = attach_to_cgroup(*bpf_object__find_program_by_name(object.get(), name), root.get(),
                              fmt::format("{}/link_{}", hooks.folder_, name), link);
  }
  if (failed.any()) return Error(Code::Unsupported, failed.message);
  for (const auto& [which, name] : {std::pair(kCallerTable, "callers"),
                                    std::pair(kCgroupTable, "cgroup_paths"), std::pair(kUdpQueue, "queue")}) {
    const int copy = fcntl(bpf_object__find_map_fd_by_name(object.get(), name), F_DUPFD_CLOEXEC, 0);
    if (copy < 0) return io_error(fmt::format("opening the map {}", name), errno);
    hooks.descriptors_.at(which) = UniqueFd(copy);
  }
  MESH_TRY(sink, open_udp_sink(object.get()));
  hooks.descriptors_[kUdpSink] = std::move(sink);
  MESH_TRY(replies, open_dns_answers());
  hooks.descriptors_[kUdpReplies] = std::move(replies);
  auto recorder = CgroupRecorder::start(cgroup_root, hooks.descriptor(kCgroupTable));
  if (recorder.ok())
    hooks.recorder_ = std::move(*recorder);
  else
    LOG_WARN("units that have exited cannot be identified as callers", {"cause", recorder.error()});
  return hooks;
}

Status SenderHooks::remove(const std::string& bpf_folder) {
  const std::string folder = sender_hook_folder(bpf_folder);
  std::error_code failure;
  if (!std::filesystem::exists(folder, failure)) return {};
  std::filesystem::remove_all(folder, failure);  // a link ends with its pin
  return failure ? Status(io_error(folder, failure.value())) : Status();
}

UdpDrops SenderHooks::drops(const std::string& bpf_folder) {
  const auto total = [&bpf_folder](const char* name) -> std::uint64_t {
    const UniqueFd map(bpf_obj_get((sender_hook_folder(bpf_folder) + name).c_str()));
    return map ? sum_of_cells(map.get(), 0) : 0;
  };
  UdpDrops counted;
  counted.lost = total("/lost");
  counted.foreign = total("/foreign");
  counted.misdirected = total("/misdirected");
  return counted;
}

bool SenderHooks::attached() const { return has_egress_link(folder_); }

bool SenderHooks::are_pinned(const std::string& bpf_folder) {
  return has_egress_link(sender_hook_folder(bpf_folder));
}

}  // namespace mesh::steer
