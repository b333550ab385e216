#include "net/host/resolv_conf.h"

#include "tests/test.h"

namespace mesh::net::resolv_conf_test {

TEST_CASE("nameservers are read as the resolver reads them") {
  EXPECT_EQ(nameservers_of("# nameserver 1.1.1.1\nnameserver 10.0.0.2\r\nnameserver\t::1 x\nnameservers 9.9.9.9\nnameserver\nsearch a\nnameserver 10.0.0.3"),
            std::vector<std::string>{"10.0.0.2", "::1", "10.0.0.3"});
  EXPECT(nameservers_of("").empty());
}

TEST_CASE("an agent that stands in resolv.conf may ask the others there, but nobody on loopback, who may ask it") {
  const auto recursors = recursors_of("nameserver 127.128.0.53\nnameserver 127.0.0.53\nnameserver 10.0.0.2\nnameserver fe80::1%eth0\nnameserver fd00::2\n");
  REQUIRE_EQ(recursors.size(), 2u);
  EXPECT_EQ(recursors[0].to_string(), "10.0.0.2:53");
  EXPECT_EQ(recursors[1].to_string(), "[fd00::2]:53");
  EXPECT(recursors_of("nameserver 10.0.0.2\n").empty());
}

TEST_CASE("the host's resolvers include those on loopback, but never the agent") {
  const auto resolvers = host_resolvers_of("nameserver 127.128.0.53\nnameserver 127.0.0.53\nnameserver 10.0.0.2\n");
  REQUIRE_EQ(resolvers.size(), 2u);
  EXPECT_EQ(resolvers[0].to_string(), "127.0.0.53:53");
  EXPECT(host_resolvers_of("nameserver 127.128.0.53\n").empty());
  EXPECT_EQ(host_resolvers_of("search a\n").at(0).to_string(), "127.0.0.1:53");
}

}  // namespace mesh::net::resolv_conf_test
