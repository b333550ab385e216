#include "daemon/steer/nft/nftables.h"

#include <endian.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netlink.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>

#include <fmt/format.h>

#include "base/os/fd.h"
#include "base/telemetry/log.h"
#include "daemon/steer/nft/netlink.h"

namespace mesh::steer {

namespace {

constexpr std::size_t kOutputBytesMax = 8 * 1024 * 1024;  // a listing of all registered addresses
constexpr std::size_t kMessageBytesMax = 2000;
constexpr const char* kNft = "/usr/sbin/nft";

// The text may be cut at kOutputBytesMax.
std::string read_output(int fd) {
  std::string out;
  std::array<char, 512> buffer;
  for (ssize_t size = 0; (size = ::read(fd, buffer.data(), buffer.size())) > 0;)
    if (out.size() < kOutputBytesMax) out.append(buffer.data(), static_cast<std::size_t>(size));
  return out;
}

std::string dnat_to_listeners(const std::vector<std::uint16_t>& ports) {
  if (ports.size() == 1) return fmt::format("to 127.0.0.1:{}", ports.front());
  std::string map;
  for (std::size_t n = 0; n < ports.size(); ++n) map += fmt::format("{}{} : {}", n == 0 ? "" : ", ", n, ports[n]);
  return fmt::format("to 127.0.0.1:jhash tcp sport mod {} map {{ {} }}", ports.size(), map);
}

// The port changes between the output and input hooks. nft copies between fields of different types only byte by byte, and
// compares two fields only bit by bit. Loopback does not verify checksums.
std::string source_port_chains(const std::string& to_listeners, ChangedPorts changed) {
  const bool tell = changed == ChangedPorts::Tell;
  std::string out = "  chain source_port {\n";
  if (tell) out += "    @th,144,8 set @th,0,8 @th,152,8 set @th,8,8\n";
  for (unsigned bit = 1; !tell && bit <= 0x8000; bit <<= 1)
    for (const unsigned now : {0U, bit})
      out += fmt::format("    tcp sport & {0} == {1} ct original proto-src & {0} != {1} reject with tcp reset\n", bit, now);
  return out + fmt::format("  }}\n  chain syn {{\n    type filter hook {} priority 0;\n", tell ? "output" : "input") +
         fmt::format("    {} tcp flags & (syn | ack) == syn jump source_port\n  }}\n", to_listeners);
}

// While the agent is down, any user can bind its ports. Dropping that user's responses keeps redirected clients from connecting.
std::string drop_impostors(const RedirectPorts& ports, const std::string& source) {
  return fmt::format("    {} meta skuid != {} ct status dnat ct direction reply drop\n", source, ports.owner);
}

std::string capture_listener_rules(const RedirectPorts& ports, ChangedPorts changed) {
  std::string out = fmt::format("add table {}\n", kNftCaptureTable);
  // The kernel translates only while a NAT chain exists and some rule needs connection tracking. Without this, captured programs
  // would bypass the mesh while there is no listener, and their open connections would break after the last `capture off`.
  out += fmt::format("add chain {0} keep_nat {{ type nat hook output priority -100; }}\nflush chain {0} keep_nat\n"
                     "add rule {0} keep_nat ct state new\n", kNftCaptureTable);
  out += fmt::format("add chain {0} responses {{ type filter hook output priority 0; }}\nflush chain {0} responses\n", kNftCaptureTable);
  if (ports.ipv6 != 0)
    out += fmt::format("add rule {} responses", kNftCaptureTable) + drop_impostors(ports, fmt::format("ip6 saddr ::1 tcp sport {}", ports.ipv6));
  for (const char* chain : {"to_agent", "syn", "source_port"})
    out += fmt::format("add chain {0} {1}\nflush chain {0} {1}\n", kNftCaptureTable, chain);
  out += fmt::format("delete chain {0} syn\ntable {0} {{\n  chain to_agent {{\n", kNftCaptureTable);
  if (!ports.listeners.empty()) out += fmt::format("    ip protocol tcp dnat ip {}\n", dnat_to_listeners(ports.listeners));
  if (ports.ipv6 != 0) out += fmt::format("    meta nfproto ipv6 meta l4proto tcp redirect to :{}\n", ports.ipv6);
  out += "    meta l4proto tcp reject with tcp reset\n  }\n";
  if (ports.ipv6 != 0) out += source_port_chains(fmt::format("ip6 daddr ::1 tcp dport {}", ports.ipv6), changed);
  return out + "}\n";
}

// Newer kernels do not let rules write to packets inside a user namespace.
Status apply_rules(std::string (*rules)(const RedirectPorts&, ChangedPorts), const RedirectPorts& ports) {
  const auto telling = nft_run(rules(ports, ChangedPorts::Tell));
  if (telling.ok()) return {};
  const auto refusing = nft_run(rules(ports, ChangedPorts::Refuse));
  if (!refusing.ok()) return refusing.error();
  LOG_WARN("connections whose source port the redirect changes will be refused", {"cause", telling.error()});
  return {};
}

}  // namespace

std::string nft_rules(const RedirectPorts& ports, ChangedPorts changed) {
  // A table must exist to be deleted: made first, in the same transaction.
  std::string out = fmt::format("table ip {0}\ndelete table ip {0}\ntable ip {0} {{\n", kNftTable);
  out += "  counter refused_udp {\n  }\n  counter misdirected {\n  }\n";
  // As may_use_interface() in senders.bpf.c. It precedes the translation, which retains the socket's interface.
  out += "  chain interfaces {\n    type filter hook output priority -150;\n";
  out += "    ip saddr 127.0.0.0/8 ip protocol tcp accept\n";
  out += "    ip daddr 127.128.0.0/10 oif != lo counter name misdirected drop\n  }\n";
  out += "  chain to_agent {\n    type nat hook output priority -100;\n";
  if (ports.dns_udp) out += fmt::format("    ip daddr 127.128.0.53 udp dport 53 dnat to 127.0.0.1:{}\n", *ports.dns_udp);
  if (ports.dns_tcp) out += fmt::format("    ip daddr 127.128.0.53 tcp dport 53 dnat to 127.0.0.1:{}\n", *ports.dns_tcp);
  if (!ports.listeners.empty())
    out += fmt::format("    ip daddr 127.128.0.0/10 ip protocol tcp dnat {}\n", dnat_to_listeners(ports.listeners));
  out += "  }\n  chain rest {\n    type filter hook output priority 0;\n";
  if (!ports.listeners.empty())
    out += drop_impostors(ports, fmt::format("ip saddr 127.0.0.1 tcp sport {{ {} }}", fmt::join(ports.listeners, ", ")));
  if (ports.dns_udp) out += drop_impostors(ports, fmt::format("ip saddr 127.0.0.1 udp sport {}", *ports.dns_udp));
  if (ports.dns_tcp) out += drop_impostors(ports, fmt::format("ip saddr 127.0.0.1 tcp sport {}", *ports.dns_tcp));
  out += "    ip daddr 127.128.0.0/10 ip protocol tcp reject with tcp reset\n";
  out += "    ip daddr 127.128.0.53 udp dport 53 reject\n  }\n";
  // At the output hook, send() would fail with EPERM, which one-way senders do not expect.
  out += "  chain datagrams {\n    type filter hook input priority 0;\n";
  out += "    ip daddr 127.128.0.0/10 ip protocol udp counter name refused_udp reject\n  }\n";
  if (!ports.listeners.empty())
    out += source_port_chains(fmt::format("ip daddr 127.0.0.1 tcp dport {{ {} }}", fmt::join(ports.listeners, ", ")), changed);
  return out + "}\n";
}

Status nft_apply(const RedirectPorts& ports) {
  MESH_TRY_STATUS(apply_rules(nft_rules, ports));
  // Separately: mesh addresses also work on kernels that are too old for this table.
  if (const Status applied = apply_rules(capture_listener_rules, ports); !applied.ok())
    LOG_WARN("nftables cannot redirect captured connections to the agent", {"cause", applied.error()});
  return {};
}

Result<std::string> nft_run(const std::string& commands) {
  // A file, not a pipe: nft may print while much of its input is still unread.
  const UniqueFd input(memfd_create("nft", MFD_CLOEXEC));
  if (!input || ::pwrite(input.get(), commands.data(), commands.size(), 0) != static_cast<ssize_t>(commands.size()))
    return io_error("writing the rules for nft", errno);
  int from[2];
  if (pipe2(from, O_CLOEXEC) != 0) return io_error("pipe", errno);
  const UniqueFd from_read(from[0]);
  UniqueFd from_write(from[1]);
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, input.get(), STDIN_FILENO);
  posix_spawn_file_actions_adddup2(&actions, from_write.get(), STDOUT_FILENO);
  posix_spawn_file_actions_adddup2(&actions, from_write.get(), STDERR_FILENO);
  const char* arguments[] = {kNft, "-f", "-", nullptr};
  const char* environment[] = {"LC_ALL=C", nullptr};
  pid_t child = -1;
  const int failure = posix_spawn(&child, kNft, &actions, nullptr, const_cast<char**>(arguments),
                                  const_cast<char**>(environment));
  posix_spawn_file_actions_destroy(&actions);
  if (failure == ENOENT) return error(Code::NotFound, "{} is not installed", kNft);
  if (failure != 0) return io_error(kNft, failure);
  from_write.reset();
  std::string output = read_output(from_read.get());
  int status = 0;
  while (waitpid(child, &status, 0) < 0 && errno == EINTR) {
  }
  if (WIFEXITED(status) && WEXITSTATUS(status) == 0) return output;
  const bool denied = output.find("not permitted") != std::string::npos;
  const std::string text = output.substr(0, std::min(output.find('\n'), kMessageBytesMax));
  return error(denied ? Code::Denied : Code::Io, "nft: {}", text.empty() ? "failed" : text);
}

Status nft_remove() {
  std::string commands = fmt::format("table ip {0}\ndelete table ip {0}\n", kNftTable);
  if (nft_run(fmt::format("list chain {} to_agent\n", kNftCaptureTable)).ok())
    commands += fmt::format("delete table {}\n", kNftCaptureTable);
  const auto removed = nft_run(commands);
  return removed.ok() || removed.error().code == Code::NotFound ? Status() : Status(removed.error());
}

bool nft_present() { return nft_has_table(fmt::format("ip {}", kNftTable)); }

// Queries the kernel directly, which is much cheaper than starting nft.
bool nft_has_table(std::string_view table) { return nft_find_table(table) == 0; }

int nft_find_table(std::string_view table) {
  if (::access(kNft, X_OK) != 0) return ENOENT;  // the query would load the kernel module
  struct {
    nlmsghdr header;
    nfgenmsg family;
    nlattr attribute;
    std::array<char, 32> name;
  } request{};
  const std::size_t length = table.copy(request.name.data(), request.name.size() - 1, table.find(' ') + 1);
  request.attribute = {.nla_len = static_cast<std::uint16_t>(sizeof(nlattr) + length + 1), .nla_type = NFTA_TABLE_NAME};
  request.family.nfgen_family = table.starts_with("inet ") ? NFPROTO_INET : NFPROTO_IPV4;
  request.header.nlmsg_len = static_cast<std::uint32_t>(sizeof(nlmsghdr) + sizeof(nfgenmsg) + request.attribute.nla_len);
  request.header.nlmsg_type = NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_GETTABLE;
  request.header.nlmsg_flags = NLM_F_REQUEST;
  const int failure = netlink_request(NETLINK_NETFILTER, std::as_bytes(std::span(&request, 1)).first(request.header.nlmsg_len));
  return failure == EPROTONOSUPPORT || failure == EINVAL ? ENOENT : failure;  // the kernel lacks nfnetlink or nf_tables
}

static std::uint64_t counted_packets(const std::array<char, 12>& counter) {
  struct {
    nlmsghdr header;
    nfgenmsg family;
    nlattr table_attribute;
    std::array<char, 12> table;
    nlattr name_attribute;
    std::array<char, 12> name;
    nlattr type_attribute;
    std::uint32_t type;
  } request{{sizeof request, NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_GETOBJ, NLM_F_REQUEST, 0, 0}, {NFPROTO_IPV4, 0, 0},
            {16, NFTA_OBJ_TABLE}, {"meshd_steer"}, {16, NFTA_OBJ_NAME}, counter, {8, NFTA_OBJ_TYPE}, htonl(NFT_OBJECT_COUNTER)};
  std::array<std::byte, 256> response{};
  if (netlink_request(NETLINK_NETFILTER, std::as_bytes(std::span(&request, 1)), response) != 0) return 0;
  bool in_data = false;
  nlattr attribute{};
  std::uint64_t packets = 0;
  for (std::size_t at = sizeof(nlmsghdr) + sizeof(nfgenmsg); at + sizeof attribute + sizeof packets <= response.size();) {
    std::memcpy(&attribute, &response[at], sizeof attribute);
    std::memcpy(&packets, &response[at + sizeof attribute], sizeof packets);
    const int type = attribute.nla_type & NLA_TYPE_MASK;
    if (attribute.nla_len < sizeof attribute) break;
    if (in_data && type == NFTA_COUNTER_PACKETS) return be64toh(packets);
    const bool enters = !in_data && type == NFTA_OBJ_DATA;
    at += enters ? sizeof attribute : static_cast<std::size_t>(NLA_ALIGN(attribute.nla_len));
    in_data = in_data || enters;
  }
  return 0;
}

std::uint64_t nft_refused_datagrams() { return counted_packets({"refused_udp"}); }
std::uint64_t nft_misdirected_packets() { return counted_packets({"misdirected"}); }

Status nft_delete_table(std::string_view table) {
  if (!nft_has_table(table)) return {};
  const auto deleted = nft_run(fmt::format("add table {0}\ndelete table {0}\n", table));
  return deleted.ok() ? Status() : Status(deleted.error());
}

std::string nft_match(std::string_view field, const net::IpNetwork& network) {
  return fmt::format("{} {} {}/{}", network.ip.is_v4() ? "ip" : "ip6", field, network.ip.to_string(), network.bits);
}

}  // namespace mesh::steer
