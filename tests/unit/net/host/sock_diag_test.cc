#include "net/host/sock_diag.h"

#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <cerrno>
#include <climits>
#include <cstring>
#include <string>

#include "net/host/netlink_error.h"
#include "net/socket/sockets.h"
#include "tests/test.h"

namespace mesh::net::sock_diag_test {

constexpr std::uint8_t kProtocolWithoutModule = 253;  // RFC 3692 reserves it for experiments

template <class T>
std::string bytes_of(const T& value) {
  std::string bytes(sizeof value, '\0');
  std::memcpy(bytes.data(), &value, sizeof value);
  return bytes;
}

std::string message(std::uint16_t type, const std::string& payload) {
  nlmsghdr head{};
  head.nlmsg_len = static_cast<std::uint32_t>(sizeof head + payload.size());
  head.nlmsg_type = type;
  return bytes_of(head) + payload;
}

std::string outcome(std::string_view part) {
  const Result<bool> complete = read_socket_dump(part, IPPROTO_UDP, [](std::string_view) {});
  return !complete.ok() ? complete.error().message : *complete ? "complete" : "more";
}

UniqueFd open_netlink() {
  UniqueFd netlink(::socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG));
  REQUIRE(netlink);
  return netlink;
}

inet_diag_req_v2 listeners_of(std::uint8_t protocol) {
  inet_diag_req_v2 query{};
  query.sdiag_family = AF_INET;
  query.sdiag_protocol = protocol;
  query.idiag_states = 1U << TCP_LISTEN;
  return query;
}

TEST_CASE("a netlink error code outside the kernel's range is a bad message") {
  EXPECT_EQ(netlink_errno(bytes_of(0)), 0);
  EXPECT_EQ(netlink_errno(bytes_of(-EPERM)), EPERM);
  EXPECT_EQ(netlink_errno(bytes_of(-4095)), 4095);
  for (const int code : {INT_MIN, -4096, 1, INT_MAX}) EXPECT_EQ(netlink_errno(bytes_of(code)), EBADMSG);
  EXPECT_EQ(netlink_errno(bytes_of(0).substr(1)), EBADMSG);
}

TEST_CASE("a socket dump is complete only if it ends without an error") {
  const std::string socket = message(SOCK_DIAG_BY_FAMILY, bytes_of(inet_diag_msg{}));
  EXPECT_EQ(outcome(socket), "more");
  EXPECT_EQ(outcome(socket + message(NLMSG_DONE, bytes_of(0))), "complete");
  EXPECT_EQ(outcome(socket + message(NLMSG_DONE, bytes_of(-EIO))), "cannot list sockets: Input/output error");
  for (const std::uint16_t type : {std::uint16_t{NLMSG_DONE}, std::uint16_t{NLMSG_ERROR}})
    EXPECT(outcome(message(type, bytes_of(-ENOENT))).contains("udp_diag is not loaded"));
  for (const std::string& part : {std::string(), socket.substr(0, 40), socket + "x", message(NLMSG_DONE, ""),
                                  message(SOCK_DIAG_BY_FAMILY, bytes_of(0))})
    EXPECT_EQ(outcome(part), "cannot list sockets: Bad message");
}

TEST_CASE("a protocol that the kernel cannot list is an error, not an empty list") {
  const UniqueFd netlink = open_netlink();
  const Status listed =
      dump_sockets(netlink, 1, listeners_of(kProtocolWithoutModule), [](std::string_view) {});
  REQUIRE_FALSE(listed.ok());
  EXPECT_EQ(listed.error().code, Code::Unsupported);
  EXPECT(check_diag_support(netlink, 2, IPPROTO_TCP).ok());
  EXPECT(check_diag_support(netlink, 3, IPPROTO_UDP).ok());
  EXPECT_EQ(check_diag_support(netlink, 4, kProtocolWithoutModule).error().code, Code::Unsupported);
  // It remembers both results.
  EXPECT(check_diag_support(UniqueFd(), 5, IPPROTO_TCP).ok());
  EXPECT_EQ(check_diag_support(UniqueFd(), 6, kProtocolWithoutModule).error().code, Code::Unsupported);
}

TEST_CASE("a socket dump skips the response to an earlier request") {
  const UniqueFd listener = bind_socket(Address{IpAddress::loopback(), 0}, {}).value();
  REQUIRE_EQ(::listen(listener.get(), 1), 0);
  const std::uint16_t port = local_endpoint(listener.get()).address().port;
  const UniqueFd netlink = open_netlink();
  std::string earlier = message(SOCK_DIAG_BY_FAMILY, bytes_of(listeners_of(kProtocolWithoutModule)));
  const std::uint16_t flags = NLM_F_REQUEST;
  std::memcpy(&earlier[offsetof(nlmsghdr, nlmsg_flags)], &flags, sizeof flags);
  REQUIRE(::send(netlink.get(), earlier.data(), earlier.size(), 0) > 0);

  bool is_listed = false;
  EXPECT(dump_sockets(netlink, 1, listeners_of(IPPROTO_TCP), [&](std::string_view bytes) {
           inet_diag_msg socket{};
           std::memcpy(&socket, bytes.data(), sizeof socket);
           is_listed = is_listed || ntohs(socket.id.idiag_sport) == port;
         }).ok());
  EXPECT(is_listed);
}

}  // namespace mesh::net::sock_diag_test
