#include "agent/callers/host_view.h"

#include <grp.h>
#include <pwd.h>

#include <vector>

#include "base/clock.h"
#include "base/text/integer.h"
#include "net/host/own_address.h"

namespace mesh::agent {

namespace {

constexpr std::size_t kPasswdBytesMax = std::size_t{64} << 10;

Result<uid_t> ask_user_database(const std::string& name) {
  std::vector<char> buffer(kPasswdBytesMax);
  passwd entry{};
  passwd* found = nullptr;
  const int failure = getpwnam_r(name.c_str(), &entry, buffer.data(), buffer.size(), &found);
  if (found != nullptr) return found->pw_uid;
  if (failure == 0 || failure == ENOENT || failure == ESRCH) return error(Code::NotFound, "there is no user {} on this host", name);
  return io_error(fmt::format("while looking up the user {}", name), failure);
}

Result<gid_t> ask_group_database(const std::string& name) {
  std::vector<char> buffer(kPasswdBytesMax);
  group entry{};
  group* found = nullptr;
  const int failure = getgrnam_r(name.c_str(), &entry, buffer.data(), buffer.size(), &found);
  if (found != nullptr) return found->gr_gid;
  if (failure == 0 || failure == ENOENT || failure == ESRCH) return error(Code::NotFound, "this host has no group {}", name);
  return io_error(fmt::format("while looking up the group {}", name), failure);
}

}  // namespace

Result<uid_t> find_user(const std::string& name) {
  if (const auto number = parse_integer<id_t>(name)) return *number;
  return ask_user_database(name);
}

Result<gid_t> find_group(const std::string& name) {
  if (const auto number = parse_integer<id_t>(name)) return *number;
  return ask_group_database(name);
}

Result<std::unique_ptr<KernelHostView>> KernelHostView::open() {
  MESH_TRY(sockets, net::SocketOwner::open());
  return std::unique_ptr<KernelHostView>(new KernelHostView(std::move(sockets)));
}

Result<uid_t> KernelHostView::uid_of(const std::string& user) { return recall(users_, user, ask_user_database); }
Result<gid_t> KernelHostView::gid_of(const std::string& group) { return recall(groups_, group, ask_group_database); }

Result<id_t> KernelHostView::recall(Memory& memory, const std::string& name, Result<id_t> (*ask)(const std::string&)) {
  const auto known = memory.find(name);
  if (known != memory.end() && mono_now() < known->second.until) return known->second.id;
  Result<id_t> id = ask(name);
  if (id.ok() || id.error().code == Code::NotFound) memory.insert_or_assign(name, Remembered{id, mono_now() + kUserMemory});
  else if (known != memory.end()) return known->second.id;  // what it last said
  return id;
}

// The kernel would name who listens on the port of all of this host's addresses, also for one of another machine.
Result<net::SocketFacts> KernelHostView::listener_at(const net::Address& where) {
  if (!net::is_own_address(where.ip)) return error(Code::NotFound, "{} is on another machine", where.to_string());
  return sockets_.listener_at(where);
}

std::vector<net::AssignedAddress> KernelHostView::addresses() {
  auto all = net::assigned_addresses();
  if (!all.ok()) return {};
  std::erase_if(*all, [](const net::AssignedAddress& one) { return one.ip.is_link_local(); });
  all->resize(std::min(all->size(), kHostAddressesMax));
  return std::move(*all);
}

std::vector<AddressListener> KernelHostView::listeners_on(std::uint16_t port, const std::vector<net::AssignedAddress>& addresses) {
  std::vector<AddressListener> out;
  for (const net::AssignedAddress& address : addresses) {
    const auto socket = sockets_.listener_at({address.ip, port});
    out.push_back({address, socket.ok() ? std::optional(*socket) : std::nullopt});
  }
  return out;
}

net::CgroupTree KernelHostView::cgroups() { return root_ ? net::CgroupTree::read(*root_) : net::CgroupTree(); }

}  // namespace mesh::agent
