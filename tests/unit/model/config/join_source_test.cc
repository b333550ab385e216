#include "model/config/join_source.h"

#include "model/identity/join_ticket.h"
#include "tests/test.h"

namespace mesh::model::join_source_test {

std::string host_and_port(std::string_view text) {
  const auto host = parse_join_host(text);
  return host.ok() ? fmt::format("{} {}", host->value, host->port) : "invalid";
}

TEST_CASE("a join host is a name or an address with an optional port") {
  EXPECT_EQ(host_and_port("mesh_1.example.com."), "mesh_1.example.com. 0");
  EXPECT_EQ(host_and_port("10.0.0.1:65535"), "10.0.0.1 65535");
  EXPECT_EQ(host_and_port("fd00::1"), "fd00::1 0");
  EXPECT_EQ(host_and_port("[fd00::1]"), "fd00::1 0");
  EXPECT_EQ(host_and_port("[fd00::1]:8301"), "fd00::1 8301");
  for (const char* text :
       {"", ":", "[]", "a:", "a:0", "a:65536", "a:1x", "10.1", "[a]", "-a", "unix:/a", "exec=a"})
    EXPECT_EQ(host_and_port(text), "invalid");
}

TEST_CASE("messages about a join entry omit its arguments") {
  EXPECT_EQ(parse_join_source("key=secret provider=aws region=x")->label(), "provider=aws");
  EXPECT_EQ(parse_join_source("exec= /bin/find-servers secret")->label(), "exec=/bin/find-servers");
  EXPECT_EQ(parse_join_source("exec=KEY=secret find-servers")->label(), "exec=KEY");
  EXPECT(parse_join_source("provder=aws key=secret").error().message.find("secret") == std::string::npos);
  EXPECT_FALSE(parse_join_source("exec= ").ok());
}

TEST_CASE("a join token that carries a command is rejected") {
  JoinTicket ticket;
  ticket.cluster_id = ticket.token_id = "11111111-2222-4333-8444-555555555555";
  ticket.datacenter = ticket.domain = "mesh";
  ticket.servers = {"10.0.0.1:8300"};
  ticket.ca_key_hash = ticket.secret = Bytes(kJoinSecretBytes, 'x');
  ticket.server_names = {"servers.example.com"};
  EXPECT(JoinTicket::parse(ticket.text()).ok());
  ticket.server_names = {"exec=true"};
  EXPECT_FALSE(JoinTicket::parse(ticket.text()).ok());
}

}  // namespace mesh::model::join_source_test
