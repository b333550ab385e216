#include "agent/capture/direct_counts.h"

#include <algorithm>

#include "base/text/unit_name.h"
#include "net/host/cgroup_tree.h"
#include "net/ip_network.h"

namespace mesh::agent {

MESH_MESSAGE_TABLE(CountsRequest, MESH_COUNTS_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(InboundCount, MESH_INBOUND_COUNT_FIELDS)
MESH_MESSAGE_TABLE(Dials, MESH_DIALS_FIELDS)
MESH_MESSAGE_TABLE(CaptureScope, MESH_CAPTURE_SCOPE_FIELDS)
MESH_MESSAGE_TABLE(DirectCounts, MESH_DIRECT_COUNTS_FIELDS)

namespace {

constexpr std::size_t kCgroupNameBytesMax = 1024;
constexpr std::size_t kUnitNameBytesMax = 255;  // as in systemd

// The beginning of the name, up to and including its system unit. Empty if it is in none.
std::string_view unit_folder_of(std::string_view cgroup) {
  for (std::size_t end = 0; end < cgroup.size();) {
    end = std::min(cgroup.find('/', end + 1), cgroup.size());
    const std::string_view folder = cgroup.substr(0, end);
    if (net::is_slice_path(folder.substr(1))) continue;
    return folder.ends_with(".service") || folder.ends_with(".scope") ? folder : std::string_view();
  }
  return {};
}

}  // namespace

bool CaptureScope::covers(std::string_view cgroup, std::uint32_t uid) const {
  const auto depth_of = [cgroup](std::string_view folder) {
    return folder.size() > 1 &&
                   net::cgroup_path_is_below(cgroup.substr(cgroup.empty() ? 0 : 1), folder.substr(1))
               ? folder.size()
               : 0;
  };
  const std::string_view folder = unit_folder_of(cgroup);
  const std::string_view unit = folder.substr(folder.rfind('/') + 1);
  std::size_t captured = 0;
  std::size_t exempt = depth_of(agent_cgroup);
  if (unit == "meshd.service" || unit == "meshd-server.service") exempt = std::max(exempt, folder.size());
  for (const std::string& name : units)
    if (covers_unit(name, unit)) captured = folder.size();
  for (const std::string& name : cgroups) captured = std::max(captured, depth_of(name));
  return captured != 0 || exempt != 0 ? captured > exempt : std::ranges::count(users, uid) != 0;
}

bool CaptureScope::exempts(const net::IpAddress& destination) const {
  return std::ranges::any_of(net::parse_networks(exceptions),
                             [&](const net::IpNetwork& network) { return network.holds(destination); });
}

std::string cgroup_name(std::string_view path) {
  std::string name = "/";
  for (const char c : path.substr(0, kCgroupNameBytesMax)) name += c >= ' ' && c <= '~' ? c : '?';
  return name;
}

std::map<std::uint64_t, std::string> cgroup_names(const std::string& root,
                                                  const std::set<std::uint64_t>& ids) {
  std::map<std::uint64_t, std::string> names;
  if (root.empty() || ids.empty()) return names;
  const net::CgroupTree tree = net::CgroupTree::read(root);
  for (const std::uint64_t id : tree.ids()) {
    const net::Cgroup* group = tree.find(id);  // null for the root
    if (ids.contains(id)) names.emplace(id, cgroup_name(group != nullptr ? group->path : std::string()));
  }
  return names;
}

std::string unit_or_cgroup(std::string_view cgroup) {
  const std::string_view folder = unit_folder_of(cgroup);
  const std::string_view name = folder.empty() ? cgroup : folder.substr(folder.rfind('/') + 1);
  return std::string(name.substr(0, kUnitNameBytesMax));
}

}  // namespace mesh::agent
