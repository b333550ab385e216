// Policy comes from main.sock and connections go to it, so a listener of another user must get nothing.
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/os/file.h"
#include "daemon/replace/drainer.h"
#include "daemon/replace/predecessor.h"
#include "tests/unit/agent/proxy/proxy_fixture.h"

namespace mesh::daemon::main_socket_trust_test {

struct Listener {
  // Clients see the user that last called listen(). False without the privilege to change users.
  [[nodiscard]] bool give_to_another_user() const {
    const uid_t other = geteuid() + 1;
    const pid_t child = fork();
    if (child == 0) _exit(setuid(other) == 0 && listen(socket.get(), 1) == 0 ? 0 : 1);
    int status = 0;
    REQUIRE_EQ(waitpid(child, &status, 0), child);
    if (status != 0) DOCTEST_MESSAGE("skipped: this test needs root");
    return status == 0;
  }
  [[nodiscard]] Result<std::optional<net::Packet>> first_packet() const {
    UniqueFd accepted(accept4(socket.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK));
    REQUIRE(accepted);
    return net::PacketSocket(std::move(accepted)).receive();
  }

  TempDir run_dir = TempDir::make().value();
  std::string path = main_socket_path(run_dir.path());
  UniqueFd socket = net::listen_for_packets(path).value();
};

TEST_CASE("a successor fetches no catalog from another user's main.sock") {
  const Listener listener;
  if (!listener.give_to_another_user()) return;
  EXPECT_EQ(outcome_of(Predecessor::fetch_catalog(listener.run_dir.path())), Code::Denied);
  EXPECT_EQ(outcome_of(listener.first_packet()), Code::Unavailable);
}

TEST_CASE("a draining process closes its connections instead of polling another user's main.sock") {
  const Listener listener;
  if (!listener.give_to_another_user()) return;
  proxy::OneHost one;
  const auto view =
      std::make_shared<agent::AgentView>(agent::AgentView{.datacenter = "dc1",
                                                          .domain = "mesh",
                                                          .local = agent::LocalState(model::Node{}),
                                                          .catalog = {},
                                                          .leader = {}});
  DrainPolicy policy(one.loop, *one.host.proxy, {view, std::make_shared<proxy::ProxySnapshot>(one.host.next)},
                     {});
  bool done = false;
  {
    const Drainer drainer(one.loop,
                          {.proxy = *one.host.proxy,
                           .gateway = nullptr,
                           .policy = policy,
                           .socket_path = listener.path,
                           .timeout = hours(1),
                           .on_registered = [](const model::DaemonProcesses&) { FAIL("registered"); },
                           .on_done = [&done] { done = true; }});
    REQUIRE(net::wait_for(one.loop, [&] { return done; }));
    one.host.proxy.reset();
  }
  EXPECT_EQ(outcome_of(listener.first_packet()), Code::Unavailable);
}

}  // namespace mesh::daemon::main_socket_trust_test
