#include "agent/resources/cgroup_locator.h"

#include <algorithm>
#include <map>

#include "base/text/scan.h"
#include "model/service/shared_unit.h"
#include "net/host/own_address.h"
#include "net/host/socket_owner.h"

namespace mesh::agent::resources {
namespace {

std::string_view cgroup_leaf(std::string_view path) { return path.substr(path.rfind('/') + 1); }

// What follows the prefix that Docker or Podman gives a container's cgroup. Empty without one.
std::string_view after_engine_prefix(std::string_view name) {
  const std::string_view engine = take_until(name, '-');
  return is_among(engine, "docker libpod") ? name : "";
}

}  // namespace

void find_listeners(std::vector<WatchedInstance>& instances) {
  if (instances.empty()) return;
  auto kernel = net::SocketOwner::open();
  if (!kernel.ok()) return;
  // A wildcard listener would also match the address of another host.
  std::map<net::IpAddress, bool> own;
  for (WatchedInstance& instance : instances) {
    std::uint16_t found_port = 0;
    for (const net::Address& address : instance.addresses) {
      if (address.port == found_port) continue;
      const auto [known, is_new] = own.try_emplace(address.ip);
      if (is_new) known->second = address.ip.is_loopback() || net::is_own_address(address.ip);
      if (!known->second) continue;
      const auto listener = kernel->listener_at(address);
      if (!listener.ok()) continue;
      if (found_port == 0) instance.listener_cgroup = listener->cgroup_id.value_or(0);
      found_port = address.port;
      instance.accept_queue = std::max(instance.accept_queue.value_or(0), listener->accept_queue);
    }
  }
}

bool is_dedicated_cgroup(std::string_view path, std::string_view agent_cgroup) {
  if (path.empty() || net::cgroup_path_is_below(agent_cgroup, path)) return false;
  const std::string_view name = cgroup_leaf(path);
  if (name.ends_with(".service")) return model::stands_for_itself(name);
  if (!after_engine_prefix(name).empty()) return true;
  // With socket activation, the listener is in the cgroup of systemd or of the socket unit.
  return !net::cgroup_path_is_below(path, "user.slice") && !name.ends_with(".socket") &&
         !is_among(name, "init.scope system.slice");
}

bool CgroupLocator::update(const WatchedInstance& instance, CgroupLocation& location) {
  if (location.unit != instance.unit || location.cgroup != instance.cgroup)
    location = {.unit = instance.unit, .cgroup = instance.cgroup};
  const std::uint64_t before = location.id;
  location.id = location.path.empty() ? 0 : files_.id(location.path);
  const bool replaced = before != 0 && before != location.id;
  const std::uint64_t listener = instance.listener_cgroup;
  const bool is_new = listener != 0 && std::exchange(location.listener_cgroup, listener) != listener;
  if (is_new ? listener == location.id : location.id != 0 || now_ < location.next_search) return replaced;

  location.next_search = now_ + kCgroupSearchInterval;
  // A socket can outlive its cgroup, and then says nothing about where the application runs.
  if (listener != 0 && listener == files_.id(""))
    move_to(location, "");
  else if (const net::Cgroup* cgroup = listener != 0 ? tree().find(listener) : nullptr)
    move_to(location, cgroup->path);
  if (location.id == 0)
    if (const std::string path = declared_path(instance); !path.empty()) move_to(location, path);
  return replaced;
}

const net::CgroupTree& CgroupLocator::tree() {
  if (!tree_) tree_ = net::CgroupTree::read(files_.root());
  return *tree_;
}

std::string CgroupLocator::declared_path(const WatchedInstance& instance) {
  if (!instance.cgroup.empty()) return std::string(trimmed(instance.cgroup, "/"));
  if (!instance.unit.empty()) {
    const std::vector<const net::Cgroup*> units = tree().find_units(instance.unit);
    return units.size() == 1 ? units[0]->path : "";  // a template may have several
  }
  if (instance.container_id.empty()) return "";
  if (ids_.empty()) ids_ = tree().ids();
  for (const std::uint64_t id : ids_) {
    const net::Cgroup* cgroup = tree().find(id);
    if (cgroup == nullptr) continue;
    const std::string_view name = cgroup_leaf(cgroup->path);
    if (name.starts_with(instance.container_id) ||
        after_engine_prefix(name).starts_with(instance.container_id))
      return cgroup->path;
  }
  return "";
}

void CgroupLocator::move_to(CgroupLocation& location, const std::string& path) const {
  location.path = is_dedicated_cgroup(path, agent_cgroup_) ? path : "";
  location.id = location.path.empty() ? 0 : files_.id(path);
}

}  // namespace mesh::agent::resources
