#include "cli/adopt/watch.h"

#include <net/if.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <fstream>
#include <set>
#include <sstream>

#include "base/clock.h"
#include "base/near_miss.h"
#include "base/text/time_text.h"
#include "base/text/unit_name.h"
#include "cli/adopt/port_speech.h"
#include "cli/adopt/remote_peer.h"
#include "cli/adopt/timer_job.h"
#include "model/service/service.h"
#include "net/host/own_address.h"
#include "net/socket/unix_listener.h"

namespace mesh::cli {
namespace {

namespace fs = std::filesystem;

std::string_view without_ending(std::string_view unit) { return unit.substr(0, unit.rfind('.')); }

// Units of other kinds start the service of their name.
std::string unit_meant(std::string_view wanted) {
  if (wanted.ends_with(".service") || wanted.ends_with(".scope")) return std::string(wanted);
  const bool starts_one = wanted.ends_with(".socket") || wanted.ends_with(".timer") || wanted.ends_with(".path");
  return fmt::format("{}.service", starts_one ? without_ending(wanted) : wanted);
}

// Of a template's instances, some distributions start one by a unit without processes: postgresql.service.
std::string instances_of(std::string_view name, std::span<const std::string> units) {
  std::string found;
  for (const std::string& unit : units)
    if (unit.starts_with(fmt::format("{}@", name))) found += fmt::format("{}'meshctl adopt {}'", found.empty() ? "" : ", ", unit);
  return found;
}

std::vector<std::string> units_in_tree(const net::CgroupTree& tree) {
  std::set<std::string> units;
  for (const std::uint64_t id : tree.ids())
    if (const net::Cgroup* group = tree.find(id); group != nullptr && !group->unit.empty()) units.insert(group->unit);
  return {units.begin(), units.end()};
}

// Numbers of the sockets that a process has open.
void add_sockets_of(const std::string& pid, std::set<std::uint64_t>& inodes) {
  constexpr std::string_view kBegin = "socket:[";
  std::error_code failure;
  for (fs::directory_iterator fd("/proc/" + pid + "/fd", failure), end; !failure && fd != end; fd.increment(failure)) {
    std::error_code closed;
    const std::string link = fs::read_symlink(fd->path(), closed).string();
    std::uint64_t inode = 0;
    if (!closed && link.starts_with(kBegin)) std::from_chars(link.data() + kBegin.size(), link.data() + link.size(), inode);
    if (inode != 0) inodes.insert(inode);
  }
}

UnitSockets sockets_of(const net::CgroupTree& tree, const std::vector<std::uint64_t>& ids) {
  UnitSockets own{.cgroups = {ids.begin(), ids.end()}};
  for (const std::uint64_t id : ids) {
    std::ifstream processes(fmt::format("{}/{}/cgroup.procs", tree.root(), tree.find(id)->path));
    for (std::string pid; std::getline(processes, pid);) add_sockets_of(pid, own.inodes);
  }
  return own;
}

std::vector<std::uint64_t> cgroups_of_unit(const net::CgroupTree& tree, const std::string& unit) {
  std::vector<std::uint64_t> ids;
  for (const net::Cgroup* folder : tree.find_units(unit)) std::ranges::copy(tree.ids_of(*folder), std::back_inserter(ids));
  return ids;
}

// Sockets get the last of the four users in the line "Uid:"; see proc(5).
std::optional<SocketMaker> socket_maker_of(const std::string& root, const std::string& pid) {
  const auto path = net::cgroup_path_of(pid);
  struct stat folder {};
  if (!path || stat((root + "/" + *path).c_str(), &folder) != 0) return std::nullopt;
  std::ifstream status("/proc/" + pid + "/status");
  for (std::string line; std::getline(status, line);) {
    std::istringstream words(line);
    std::string key;
    std::uint32_t uid = 0;
    if (words >> key && key == "Uid:" && words >> uid >> uid >> uid >> uid) return SocketMaker{.uid = uid, .cgroup = folder.st_ino};
  }
  return std::nullopt;
}

// A TCP service can be adopted without the kernel's udp_diag. `unchecked` then gets the reason.
Result<std::vector<net::SocketEntry>> udp_sockets_if_supported(net::SocketOwner& kernel, std::string& unchecked) {
  if (unchecked.empty()) {
    auto sockets = kernel.udp_sockets();
    if (sockets.ok() || sockets.error().code != Code::Unsupported) return sockets;
    unchecked = sockets.error().message;
  }
  return std::vector<net::SocketEntry>();
}

// Short connections are seen only if a look falls into them, so looks are many; they take a tenth of one CPU at most.
Status look_for(Duration length, SocketSorter& sorter, UniqueFunction<void(Duration)>& pause, std::string& udp_unchecked) {
  MESH_TRY(sockets, net::SocketOwner::open());
  std::multimap<std::uint32_t, net::IpAddress> devices;
  if (const auto assigned = net::assigned_addresses(); assigned.ok())
    for (const net::AssignedAddress& address : *assigned) devices.emplace(if_nametoindex(address.interface.c_str()), address.ip);
  const MonoTime end = mono_now() + length;
  for (MonoTime began = mono_now();; began = mono_now()) {
    MESH_TRY(all, sockets.sockets());
    MESH_TRY(udp, udp_sockets_if_supported(sockets, udp_unchecked));
    resolve_devices(all, devices);
    resolve_devices(udp, devices);
    sorter.add(all, udp);
    const MonoTime now = mono_now();
    if (now >= end) return {};
    pause(std::min(std::max(kLookPause, 9 * (now - began)), end - now));
  }
}

EphemeralPorts ephemeral_ports() {
  EphemeralPorts ports;
  std::ifstream range("/proc/sys/net/ipv4/ip_local_port_range");
  return range >> ports.first >> ports.last ? ports : EphemeralPorts{};
}

void add_unix_listeners(const UnitSockets& own, Sight& sight) {
  std::ifstream table("/proc/self/net/unix");
  for (const std::string& path : unix_listeners_of(own, table)) {
    std::string advice = net::agent_access_advice(path);
    struct stat file {};
    const bool visible = stat(path.c_str(), &file) == 0 && S_ISSOCK(file.st_mode);
    if (advice.empty() && !visible) advice = "the socket is not visible outside the unit; move it below /run";
    const bool for_group = visible && file.st_gid != 0 && (file.st_mode & (S_IWGRP | S_IWOTH)) == S_IWGRP;
    sight.sockets.push_back({.path = path, .advice = std::move(advice), .for_group = for_group});
  }
}

void add_bridge_addresses(Sight& sight) {
  const auto assigned = net::assigned_addresses();
  if (!assigned.ok()) return;
  std::error_code ignored;
  for (const net::AssignedAddress& address : *assigned)
    if (fs::exists(fmt::format("/sys/class/net/{}/bridge", address.interface), ignored)) sight.bridge_addresses.push_back(address.ip.to_string());
}

Result<Sight> watch_running(const net::CgroupTree& tree, const std::string& unit, WatchOptions& options) {
  const std::vector<std::uint64_t> ids = cgroups_of_unit(tree, unit);
  const UnitSockets own = sockets_of(tree, ids);
  MESH_TRY(peers, RemotePeerTest::open());
  CallerEvidence evidence;
  if (options.agent) evidence.agent = socket_maker_of(tree.root(), std::to_string(*options.agent));
  evidence.is_remote = [test = &peers](const net::SocketEntry& accepted) { return test->is_remote(accepted); };
  SocketSorter sorter(own, tree, ephemeral_ports(), std::move(evidence));
  if (options.on_start) options.on_start();
  std::string udp_unchecked;
  MESH_TRY_STATUS(look_for(options.length, sorter, options.pause, udp_unchecked));
  Sight sight = sorter.sight();
  sight.udp_unchecked = std::move(udp_unchecked);
  sight.unit = unit;
  sight.watched = options.length;
  sight.groups_below = static_cast<std::uint32_t>(ids.size() - tree.find_units(unit).size());
  if (const std::string pattern = template_of_unit(unit); !pattern.empty())
    for (const net::Cgroup* folder : tree.find_units(pattern)) sight.instances.push_back(folder->unit);
  add_unix_listeners(own, sight);
  add_bridge_addresses(sight);
  for (std::size_t i = 0; i < std::min(sight.ports.size(), model::kServicePortsMax); ++i) listen_to(sight.ports[i]);
  return sight;
}

}  // namespace

Result<std::string> find_unit(std::string_view wanted, std::span<const std::string> units) {
  const std::string unit = canonical_unit(unit_meant(wanted));
  if (std::ranges::any_of(units, [&unit](const std::string& one) { return covers_unit(unit, one); })) return unit;
  if (const std::string instances = instances_of(without_ending(unit), units); !instances.empty())
    return error(Code::NotFound, "{} has no processes; adopt one of its instances: {}; or all of them as one service: 'meshctl adopt {}@.service'",
                 unit, instances, without_ending(unit));
  std::vector<std::string_view> names;
  for (const std::string& one : units) names.push_back(without_ending(one));
  if (const auto near = near_miss(without_ending(unit), names))
    return error(Code::NotFound, "no unit {} runs on this host; did you mean '{}'?", unit, *near);
  return error(Code::NotFound, "no unit {0} runs on this host; check 'systemctl status {0}', or list the running units with 'systemctl --type=service'", unit);
}

std::vector<std::string> running_units() {
  const auto root = net::CgroupTree::find_root();
  return root ? units_in_tree(net::CgroupTree::read(*root)) : std::vector<std::string>();
}

Result<Sight> watch_unit(WatchOptions options) {
  if (geteuid() != 0) return error(Code::Denied, "inspecting another process's sockets requires root");
  const auto root = net::CgroupTree::find_root();
  if (!root) return error(Code::Io, "cgroup v2 is required to identify units, but is not mounted on this host");
  const net::CgroupTree tree = net::CgroupTree::read(*root);
  const auto lookup = find_timer_job(options.unit.ends_with(".timer") ? options.unit : unit_meant(options.unit));
  // A running unit can be adopted without systemd. An idle job cannot.
  if (const auto running = find_unit(options.unit, units_in_tree(tree)); !lookup.ok() && !running.ok()) {
    if (options.unit.ends_with(".timer"))
      return error(Code::Io, "cannot find the job that {} starts, because {}", options.unit, lookup.error().message);
    return error(Code::NotFound, "{} (it may be an idle timer job, but {})", running.error().message, lookup.error().message);
  }
  const std::optional<TimerJob> job = lookup.ok() ? *lookup : std::nullopt;
  Sight sight;
  if (job && tree.find_unit(job->service) == nullptr) {
    sight.unit = job->service;
    sight.idle = true;
  } else {
    MESH_TRY(unit, find_unit(job ? job->service : options.unit, units_in_tree(tree)));
    MESH_TRY(seen, watch_running(tree, unit, options));
    sight = std::move(seen);
  }
  if (job) {
    sight.timer = job->timer;
    sight.cgroup = job->cgroup;
  } else if (sight.ports.empty() && sight.udp_ports.empty() && sight.sockets.empty() && sight.calls.empty()) {
    if (!sight.udp_unchecked.empty())
      return error(Code::NotFound, "{} used no TCP or Unix socket for {}, and UDP ports were not checked, because {}", sight.unit,
                   format_duration(options.length), sight.udp_unchecked);
    return error(Code::NotFound, "{} neither listened on a port or Unix socket nor opened a connection for {}; observe "
                                 "it under load and for longer, with --for 1m", sight.unit,
                 format_duration(options.length));
  }
  return sight;
}

std::optional<SocketMaker> process_of_unit(const std::string& unit) {
  const auto root = net::CgroupTree::find_root();
  if (!root) return std::nullopt;
  const net::CgroupTree tree = net::CgroupTree::read(*root);
  for (const std::uint64_t id : cgroups_of_unit(tree, unit)) {
    std::ifstream processes(fmt::format("{}/{}/cgroup.procs", *root, tree.find(id)->path));
    for (std::string pid; std::getline(processes, pid);)
      if (const auto process = socket_maker_of(*root, pid)) return process;
  }
  return std::nullopt;
}

}  // namespace mesh::cli
