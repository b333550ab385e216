#include "net/http2/parking.h"
#include "tests/unit/net/http/played_pool.h"

namespace mesh::net::pool_parking_test {

using namespace http2_frames;

const Bytes kParks = frame(kSettings, 0, 0, Bytes("\xf6\xd2") + number(1));
const Bytes kPong = frame(kPing, kAck, 0, Bytes(8, '\0'));

// Parks a connection as soon as it is idle, which is when it would otherwise be closed.
struct Parking {
  explicit Parking(std::shared_ptr<Http2Parking> shared = nullptr, Duration wake_timeout = hours(1))
      : parking(shared != nullptr
                    ? std::move(shared)
                    : std::make_shared<Http2Parking>(Http2Parking{
                          .connections_max = 1, .after = {}, .grace = {}, .wake_timeout = wake_timeout})),
        played(options()) {}
  [[nodiscard]] HttpPoolOptions options() const {
    HttpPoolOptions with = played_options();
    with.http2.parking = parking;
    with.http2.paced = true;
    with.http2.idle_time_max = milliseconds(20);
    return with;
  }
  // Returns the server of a connection that has served one request.
  MemoryStream& use_once(const Bytes& settings) {
    const HttpRecord& first = played.request();
    MemoryStream& server = played.connect();
    server.gone = &gone;
    server.feed(settings + frame(kHeaders, kEnd | kEndHeaders, 1, literal(":status", "200")));
    REQUIRE(first.ended);
    return server;
  }
  MemoryStream& park() {
    MemoryStream& server = use_once(kParks);
    const Http2Core* newest = parking->parked.empty() ? nullptr : parking->parked.back();
    REQUIRE(
        wait_for(played.loop, [&] { return !parking->parked.empty() && parking->parked.back() != newest; }));
    EXPECT(played.pool.ready());
    REQUIRE(!gone);
    return server;
  }
  HttpRecord& get() {
    HttpRecord& record = played.requests.emplace_back();
    record.stream = played.pool.request(http_request("GET", "/"), true, record);
    settle(played.loop);
    return record;
  }
  [[nodiscard]] std::ptrdiff_t sent(int type) const {
    return std::ranges::count(frames_in(ByteView(played.outputs[0]).substr(kPreface.size())), type,
                              &Frame::type);
  }

  bool gone = false;
  std::shared_ptr<Http2Parking> parking;
  PlayedPool played;
};

TEST_CASE("a parked connection takes a GET at once, and other requests when the server has responded") {
  Parking client;
  MemoryStream& server = client.park();
  EXPECT_EQ(client.parking->parked.size(), 1U);
  EXPECT_EQ(client.sent(kGoaway), 0);
  std::ptrdiff_t requests = 1;
  SUBCASE("a GET wakes it") {
    EXPECT_FALSE(client.get().stream->waits());
    ++requests;
  }
  SUBCASE("a POST wakes it") {}
  const HttpRecord& post = client.played.request();
  EXPECT(post.stream->waits());
  EXPECT_EQ(client.played.requests_on(0), requests);
  EXPECT_EQ(client.sent(kPing), 1);
  server.feed(kPong);
  settle(client.played.loop);
  EXPECT_EQ(client.played.requests_on(0), requests + 1);
  EXPECT(client.played.dials.empty());
  EXPECT(client.parking->parked.empty());
}

TEST_CASE("a GET with a small response wakes a parked connection without any ping") {
  Parking client;
  MemoryStream& server = client.park();
  const HttpRecord& get = client.get();
  server.feed(frame(kHeaders, kEndHeaders, 3, literal(":status", "200")) +
              frame(kData, 0, 3, Bytes(1500, 'x')));
  server.feed(frame(kData, kEnd, 3, Bytes(1500, 'x')));
  settle(client.played.loop);
  EXPECT(get.ended);
  EXPECT_EQ(client.sent(kPing), 0);
}

TEST_CASE("a parked connection is pinged if the response to its GET is slow") {
  Parking client(nullptr, milliseconds(50));
  client.park();
  const HttpRecord& get = client.get();
  REQUIRE(wait_for(client.played.loop, [&] { return client.gone; }));
  EXPECT_EQ(client.sent(kPing), 1);
  REQUIRE(get.reset.has_value());
  EXPECT(get.reset->again == HttpReset::Again::Here);
}

TEST_CASE("a parked connection that turns out dead costs no request") {
  Parking client(nullptr, milliseconds(50));
  client.park();
  const HttpRecord& get = client.get();
  const HttpRecord& post = client.played.request();
  REQUIRE(wait_for(client.played.loop, [&] { return client.gone; }));
  REQUIRE(get.reset.has_value());
  EXPECT(get.reset->again == HttpReset::Again::Here);
  EXPECT_FALSE(post.over());
  client.played.connect();
  EXPECT_EQ(client.played.requests_on(0), 2);
  EXPECT_EQ(client.played.requests_on(1), 1);
}

TEST_CASE("a connection to a released agent is closed instead of parked") {
  Parking client;
  client.use_once({});
  REQUIRE(wait_for(client.played.loop, [&] { return client.sent(kGoaway) != 0; }));
  EXPECT(client.parking->parked.empty());
}

TEST_CASE("beyond the budget, the connection that was parked first is closed") {
  Parking first;
  first.park();
  Parking second(first.parking);
  second.park();
  REQUIRE(wait_for(second.played.loop, [&] { return first.parking->parked.size() == 1; }));
  settle(first.played.loop);
  EXPECT_EQ(first.sent(kGoaway), 1);
  EXPECT_EQ(second.sent(kGoaway), 0);
}

TEST_CASE("a crowded pool opens one connection for each worker of the server") {
  HttpPoolOptions options = played_options();
  options.http2.agent_extensions = true;
  PlayedPool played(options);
  const Bytes two_workers = frame(kSettings, 0, 0, Bytes("\xf6\xd3") + number(2));
  played.request();
  MemoryStream& server = played.connect();
  for (int n = 1; n < 40; ++n) played.request();
  EXPECT(played.dials.empty());
  server.feed(two_workers);
  played.request();
  REQUIRE_EQ(played.dials.size(), 1U);
  played.connect().feed(two_workers);
  for (int n = 0; n < 79; ++n) played.request();
  EXPECT(played.dials.empty());
  EXPECT_EQ(played.requests_on(0), 60);
  EXPECT_EQ(played.requests_on(1), 60);
}

}  // namespace mesh::net::pool_parking_test
