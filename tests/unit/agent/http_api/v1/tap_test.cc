// Live requests over HTTP.
#include "agent/http_api/mesh/service_tap.h"
#include "agent/proxy/listeners/connection.h"
#include "base/clock.h"
#include "net/crypto/crypto.h"
#include "tests/unit/agent/http_api/api_fixture.h"

namespace mesh::agent::tap_test {

void see(const ApiFixture& at, const std::string& destination) {
  const std::string source = "web";
  at.taps->show({proxy::Direction::Outbound, source, destination, {}, seconds(1)}, model::TapEvent::Closed, 1, 2);
}

TEST_CASE("a tap is for operators alone, and says what is wrong with a question") {
  ApiFixture at;
  EXPECT_EQ(at.get("/v1/mesh/tap").status, 403);  // though everybody may write
  const std::string token = "/v1/mesh/tap?token=" + std::string(kGoodToken);
  for (const char* wrong : {"&status=5x", "&status=abc", "&limit=0", "&limit=x", "&for=0s", "&for=2h", "&for=soon"}) EXPECT_EQ(at.get(token + wrong).status, 400);
  EXPECT_FALSE(at.taps->any());
}

TEST_CASE("a tap is answered line by line until it has what it asked for, its time is over, or the client goes") {
  ApiFixture at;
  const std::string token = "/v1/mesh/tap?token=" + std::string(kGoodToken);
  auto tap = at.start(token + "&destination=DB&limit=2");
  REQUIRE(at.wait([&] { return at.taps->any(); }));
  for (const char* destination : {"db", "other", "db", "db"}) see(at, destination);
  REQUIRE(at.wait([&] { return tap->done; }));
  REQUIRE(tap->response.ok());
  const std::string& lines = tap->response->body;
  EXPECT_EQ(std::count(lines.begin(), lines.end(), '\n'), 2);
  EXPECT_NE(lines.find(R"("Source":"web","Destination":"db")"), lines.npos);
  REQUIRE(at.wait([&] { return !at.taps->any(); }));
  EXPECT_EQ(at.get(token + "&for=60ms").status, 200);
  tap = at.start(token);
  REQUIRE(at.wait([&] { return at.taps->any(); }));
  tap.reset();
  REQUIRE(at.wait([&] { return !at.taps->any(); }));
  tap = at.start(token);
  REQUIRE(at.wait([&] { return at.taps->any(); }));
  at.release_waiting();  // the agent ends
  REQUIRE(at.wait([&] { return tap->done; }));
}

TEST_CASE("a tap of a service's hosts names the node, and continues without an unreachable host") {
  ApiFixture at;
  at.put_example();
  EXPECT_EQ(at.get("/v1/mesh/tap?hosts=web").status, 403);
  const std::string path = "/v1/mesh/tap?token=" + std::string(kGoodToken) + "&hosts=";
  EXPECT_EQ(at.get(path + "nothing").status, 404);
  for (const char* wrong : {"web&node=host-b", "peer/east/web", "web&limit=0"})
    EXPECT_EQ(at.get(path + wrong).status, 400);
  auto tap = at.start(path + "web&limit=2");
  REQUIRE(at.wait([&] { return at.taps->any(); }));
  for (int i = 0; i < 3; ++i) see(at, "db");
  REQUIRE(at.wait([&] { return tap->done; }));
  const std::string& lines = tap->response.value().body;
  EXPECT_EQ(std::count(lines.begin(), lines.end(), '\n'), 3);
  EXPECT_NE(lines.find(R"({"Node":"host-b","Error":")"), lines.npos);
  EXPECT_NE(lines.find(R"("Node":"host-a"})"), lines.npos);
  REQUIRE(at.wait([&] { return !at.taps->any(); }));
}

TEST_CASE("a tap of too many hosts omits the failed ones first, and reports that once") {
  ApiFixture at;
  at.put_example();
  for (std::size_t i = 0; i < kTappedHostsMax + 2; ++i) {
    const std::string id = fmt::format("4b1c0000-0000-4000-8000-0000000001{:02}", i);
    at.put_node(id, fmt::format("far-{:02}", i), fmt::format("10.0.1.{}", i + 1));
    at.put_service(id, "fleet", "fleet");
    if (i < 2) at.put_check(id, "serfHealth", "", model::CheckStatus::Critical);
  }
  at.publish();
  // The fixture relays nothing, so each tapped host yields one error.
  const std::string lines = at.get("/v1/mesh/tap?hosts=fleet&token=" + std::string(kGoodToken)).body;
  EXPECT(lines.starts_with(R"({"Node":"far-00","Error":"a tap covers at most 32 hosts, so it omits 2,)"));
  EXPECT_EQ(std::count(lines.begin(), lines.end(), '\n'), 33);
  EXPECT_EQ(lines.find("far-01"), lines.npos);
  EXPECT_NE(lines.find("far-33"), lines.npos);
}

TEST_CASE("a service's owner taps only that service, within its share of the taps") {
  ApiFixture at;
  at.put_token("t", R"(service "db" { policy = "write" })");
  std::vector<std::unique_ptr<ApiFixture::Pending>> taps(kOwnerTapsMax / 2 + 1);
  for (auto& tap : taps) tap = at.start("/v1/mesh/tap?token=t&limit=1");
  const auto done = [](const auto& tap) { return tap->done; };
  REQUIRE(at.wait([&] { return std::ranges::any_of(taps, done); }));
  EXPECT_EQ(std::erase_if(taps, [](const auto& tap) { return tap->done && tap->response.value().status == 429; }), 1U);
  for (const char* destination : {"other", "db"}) see(at, destination);
  REQUIRE(at.wait([&] { return std::ranges::all_of(taps, done); }));
  EXPECT_NE(taps.front()->response.value().body.find(R"("Destination":"db")"), std::string::npos);
}

TEST_CASE("a tap ends when its token expires, although no new view arrives") {
  ApiFixture at;
  at.put_token("t", R"(agent_prefix "" { policy = "write" })");
  const auto tap = at.start("/v1/mesh/tap?token=t");
  REQUIRE(at.wait([&] { return at.taps->any(); }));
  model::AclObject token = *at.catalog.token_with(net::sha256("t"));
  token.expires_at = wall_now() + milliseconds(100);
  REQUIRE(at.catalog.change({model::kTableAcl, model::acl_key(token.kind, token.id), encode(token)}, at.catalog.index() + 1).ok());
  at.publish();
  REQUIRE(at.wait([&] { return tap->done && !at.taps->any(); }));
}

TEST_CASE("an event takes its instance from the endpoint") {
  model::Tapped event;
  event.endpoint = "db-1 at 10.0.0.2:8303";
  event.set_origin("host-a");
  EXPECT_EQ(event.instance, "");
  event.destination = "db";
  event.set_origin("host-a");
  EXPECT_EQ(event.instance, "db-1");
}

}  // namespace mesh::agent::tap_test
