#include "net/socket/sockets.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::single_use_test {

struct Site : HttpSite {
  explicit Site(model::Protocol protocol, bool single_use = true) {
    run_http(two.b, "db-1", program.where(), "db", protocol);
    LocalInstances instances = *two.b.next.instances;
    instances.at("db-1").single_use_connections = single_use;
    two.b.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
    two.b.publish();
  }
};

TEST_CASE("with single-use connections, an application's late close fails no other client's request") {
  for (const model::Protocol protocol : {model::Protocol::Http, model::Protocol::Http2}) {
    for (const bool single_use : {false, true}) {
      CAPTURE(protocol);
      CAPTURE(single_use);
      Site site(protocol, single_use);
      EXPECT_EQ(site.get("/starts-a-task"), "200 GET /starts-a-task ");
      site.server.handle = [](net::HttpRecord&) {};
      site.connect();
      const auto post = site.ask(net::http_request("POST", "/"), "order");
      REQUIRE(site.two.until(
          [&] { return site.server.requests.size() == 2 && site.server.requests[1]->over(); }));
      const bool shared = site.program.sessions.size() == 1;
      EXPECT_FALSE((shared && single_use));
      site.program.sessions.front().reset();
      if (!shared) net::HttpServer::echo(*site.server.requests[1]);
      REQUIRE(site.two.until([&] { return post->over(); }));
      EXPECT_EQ(post->answer.status, shared ? 502 : 200);
    }
  }
}

TEST_CASE("single-use connections close after their request") {
  for (const model::Protocol protocol : {model::Protocol::Http, model::Protocol::Http2}) {
    Site site(protocol);
    for (std::size_t count = 1; count <= 3; ++count) {
      site.server.closed.reset();
      EXPECT_EQ(site.get("/"), "200 GET / ");
      EXPECT_EQ(site.program.sessions.size(), count);
      REQUIRE(site.two.until([&] { return site.server.closed.has_value(); }));
    }
  }
}

TEST_CASE("a connection login keeps its connection despite single-use connections") {
  Site site(model::Protocol::Http);
  EXPECT_EQ(site.answer(net::http_request("GET", "/", {{"authorization", "NTLM abc"}})), "200 GET / ");
  EXPECT_EQ(site.get("/"), "200 GET / ");
  EXPECT_EQ(site.program.sessions.size(), 1U);
}

TEST_CASE("a connection login does not keep a connection to a host's old address") {
  Site site(model::Protocol::Http, false);
  EXPECT_EQ(site.answer(net::http_request("GET", "/", {{"authorization", "NTLM abc"}})), "200 GET / ");
  const auto closed = net::bind_socket(net::Address{net::IpAddress::loopback(), 0}, {.type = SOCK_STREAM});
  REQUIRE(closed.ok());
  MeshEndpoint moved = site.two.b.endpoint("db-1");
  moved.mesh = net::local_endpoint(closed->get()).address();
  site.two.a.endpoints_of("db", {moved});
  site.two.a.publish();
  EXPECT(site.get("/").find("HOST_UNREACHABLE") != std::string::npos);
}

}  // namespace mesh::proxy::single_use_test
