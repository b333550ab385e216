#include "agent/callers/caller_proof.h"

#include <sys/socket.h>
#include <unistd.h>

#include "net/socket/sockets.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::daemon::caller_proof_test {

TEST_CASE("a redirected connection without a saved SYN is not attributed by its source port") {
  net::Loop loop("test");
  const auto proof = KernelCallerProof::open(std::array{&loop}).value();
  net::StreamPair pair(loop);
  // A port that connect() chooses may be shared with other processes, and the decoy could not bind it.
  const UniqueFd caller(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const net::SocketName any_port = net::to_socket_name(net::Address{net::IpAddress::loopback(), 0});
  const net::SocketName listener = net::to_socket_name(pair.listener->local());
  pair.b.reset();
  REQUIRE_EQ(bind(caller.get(), any_port.get(), any_port.size), 0);
  REQUIRE_EQ(connect(caller.get(), listener.get(), listener.size), 0);
  REQUIRE(net::wait_for(loop, [&pair] { return pair.b != nullptr; }));
  const proxy::CallerFacts direct = proof->ask(*pair.b, pair.b->local());
  EXPECT_FALSE(direct.foreign);
  EXPECT(direct.uid == geteuid());

  // Address translation may have changed the port, so a socket that matches it can belong to another process.
  const net::StreamPair other(loop);
  const int reuse = 1;
  const UniqueFd decoy(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  for (const int descriptor : {caller.get(), decoy.get()})
    REQUIRE_EQ(setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &reuse, sizeof reuse), 0);
  const net::SocketName from = net::to_socket_name(net::local_endpoint(caller.get()));
  const net::SocketName to = net::to_socket_name(other.b->local());
  REQUIRE_EQ(bind(decoy.get(), from.get(), from.size), 0);
  REQUIRE_EQ(connect(decoy.get(), to.get(), to.size), 0);
  EXPECT(proof->ask(*pair.b, other.b->local()).foreign);
}

}  // namespace mesh::daemon::caller_proof_test
