// Reads the guard's sets through netlink. The agent polls them, which is too often to run nft.
#include <endian.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netlink.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

#include "base/os/fd.h"
#include "daemon/steer/nft/nft_exposure.h"
#include "daemon/steer/nft/nftables.h"
#include "net/host/netlink_error.h"

namespace mesh::steer {
namespace {

constexpr std::size_t kSetDumpPartBytes = std::size_t{32} * 1024;
constexpr std::string_view kReadingOutsiders = "reading the nftables counters";
constexpr std::size_t kNftHeaderBytes = sizeof(nlmsghdr) + sizeof(nfgenmsg);

constexpr std::size_t netlink_padded(std::size_t size) { return (size + 3) / 4 * 4; }

// REQUIRES that `bytes` holds a T.
template <class T>
T leading_value(std::string_view bytes) {
  T value{};
  std::memcpy(&value, bytes.data(), sizeof value);
  return value;
}

// Removes the attributes up to the first of this type, and returns its payload. Empty if there is none.
std::string_view take_outsider_attribute(std::string_view& attributes, int type) {
  while (attributes.size() >= sizeof(nlattr)) {
    const auto head = leading_value<nlattr>(attributes);
    if (head.nla_len < sizeof head || head.nla_len > attributes.size()) break;
    const std::string_view payload = attributes.substr(sizeof head, head.nla_len - sizeof head);
    attributes.remove_prefix(std::min(netlink_padded(head.nla_len), attributes.size()));
    if ((head.nla_type & NLA_TYPE_MASK) == type) return payload;
  }
  return {};
}

std::string_view nested_attribute(std::string_view attributes, std::initializer_list<int> path) {
  for (const int type : path) attributes = take_outsider_attribute(attributes, type);
  return attributes;
}

// A key is an address and a port, which is padded to four bytes.
void add_set_elements(std::string_view attributes, bool udp, std::vector<Outsider>& found) {
  std::string_view list = nested_attribute(attributes, {NFTA_SET_ELEM_LIST_ELEMENTS});
  for (std::string_view element; !(element = take_outsider_attribute(list, NFTA_LIST_ELEM)).empty();) {
    const auto key = nested_attribute(element, {NFTA_SET_ELEM_KEY, NFTA_DATA_VALUE});
    const auto packets =
        nested_attribute(element, {NFTA_SET_ELEM_EXPR, NFTA_EXPR_DATA, NFTA_COUNTER_PACKETS});
    if ((key.size() != 8 && key.size() != 20) || packets.size() != sizeof(std::uint64_t)) continue;
    Outsider& one = found.emplace_back();
    one.from = key.size() == 8 ? net::IpAddress::v4(be32toh(leading_value<std::uint32_t>(key)))
                               : net::IpAddress::v6(leading_value<std::array<std::uint8_t, 16>>(key));
    one.port = be16toh(leading_value<std::uint16_t>(key.substr(key.size() - 4)));
    one.connections = be64toh(leading_value<std::uint64_t>(packets));
    one.udp = udp;
  }
}

void append_name_attribute(std::string& message, std::uint16_t type, std::string_view name) {
  const nlattr head{.nla_len = static_cast<std::uint16_t>(sizeof(nlattr) + name.size() + 1),
                    .nla_type = type};
  const std::size_t at = message.size();
  message.resize(at + netlink_padded(head.nla_len));
  std::memcpy(&message[at], &head, sizeof head);
  name.copy(&message[at + sizeof head], name.size());
}

std::string set_dump_request(std::string_view set) {
  const std::string_view table = kNftExposureTable;
  std::string message(kNftHeaderBytes, '\0');
  append_name_attribute(message, NFTA_SET_ELEM_LIST_TABLE, table.substr(table.find(' ') + 1));
  append_name_attribute(message, NFTA_SET_ELEM_LIST_SET, set);
  nlmsghdr head{};
  head.nlmsg_len = static_cast<std::uint32_t>(message.size());
  head.nlmsg_type = NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_GETSETELEM;
  head.nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP;
  std::memcpy(message.data(), &head, sizeof head);
  message[sizeof head] = NFPROTO_INET;  // nfgenmsg::nfgen_family
  return message;
}

// The kernel prepares each part while the previous one is read, so this never waits.
Status dump_outsider_set(std::string_view set, std::vector<Outsider>& found) {
  const UniqueFd fd(::socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_NETFILTER));
  if (!fd) return io_error(kReadingOutsiders, errno);
  const std::string request = set_dump_request(set);
  if (::send(fd.get(), request.data(), request.size(), MSG_NOSIGNAL) < 0)
    return io_error(kReadingOutsiders, errno);
  std::vector<char> buffer(kSetDumpPartBytes);
  for (;;) {
    const ssize_t size = ::recv(fd.get(), buffer.data(), buffer.size(), 0);
    if (size < 0) return io_error(kReadingOutsiders, errno);
    MESH_TRY(complete, read_outsider_dump({buffer.data(), static_cast<std::size_t>(size)},
                                          set.starts_with("udp"), found));
    if (complete) return {};
  }
}

}  // namespace

Result<bool> read_outsider_dump(std::string_view part, bool udp, std::vector<Outsider>& found) {
  do {
    const auto head = part.size() >= kNftHeaderBytes ? leading_value<nlmsghdr>(part) : nlmsghdr{};
    if (head.nlmsg_len < kNftHeaderBytes || head.nlmsg_len > part.size())
      return io_error(kReadingOutsiders, EBADMSG);
    if ((head.nlmsg_flags & NLM_F_DUMP_INTR) != 0) return io_error(kReadingOutsiders, EINTR);
    if (head.nlmsg_type == NLMSG_DONE || head.nlmsg_type == NLMSG_ERROR) {
      const int failure = net::netlink_errno(part.substr(sizeof head));
      if (failure != 0 && failure != ENOENT) return io_error(kReadingOutsiders, failure);
      return true;  // the UDP sets exist only while a UDP port is guarded
    }
    add_set_elements(part.substr(kNftHeaderBytes, head.nlmsg_len - kNftHeaderBytes), udp, found);
    part.remove_prefix(std::min(netlink_padded(head.nlmsg_len), part.size()));
  } while (!part.empty());
  return false;
}

Result<std::vector<Outsider>> nft_outsiders() {
  std::vector<Outsider> found;
  const int failure = nft_find_table(kNftExposureTable);
  if (failure == ENOENT) return found;
  if (failure != 0) return io_error(kReadingOutsiders, failure);
  for (const std::string_view set : {"outsiders4", "outsiders6", "udp4", "udp6"})
    MESH_TRY_STATUS(dump_outsider_set(set, found));
  return found;
}

bool has_full_set(const std::vector<Outsider>& outsiders) {
  std::array<std::size_t, 4> sizes{};
  for (const Outsider& one : outsiders) ++sizes[(one.udp ? 2U : 0U) + (one.from.is_v4() ? 0U : 1U)];
  return std::ranges::max(sizes) >= kNftOutsidersMax;
}

}  // namespace mesh::steer
