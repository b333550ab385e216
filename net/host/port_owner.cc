#include "net/host/port_owner.h"

#include <arpa/inet.h>
#include <fmt/core.h>

#include <array>
#include <bit>
#include <cerrno>
#include <cstdint>
#include <fstream>
#include <map>
#include <set>
#include <string_view>
#include <vector>

#include "base/os/resources.h"
#include "base/text/integer.h"
#include "net/host/socket_processes.h"

namespace mesh::net {

namespace {

constexpr std::size_t kSocketLinesMax = 1'000'000;
constexpr unsigned kTcpListen = 0x0a;

struct SocketLine {
  Address local;
  unsigned state = 0;
  std::uint32_t uid = 0;
  std::uint64_t inode = 0;
  Address remote{};
};

std::vector<std::string_view> words_of(std::string_view line) {
  std::vector<std::string_view> words;
  for (std::size_t at = line.find_first_not_of(' '); at != line.npos;) {
    const std::size_t end = std::min(line.find(' ', at), line.size());
    words.push_back(line.substr(at, end - at));
    at = line.find_first_not_of(' ', end);
  }
  return words;
}

// The kernel prints an address as 32-bit words of the machine's byte order.
std::optional<Address> parse_hex_address(std::string_view text) {
  const auto colon = text.find(':');
  if (colon != 8 && colon != 32) return std::nullopt;
  std::array<std::uint32_t, 4> words{};
  for (std::size_t n = 0; n * 8 < colon; ++n) {
    const auto word = parse_integer<std::uint32_t>(text.substr(n * 8, 8), 16);
    if (!word) return std::nullopt;
    words[n] = *word;
  }
  const auto port = parse_integer<std::uint16_t>(text.substr(colon + 1), 16);
  if (!port) return std::nullopt;
  if (colon == 8) return Address{IpAddress::v4(ntohl(words[0])), *port};
  return Address{IpAddress::v6(std::bit_cast<std::array<std::uint8_t, 16>>(words)), *port};
}

// proc(5): sl local_address rem_address st tx:rx tr:when retrnsmt uid timeout inode ...
std::optional<SocketLine> parse_line(const std::string& line) {
  const auto words = words_of(line);
  if (words.size() < 10) return std::nullopt;
  const auto local = parse_hex_address(words[1]);
  const auto state = parse_integer<unsigned>(words[3], 16);
  const auto uid = parse_integer<std::uint32_t>(words[7]);
  const auto inode = parse_integer<std::uint64_t>(words[9]);
  if (!local || !state || !uid || !inode) return std::nullopt;
  return SocketLine{*local, *state, *uid, *inode, parse_hex_address(words[2]).value_or(Address{})};
}

bool in_the_way(const Address& held, const Address& wanted) {
  return held.port == wanted.port && (held.ip == wanted.ip || held.ip.is_any() || wanted.ip.is_any());
}

using FoundSockets = std::vector<std::optional<SocketLine>>;

// Fills in the sockets of this protocol's ports. It reads each table once at most.
Status find_sockets(PortProtocol protocol, std::span<const PortQuery> ports, FoundSockets& found) {
  std::multimap<std::uint16_t, std::size_t> missing;
  for (std::size_t i = 0; i < ports.size(); ++i)
    if (ports[i].protocol == protocol) missing.emplace(ports[i].where.port, i);
  const bool tcp = protocol == PortProtocol::Tcp;
  for (const char* table : {tcp ? "/proc/self/net/tcp" : "/proc/self/net/udp", tcp ? "/proc/self/net/tcp6" : "/proc/self/net/udp6"}) {
    if (missing.empty()) break;
    std::ifstream in(table);
    if (!in && is_resource_shortage(errno)) return io_error(table, errno);
    std::string line;
    for (std::size_t n = 0; n < kSocketLinesMax && !missing.empty() && std::getline(in, line); ++n) {
      const auto socket = parse_line(line);
      if (!socket || (tcp && socket->state != kTcpListen)) continue;
      for (auto [at, end] = missing.equal_range(socket->local.port); at != end;) {
        const bool matches = in_the_way(socket->local, ports[at->second].where);
        if (matches) found[at->second] = socket;
        at = matches ? missing.erase(at) : std::next(at);
      }
    }
  }
  return {};
}

}  // namespace

Result<std::vector<std::optional<PortHolder>>> find_port_holders(std::span<const PortQuery> ports) {
  FoundSockets sockets(ports.size());
  for (const PortProtocol protocol : {PortProtocol::Tcp, PortProtocol::Udp}) MESH_TRY_STATUS(find_sockets(protocol, ports, sockets));
  std::set<std::uint64_t> inodes;
  for (const auto& socket : sockets)
    if (socket) inodes.insert(socket->inode);
  MESH_TRY(processes, find_socket_processes(std::move(inodes)));
  std::vector<std::optional<PortHolder>> holders(ports.size());
  for (std::size_t i = 0; i < ports.size(); ++i) {
    if (!sockets[i]) continue;
    const auto found = processes.find(sockets[i]->inode);
    holders[i] = found == processes.end() ? PortHolder{fmt::format("a process of uid {}", sockets[i]->uid)}
                                          : PortHolder{fmt::format("{} (pid {})", found->second.name, found->second.pid), found->second.pid};
  }
  return holders;
}

Result<std::optional<PortHolder>> find_port_holder(PortProtocol protocol, const Address& where) {
  MESH_TRY(holders, find_port_holders(std::array{PortQuery{protocol, where}}));
  return std::move(holders[0]);
}

std::optional<std::string> port_owner(PortProtocol protocol, const Address& where) {
  const auto holder = find_port_holder(protocol, where);
  if (!holder.ok() || !*holder) return std::nullopt;
  return (*holder)->description;
}

std::vector<std::pair<Address, Address>> connected_udp_sockets(std::uint32_t uid) {
  std::vector<std::pair<Address, Address>> found;
  for (const char* table : {"/proc/self/net/udp", "/proc/self/net/udp6"}) {
    std::ifstream in(table);
    std::string line;
    for (std::size_t n = 0; n < kSocketLinesMax && std::getline(in, line); ++n)
      if (const auto socket = parse_line(line); socket && socket->uid == uid && socket->remote.port != 0)
        found.emplace_back(socket->local, socket->remote);
  }
  return found;
}

}  // namespace mesh::net
