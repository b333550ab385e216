#include "net/host/port_owner.h"

#include <arpa/inet.h>
#include <fmt/core.h>

#include <bit>
#include <cerrno>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <string_view>
#include <vector>

#include "base/os/resources.h"
#include "base/text/integer.h"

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

Result<std::optional<SocketLine>> find_socket(PortProtocol protocol, const Address& where) {
  const bool tcp = protocol == PortProtocol::Tcp;
  for (const char* table : {tcp ? "/proc/self/net/tcp" : "/proc/self/net/udp", tcp ? "/proc/self/net/tcp6" : "/proc/self/net/udp6"}) {
    std::ifstream in(table);
    if (!in && is_resource_shortage(errno)) return io_error(table, errno);
    std::string line;
    for (std::size_t n = 0; n < kSocketLinesMax && std::getline(in, line); ++n) {
      const auto socket = parse_line(line);
      if (!socket || (tcp && socket->state != kTcpListen)) continue;
      if (in_the_way(socket->local, where)) return socket;
    }
  }
  return std::optional<SocketLine>();
}

Result<bool> holds(const std::filesystem::path& process, const std::string& link) {
  std::error_code failure;
  for (std::filesystem::directory_iterator fd(process / "fd", failure), end; !failure && fd != end;
       fd.increment(failure)) {
    std::error_code unreadable;
    if (std::filesystem::read_symlink(fd->path(), unreadable) == link) return true;
  }
  if (is_resource_shortage(failure.value())) return io_error(process.native(), failure.value());
  return false;
}

Result<PortHolder> find_process(const SocketLine& socket) {
  const std::string link = fmt::format("socket:[{}]", socket.inode);
  std::error_code failure;
  for (std::filesystem::directory_iterator entry("/proc", failure), end; !failure && entry != end;
       entry.increment(failure)) {
    const std::string pid = entry->path().filename().string();
    const auto number = parse_integer<int>(pid);
    if (!number) continue;
    MESH_TRY(held, holds(entry->path(), link));
    if (!held) continue;
    std::ifstream in(entry->path() / "comm");
    std::string name;
    std::getline(in, name);
    return PortHolder{fmt::format("{} (pid {})", name.empty() ? "a process" : name, pid), *number};
  }
  if (is_resource_shortage(failure.value())) return io_error("/proc", failure.value());
  return PortHolder{fmt::format("a process of uid {}", socket.uid)};
}

}  // namespace

Result<std::optional<PortHolder>> find_port_holder(PortProtocol protocol, const Address& where) {
  MESH_TRY(socket, find_socket(protocol, where));
  if (!socket) return std::optional<PortHolder>();
  MESH_TRY(holder, find_process(*socket));
  return std::optional(std::move(holder));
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
