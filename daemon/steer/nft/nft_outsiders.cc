// Reads the guard's sets through netlink. The agent polls them, which is too often to run nft.
#include <endian.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netlink.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

#include "base/os/fd.h"
#include "daemon/steer/nft/nft_exposure.h"
#include "daemon/steer/nft/nftables.h"

namespace mesh::steer {
namespace {

constexpr std::size_t kSetDumpPartBytes = std::size_t{32} * 1024;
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
void dump_outsider_set(std::string_view set, std::vector<Outsider>& found) {
  const UniqueFd fd(::socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_NETFILTER));
  const std::string request = set_dump_request(set);
  if (!fd || ::send(fd.get(), request.data(), request.size(), MSG_NOSIGNAL) < 0) return;
  std::vector<char> buffer(kSetDumpPartBytes);
  for (ssize_t size = 0; (size = ::recv(fd.get(), buffer.data(), buffer.size(), 0)) > 0;) {
    for (std::string_view part(buffer.data(), static_cast<std::size_t>(size));
         part.size() >= kNftHeaderBytes;) {
      const auto head = leading_value<nlmsghdr>(part);
      // A control message ends the dump, or says that the set does not exist.
      if (head.nlmsg_type < NLMSG_MIN_TYPE || head.nlmsg_len < kNftHeaderBytes ||
          head.nlmsg_len > part.size())
        return;
      add_set_elements(part.substr(kNftHeaderBytes, head.nlmsg_len - kNftHeaderBytes), set.starts_with("udp"),
                       found);
      part.remove_prefix(std::min(netlink_padded(head.nlmsg_len), part.size()));
    }
  }
}

}  // namespace

std::vector<Outsider> nft_outsiders() {
  std::vector<Outsider> found;
  if (!nft_has_table(kNftExposureTable)) return found;
  for (const std::string_view set : {"outsiders4", "outsiders6", "udp4", "udp6"})
    dump_outsider_set(set, found);
  return found;
}

}  // namespace mesh::steer
