#include "agent/doctor/look.h"

#include <arpa/nameser.h>
#include <dirent.h>
#include <netdb.h>
#include <resolv.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <memory>

#include "agent/doctor/findings.h"
#include "base/clock.h"
#include "base/os/file.h"
#include "net/host/resolv_conf.h"
#include "net/host/socket_owner.h"

namespace mesh::agent {
namespace {

void look_at_port(PortFact& port) {
  port.owner = net::port_owner(port.protocol, port.where).value_or("");
  port.ours = port.owner.ends_with(fmt::format("(pid {})", getpid()));
}

// Services or their exposures.
template <class Fact>
void look_for_listeners(std::vector<Fact>& services) {
  if (services.empty()) return;
  auto kernel = net::SocketOwner::open();
  for (Fact& service : services) {
    if (kernel.ok()) service.listens = kernel->listener_at(service.where).ok();
    else service.listens = net::port_owner(net::PortProtocol::Tcp, service.where).has_value();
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

void look_at_snapshots(SnapshotsFact& kept) {
  struct stat server{};
  if (stat(kept.server_file.c_str(), &server) == 0) kept.server_since = WallTime(seconds(server.st_mtim.tv_sec));
  DIR* folder = opendir(kept.path.c_str());
  if (folder == nullptr && errno != ENOENT) kept.failure = std::strerror(errno);
  if (folder == nullptr) return;
  while (const dirent* entry = readdir(folder)) {
    struct stat file{};
    if (!std::string_view(entry->d_name).ends_with(".snapshot") || fstatat(dirfd(folder), entry->d_name, &file, 0) != 0) continue;
    const WallTime made(seconds(file.st_mtim.tv_sec));
    if (!kept.newest || *kept.newest < made) kept.newest = made;
  }
  closedir(folder);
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
    if (ns_parserr(&message, ns_s_an, i, &record) != 0 || ns_rr_type(record) != ns_t_a || ns_rr_rdlen(record) != 4) continue;
    std::uint32_t address = 0;
    std::memcpy(&address, ns_rr_rdata(record), 4);
    out.push_back(net::IpAddress::v4(be32toh(address)).to_string());
  }
  return out;
}

// By the C library's resolver, which is what programs here use; /etc/resolv.conf is read anew.
void ask_resolver(DnsFact& dns) {
  if (const auto text = read_file(net::kResolvConf, net::kResolvConfBytesMax); text.ok()) dns.resolvers = net::nameservers_of(*text);
  const auto state = std::make_unique<struct __res_state>();
  if (res_ninit(state.get()) != 0) {
    dns.failure = "cannot initialize the resolver";
    return;
  }
  state->retrans = kResolverSeconds;
  state->retry = kResolverTries;
  unsigned char answer[NS_PACKETSZ * 4];
  const int size = res_nquery(state.get(), dns.name.c_str(), ns_c_in, ns_t_a, answer, sizeof answer);
  if (size < 0) dns.failure = why_not(state->res_h_errno);
  else dns.answers = addresses_in(answer, std::min<int>(size, sizeof answer));
  if (size >= 0 && dns.answers.empty()) dns.failure = why_not(NO_DATA);
  res_nclose(state.get());
}

}  // namespace

void look_at_host(DoctorFacts& facts) {
  facts.now = wall_now();
  for (PortFact& port : facts.ports) look_at_port(port);
  look_for_listeners(facts.services);
  look_for_listeners(facts.exposures);
  if (facts.data_dir) look_at_data_dir(*facts.data_dir);
  if (facts.snapshots) look_at_snapshots(*facts.snapshots);
  if (facts.dns) ask_resolver(*facts.dns);
}

}  // namespace mesh::agent
