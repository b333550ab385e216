#include "net/host/port_owner.h"

#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <csignal>

#include "base/os/fd.h"
#include "net/socket/sockets.h"
#include "tests/test.h"

namespace mesh::net::port_owner_test {

struct Bound {
  explicit Bound(PortProtocol protocol) {
    const bool tcp = protocol == PortProtocol::Tcp;
    fd = bind_socket(Address{IpAddress::v4(0x7f0000fd), 0}, {.type = tcp ? SOCK_STREAM : SOCK_DGRAM}).value();
    if (tcp) REQUIRE_EQ(::listen(fd.get(), 1), 0);
    query = {protocol, local_endpoint(fd.get()).address()};
  }

  UniqueFd fd;
  PortQuery query;
};

TEST_CASE("one search names the holder of each port") {
  Bound foreign(PortProtocol::Tcp);
  const pid_t child = fork();
  REQUIRE(child >= 0);
  if (child == 0) _exit(raise(SIGSTOP));
  REQUIRE_EQ(waitpid(child, nullptr, WUNTRACED), child);
  foreign.fd = UniqueFd();
  const Bound tcp(PortProtocol::Tcp);
  const Bound udp(PortProtocol::Udp);
  const PortQuery other_address{PortProtocol::Tcp, {IpAddress::v4(0x7f0000fc), tcp.query.where.port}};

  const auto holders =
      find_port_holders(std::array{foreign.query, tcp.query, other_address, udp.query, tcp.query});
  kill(child, SIGKILL);
  waitpid(child, nullptr, 0);

  REQUIRE(holders.ok());
  std::vector<int> pids;
  for (const auto& holder : *holders) pids.push_back(holder ? holder->pid : -1);
  EXPECT_EQ(pids, std::vector{child, getpid(), -1, getpid(), getpid()});
}

TEST_CASE("a process that shares a port with an earlier one finds itself") {
  const Bound shared(PortProtocol::Tcp);
  const pid_t child = fork();
  REQUIRE(child >= 0);
  if (child == 0) {
    const auto holder = find_port_holder(shared.query.protocol, shared.query.where);
    _exit(holder.ok() && *holder && (*holder)->pid == getpid() ? 0 : 1);
  }
  int status = -1;
  REQUIRE_EQ(waitpid(child, &status, 0), child);
  EXPECT_EQ(status, 0);
}

}  // namespace mesh::net::port_owner_test
