// Live requests over HTTP.
#include "agent/proxy/connection.h"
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

}  // namespace mesh::agent::tap_test
