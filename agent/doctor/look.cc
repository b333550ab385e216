#include "agent/doctor/look.h"

#include <arpa/nameser.h>
#include <dirent.h>
#include <netdb.h>
#include <resolv.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <memory>

#include "agent/callers/host_view.h"
#include "agent/doctor/client_ip.h"
#include "agent/doctor/findings.h"
#include "base/clock.h"
#include "base/os/file.h"
#include "net/host/own_address.h"
#include "net/host/resolv_conf.h"
#include "net/host/socket_owner.h"
#include "net/socket/client_address.h"

namespace mesh::agent {
namespace {

Status look_at_ports(std::vector<PortFact>& ports) {
  std::vector<net::PortQuery> queries;
  for (const PortFact& port : ports) queries.push_back({port.protocol, port.where});
  MESH_TRY(holders, net::find_port_holders(queries));
  for (std::size_t i = 0; i < ports.size(); ++i) {
    ports[i].owner = holders[i] ? holders[i]->description : "";
    ports[i].ours = holders[i] && holders[i]->pid == getpid();
  }
  return {};
}

// Whether the placeholder has a route on the interface of this address (daemon/steer/client_route.cc).
bool has_client_route_from(const net::IpAddress& ip) {
  const auto source = net::source_towards(net::kUnknownClientV4);
  return source.ok() && *source == ip && net::has_client_route();
}

// Services or their exposures.
template <class Fact>
Status look_for_listeners(std::vector<Fact>& services) {
  if (services.empty()) return {};
  auto kernel = net::SocketOwner::open();
  std::vector<Fact*> for_proc;  // those that sock_diag cannot look up
  std::vector<net::PortQuery> queries;
  for (Fact& service : services) {
    const auto listener = !kernel.ok() ? kernel.error()
                          : service.udp ? kernel->sender_of({service.where, {service.where.ip, 0}})
                                        : kernel->listener_at(service.where);
    if (!kernel.ok() || (!listener.ok() && listener.error().code == Code::Unsupported)) {
      for_proc.push_back(&service);
      queries.push_back({service.udp ? net::PortProtocol::Udp : net::PortProtocol::Tcp, service.where});
      continue;
    }
    if (!listener.ok() && is_resource_shortage(listener.error())) return listener.error();
    service.listens = listener.ok();
    if constexpr (requires { service.inode; }) service.inode = listener.ok() ? listener->inode : 0;
    if constexpr (requires { service.on_device; })
      service.on_device = listener.ok() && listener->excludes_loopback() && !has_client_route_from(service.where.ip);
  }
  if (queries.empty()) return {};
  MESH_TRY(holders, net::find_port_holders(queries));
  for (std::size_t i = 0; i < for_proc.size(); ++i) for_proc[i]->listens = holders[i].has_value();
  return {};
}

void look_at_listener_users(std::vector<ServiceFact>& services) {
  std::set<uid_t> users;
  for (const std::string_view name : doctor::kLocalhostTrustingUsers)
    if (const auto uid = find_user(std::string(name)); uid.ok()) users.insert(*uid);
  auto kernel = net::SocketOwner::open();
  if (!kernel.ok() || users.empty()) return;
  for (ServiceFact& service : services)
    if (const auto listener = kernel->listener_at(service.where); !service.udp && listener.ok() && listener->uid)
      service.trusts_localhost = users.contains(*listener->uid);
}

void look_for_client_filters(ClientIpFact& host, const std::vector<ServiceFact>& services) {
  std::map<net::IpAddress, bool> suspect;
  for (const ServiceFact& service : services) {
    const net::IpAddress& ip = service.where.ip;
    const bool from_placeholder = host.preserving.contains(service.id) || (host.people_routed && host.for_people.contains(service.id));
    if (service.udp || !service.listens || !from_placeholder || !ip.is_v4() || !net::is_own_address(ip)) continue;
    // The application is dialed only on suspicion, because some count connections that say nothing.
    if (!suspect.contains(ip)) suspect[ip] = net::is_placeholder_filtered({ip, 0});
    if (suspect[ip] && net::is_placeholder_filtered(service.where)) host.filtered.insert(service.id);
    if (host.filtered.size() == doctor::kFindingNamesMax) return;
  }
}

void look_at_data_dir(DataDirFact& data) {
  struct statvfs disk{};
  struct stat folder{};
  if (statvfs(data.path.c_str(), &disk) != 0 || stat(data.path.c_str(), &folder) != 0) {
    data.failure = std::strerror(errno);
    return;
  }
  data.bytes_free = std::uint64_t{disk.f_bavail} * disk.f_frsize;
  data.bytes_total = std::uint64_t{disk.f_blocks} * disk.f_frsize;
  if (access(data.path.c_str(), W_OK) != 0) data.failure = fmt::format("not writable by the agent: {}", std::strerror(errno));
  if ((folder.st_mode & S_IWOTH) != 0) data.trouble = fmt::format("writable by all users (mode {:o})", folder.st_mode & 07777);
}

Status look_at_snapshots(SnapshotsFact& kept) {
  struct stat server{};
  if (stat(kept.server_file.c_str(), &server) == 0) kept.server_since = WallTime(seconds(server.st_mtim.tv_sec));
  DIR* folder = opendir(kept.path.c_str());
  if (folder == nullptr && is_resource_shortage(errno)) return io_error(kept.path, errno);
  if (folder == nullptr && errno != ENOENT) kept.failure = std::strerror(errno);
  if (folder == nullptr) return {};
  while (const dirent* entry = readdir(folder)) {
    struct stat file{};
    if (!std::string_view(entry->d_name).ends_with(".snapshot") || fstatat(dirfd(folder), entry->d_name, &file, 0) != 0) continue;
    const WallTime made(seconds(file.st_mtim.tv_sec));
    if (!kept.newest || *kept.newest < made) kept.newest = made;
  }
  closedir(folder);
  return {};
}

// What the resolver says of a name without an address.
std::string why_not(int herror) {
  switch (herror) {
    case HOST_NOT_FOUND: return "no such name";
    case NO_DATA: return "the name has no address";
    case TRY_AGAIN: return "the query timed out";
    default: return "the resolver failed";
  }
}

std::vector<std::string> addresses_in(const unsigned char* answer, int size) {
  std::vector<std::string> out;
  ns_msg message{};
  if (ns_initparse(answer, size, &message) != 0) return out;
  for (int i = 0; i < ns_msg_count(message, ns_s_an); ++i) {
    ns_rr record{};
    if (ns_parserr(&message, ns_s_an, i, &record) != 0) continue;
    if (std::array<std::uint8_t, 16> bytes{}; ns_rr_type(record) == ns_t_aaaa && ns_rr_rdlen(record) == bytes.size()) {
      std::memcpy(bytes.data(), ns_rr_rdata(record), bytes.size());
      out.push_back(net::IpAddress::v6(bytes).to_string());
    }
    if (ns_rr_type(record) != ns_t_a || ns_rr_rdlen(record) != 4) continue;
    std::uint32_t address = 0;
    std::memcpy(&address, ns_rr_rdata(record), 4);
    out.push_back(net::IpAddress::v4(be32toh(address)).to_string());
  }
  return out;
}

// By the C library's resolver, which is what programs here use; /etc/resolv.conf is read anew.
Status ask_resolver(DnsFact& dns) {
  const auto text = read_file(net::kResolvConf, net::kResolvConfBytesMax);
  if (!text.ok() && is_resource_shortage(text.error())) return text.error();
  if (text.ok()) dns.resolvers = net::nameservers_of(*text);
  const auto state = std::make_unique<struct __res_state>();
  if (res_ninit(state.get()) != 0) {
    if (is_resource_shortage(errno)) return io_error("initialize the resolver", errno);
    dns.failure = "cannot initialize the resolver";
    return {};
  }
  state->retrans = kResolverSeconds;
  state->retry = kResolverTries;
  unsigned char answer[NS_PACKETSZ * 4];
  const auto expected = net::IpAddress::parse(dns.expected);
  if (expected.ok()) dns.expected = expected->to_string();  // IPv6 has several spellings
  errno = 0;
  const int size = res_nquery(state.get(), dns.name.c_str(), ns_c_in, expected.ok() && expected->is_v6() ? ns_t_aaaa : ns_t_a, answer, sizeof answer);
  const int cause = errno;
  if (size < 0) dns.failure = why_not(state->res_h_errno);
  else dns.answers = addresses_in(answer, std::min<int>(size, sizeof answer));
  if (size >= 0 && dns.answers.empty()) dns.failure = why_not(NO_DATA);
  res_nclose(state.get());
  return size < 0 && is_resource_shortage(cause) ? Status(io_error("query the resolver", cause)) : Status();
}

}  // namespace

doctor::Findings look_at_host(DoctorFacts& facts) {
  doctor::Findings skipped;
  const auto skips = [&skipped](model::CheckName check, const Status& looked) {
    if (!looked.ok()) skipped.push_back(model::not_checked(check, "this host", looked.error()));
    return !looked.ok();
  };
  facts.now = wall_now();
  if (skips("ports", look_at_ports(facts.ports))) facts.ports.clear();
  if (skips("services", look_for_listeners(facts.services))) facts.services.clear();
  if (skips("exposure", look_for_listeners(facts.exposures))) facts.exposures.clear();
  if (!facts.client_ip.undecided.empty()) look_at_listener_users(facts.services);
  if (facts.client_ip.routed) look_for_client_filters(facts.client_ip, facts.services);
  if (facts.data_dir) look_at_data_dir(*facts.data_dir);
  if (facts.snapshots && skips("snapshots", look_at_snapshots(*facts.snapshots))) facts.snapshots.reset();
  if (facts.dns && skips("dns", ask_resolver(*facts.dns))) facts.dns.reset();
  return skipped;
}

}  // namespace mesh::agent
