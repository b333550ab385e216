#include "daemon/steer/bpf/bpf_object.h"

#include <sys/stat.h>
#include <unistd.h>

#include <bpf/bpf.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdarg>
#include <cstdio>
#include <string_view>
#include <vector>

#include "base/telemetry/log.h"

namespace mesh::steer {

namespace {

// libbpf's own messages only matter when something fails, and then as debug lines.
int log_libbpf(libbpf_print_level level, const char* format, va_list arguments) {
  if (level == LIBBPF_DEBUG) return 0;
  std::array<char, 512> text{};
  const int size = vsnprintf(text.data(), text.size(), format, arguments);
  const std::string_view line(text.data());
  LOG_DEBUG("libbpf message", {"text", line.substr(0, line.find('\n'))});
  return size;
}

// Kernels before 6.4 truncate the end of a longer log, and the end has the reason.
constexpr std::size_t kVerifierLogBytes = (1 << 24) - 1;

Trouble load_trouble(std::string_view what, const bpf_object& object, int errno_value, std::string_view log) {
  if (!log.empty()) return verifier_trouble(what, log);
  const bpf_prog_type type = bpf_program__type(bpf_object__next_program(&object, nullptr));
  if (errno_value != EPERM && errno_value != EACCES && libbpf_probe_bpf_prog_type(type, nullptr) == 0)
    return {Fault::KernelTooOld, fmt::format("kernel {} does not support {}", kernel_release(), what),
            "use Linux 5.10 or later, built with CONFIG_BPF_SYSCALL and CONFIG_CGROUP_BPF"};
  return kernel_trouble(fmt::format("loading {}", what), errno_value);
}

}  // namespace

Trouble load_over_pins(std::string_view what, std::span<const unsigned char> compiled, const std::string& map_folder, BpfObject& out) {
  libbpf_set_print(log_libbpf);
  bpf_object_open_opts options{};
  options.sz = sizeof options;
  options.object_name = "meshd_steer";
  BpfObject object(bpf_object__open_mem(compiled.data(), compiled.size(), &options));
  if (!object) return kernel_trouble(fmt::format("opening {}", what), errno);
  // libbpf requests the log only after a failure. The pages stay untouched until then.
  const auto log = std::make_unique_for_overwrite<char[]>(kVerifierLogBytes);
  log[0] = '\0';
  bpf_program* program = nullptr;
  bpf_object__for_each_program(program, object.get()) bpf_program__set_log_buf(program, log.get(), kVerifierLogBytes);
  bpf_map* map = nullptr;
  bpf_object__for_each_map(map, object.get())
    if (!map_folder.empty() && !bpf_map__is_internal(map))
      bpf_map__set_pin_path(map, (map_folder + "/" + bpf_map__name(map)).c_str());
  if (const int code = bpf_object__load(object.get()); code != 0) return load_trouble(what, *object, -code, log.get());
  out = std::move(object);
  return {};
}

std::uint64_t cgroup_of_link(int link) {
  bpf_link_info info{};
  std::uint32_t size = sizeof info;
  return bpf_obj_get_info_by_fd(link, &info, &size) == 0 && info.type == BPF_LINK_TYPE_CGROUP ? info.cgroup.cgroup_id : 0;
}

Trouble attach_to_cgroup(const bpf_program& program, int cgroup, const std::string& pin, UniqueFd& link) {
  struct stat status {};
  if (fstat(cgroup, &status) != 0) return kernel_trouble("the root of the control groups", errno);
  link = UniqueFd(pin.empty() ? -1 : bpf_obj_get(pin.c_str()));
  if (link) {
    if (cgroup_of_link(link.get()) == status.st_ino && bpf_link_update(link.get(), bpf_program__fd(&program), nullptr) == 0) return {};
    bpf_link_detach(link.get());
    link.reset();
    ::unlink(pin.c_str());
  }
  const int created = bpf_link_create(bpf_program__fd(&program), cgroup, bpf_program__expected_attach_type(&program), nullptr);
  if (created < 0) return kernel_trouble(fmt::format("attaching {} to the control groups", bpf_program__name(&program)), errno);
  link = UniqueFd(created);
  if (pin.empty() || bpf_obj_pin(created, pin.c_str()) == 0) return {};
  return kernel_trouble(fmt::format("pinning {}", pin), errno);
}

bool make_folder(const std::string& path) { return ::mkdir(path.c_str(), 0700) == 0 || errno == EEXIST; }

std::uint64_t sum_of_cells(int map, std::uint32_t key) {
  std::vector<std::uint64_t> cells(static_cast<std::size_t>(std::max(libbpf_num_possible_cpus(), 1)));
  if (bpf_map_lookup_elem(map, &key, cells.data()) != 0) return 0;
  std::uint64_t sum = 0;
  for (const std::uint64_t cell : cells) sum += cell;
  return sum;
}

}  // namespace mesh::steer
