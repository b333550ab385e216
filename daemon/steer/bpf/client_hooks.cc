#include "daemon/steer/bpf/client_hooks.h"

#include <fcntl.h>
#include <unistd.h>

#include <bpf/bpf.h>

#include <cerrno>
#include <filesystem>

#include "daemon/steer/bpf/bpf_object.h"
#include "daemon/steer/bpf/built_in.h"

namespace mesh::steer {
namespace {

std::string client_hook_folder(const std::string& bpf_folder) { return bpf_folder + "/clients"; }

Error client_hook_error(const Trouble& trouble) {
  return Error(Code::Unsupported,
               trouble.hint.empty() ? trouble.message : fmt::format("{}; {}", trouble.message, trouble.hint));
}

}  // namespace

Result<ClientHooks> attach_client_hooks(const ClientHookDirs& dirs) {
  if (dirs.cgroup_root.empty()) return error(Code::Unsupported, "cgroup v2 is not mounted");
  const UniqueFd root(::open(dirs.cgroup_root.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!root) return io_error(dirs.cgroup_root, errno);
  const std::string folder = dirs.bpf_folder.empty() ? "" : client_hook_folder(dirs.bpf_folder);
  if (!folder.empty() && (!make_folder(dirs.bpf_folder) || !make_folder(folder)))
    return io_error("creating " + folder, errno);
  BpfObject object;
  const Trouble unloaded = load_over_pins("the client address programs", built_in_client(), folder, object);
  if (unloaded.any()) return client_hook_error(unloaded);
  ClientHooks hooks;
  for (bpf_program* program = bpf_object__next_program(object.get(), nullptr); program != nullptr;
       program = bpf_object__next_program(object.get(), program)) {
    const std::string pin =
        folder.empty() ? "" : fmt::format("{}/link_{}", folder, bpf_program__name(program));
    if (const Trouble failed = attach_to_cgroup(*program, root.get(), pin, hooks.links.emplace_back());
        failed.any())
      return client_hook_error(failed);
  }
  hooks.table = UniqueFd(fcntl(bpf_object__find_map_fd_by_name(object.get(), "slots"), F_DUPFD_CLOEXEC, 0));
  if (!hooks.table) return io_error("opening the table of client addresses", errno);
  return hooks;
}

Status remove_client_hooks(const std::string& bpf_folder) {
  const std::string folder = client_hook_folder(bpf_folder);
  std::error_code failure;
  if (!std::filesystem::exists(folder, failure)) return {};
  std::filesystem::remove_all(folder, failure);  // a link ends with its last pin and descriptor
  ::rmdir(bpf_folder.c_str());                   // if it is empty
  return failure ? Status(io_error(folder, failure.value())) : Status();
}

}  // namespace mesh::steer
