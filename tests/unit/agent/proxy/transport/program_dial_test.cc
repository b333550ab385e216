// Programs on machines without an agent.
#include "agent/proxy/transport/program_dial.h"

#include "tests/unit/agent/proxy/proxy_fixture.h"

namespace mesh::proxy::program_dial_test {

void give_addresses(Host& host, const std::vector<std::string>& more) {
  LocalInstances instances = *host.next.instances;
  for (const std::string& ip : more) instances.at("db-1").more_addresses.push_back(*net::IpAddress::parse(ip));
  host.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
  host.publish();
}

TEST_CASE("of several addresses the first that answers is taken, at once where the others refuse") {
  OneHost one;
  Program elsewhere(one.loop, "127.0.0.77:0");
  one.host.run_instance("db-1", "db", net::Endpoint(*net::IpAddress::parse("127.0.0.75"), elsewhere.where().address().port));
  give_addresses(one.host, {"127.0.0.76", "127.0.0.77"});
  CallingProgram caller(one.loop, one.host.mesh_address());
  caller.write("question");
  REQUIRE(net::wait_for(one.loop, [&] { return elsewhere.received() == "question"; }));
  EXPECT_EQ(elsewhere.calls.size(), 1u);
}

TEST_CASE("an address that does not answer is not waited for: the next one is tried as well") {
  OneHost one;
  Program elsewhere(one.loop, "127.0.0.77:0");
  const net::Endpoint silent(*net::IpAddress::parse("127.0.0.75"), elsewhere.where().address().port);
  const auto full = net::StreamListener::listen(one.loop, silent, {.backlog = 0, .paused = true}, [](std::unique_ptr<net::Stream>) {});
  REQUIRE(full.ok());
  const CallingProgram in_its_queue(one.loop, silent);  // there is no place for another one
  one.host.run_instance("db-1", "db", silent);
  give_addresses(one.host, {"127.0.0.77"});
  const MonoTime began = one.loop.now();
  CallingProgram caller(one.loop, one.host.mesh_address());
  caller.write("question");
  REQUIRE(net::wait_for(one.loop, [&] { return elsewhere.received() == "question"; }));
  EXPECT(one.loop.now() - began < seconds(2));
}

TEST_CASE("a dial times out if the first address refuses and the last one is silent") {
  OneHost one;
  const net::Endpoint any_port(*net::IpAddress::parse("127.0.0.77"), 0);
  const auto full = net::StreamListener::listen(one.loop, any_port, {.backlog = 0, .paused = true}, [](std::unique_ptr<net::Stream>) {});
  REQUIRE(full.ok());
  const net::Endpoint silent = (*full)->local();
  const CallingProgram fills_backlog(one.loop, silent);
  one.host.run_instance("db-1", "db", net::Endpoint(*net::IpAddress::parse("127.0.0.75"), silent.address().port));
  LocalInstances instances = *one.host.next.instances;
  instances.at("db-1").limits.connect_timeout = 2 * kNextAddressAfter;
  one.host.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
  give_addresses(one.host, {"127.0.0.77"});
  CallingProgram caller(one.loop, one.host.mesh_address());
  EXPECT(caller.is_reset(one.loop));
  EXPECT_EQ(one.host.closed("outbound", "CONNECT_TIMEOUT"), 1);
}

TEST_CASE("when no address answers the last refusal is told") {
  OneHost one;
  Program gone(one.loop);
  one.host.run_instance("db-1", "db", gone.where());
  give_addresses(one.host, {"127.0.0.76"});
  gone.listener.reset();
  CallingProgram caller(one.loop, one.host.mesh_address());
  EXPECT(caller.is_reset(one.loop));
  EXPECT_EQ(one.host.closed("outbound", "CONNECT_REFUSED"), 1);
}

}  // namespace mesh::proxy::program_dial_test
