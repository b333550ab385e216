// How WebSockets end that neither side has ended.
#include "agent/proxy/tcp/going_away.h"

#include "net/http/websocket.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::going_away_test {

const Bytes kClose{"\x88\x02\x03\xe9"};

// Each way of writing a length, and a mask, which no program should send.
const std::vector<Bytes> kFrames = {Bytes("\x89\x00", 2), "\x01\x03" "abc", Bytes("\x80\x7e\x00\x80", 4) + Bytes(128, '\x88'),
                                    Bytes("\x82\x7f\0\0\0\0\0\0\x01\x01", 10) + Bytes(257, 'x'), "\x82\x81" "maskx"};

Bytes passed(GoingAway& frames, ByteView data) {
  const GoingAway::Passing passing = frames.pass(data);
  return Bytes(passing.data).append(passing.close);
}

TEST_CASE("the Close frame stands behind the frame that is under way, wherever that is, also in the next process") {
  Bytes all;
  std::vector<std::size_t> ends = {0};
  for (const Bytes& frame : kFrames) ends.push_back(all.append(frame).size());
  for (std::size_t cut = 0; cut <= all.size(); ++cut) {
    GoingAway before;
    Bytes got = passed(before, ByteView(all).substr(0, cut));
    GoingAway next(*decode<FramePlace>(encode(before.place())));
    got += next.leave();
    got += passed(next, ByteView(all).substr(cut));
    got += passed(next, kFrames[1]);
    got += next.leave();
    EXPECT(got == all.substr(0, *std::lower_bound(ends.begin(), ends.end(), cut)) + kClose);
  }
}

TEST_CASE("a program's own Close frame is the only one") {
  GoingAway frames;
  EXPECT_EQ(passed(frames, "\x88\x02\x03"), "\x88\x02\x03");
  EXPECT(frames.leave().empty());
  EXPECT_EQ(passed(frames, "\xe8"), "\xe8");
}

struct Socket : HttpSite {
  Socket(int version, model::Protocol protocol, Duration idle = {}) {
    run_http(two.b, "db-1", program.where(), "db", protocol);
    LocalInstances instances = *two.b.next.instances;
    instances.at("db-1").timeouts.idle = idle;
    two.b.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
    two.b.publish();
    connect(version);
    server.handle = nullptr;
    server.on_head = [](net::HttpRecord& asked) {
      net::HttpResponse head{.status = 101, .headers = {}, .body = {}};
      head.headers.add("Sec-WebSocket-Accept", net::websocket_accept(asked.request));
      asked.stream->answer(std::move(head), false);
      asked.stream->send("\x81\x04ha");
    };
    REQUIRE(two.until([&] { return caller->knows_upgrades(); }));
    one.takes_connection = false;
    net::HttpRequest head = net::http_request("GET", "/socket", {{"Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ=="}});
    head.upgrade = "websocket";
    one.stream = caller->request(std::move(head), true, one);
    REQUIRE(two.until([&] { return one.body == "\x81\x04ha"; }));
  }
  net::HttpRecord one;
};

TEST_CASE("an agent that stops asks the clients of its WebSockets to close them, and they end in order") {
  for (const int way : {0, 1, 2, 3, 4, 5, 6, 7}) {
    CAPTURE(way);
    Socket site(1 + (way & 1), (way & 2) != 0 ? model::Protocol::Http2 : model::Protocol::Http);
    Host& stops = (way & 4) != 0 ? site.two.a : site.two.b;
    bool drained = false;
    stops.proxy->drain(site.two.loop.now() + hours(1), site.two.loop.ref(), [&] { drained = true; });
    net::HttpRecord& program = *site.server.requests.at(0);
    site.one.stream->send("1");  // once it is there, the agent has heard that it is to stop
    REQUIRE(site.two.until([&] { return program.body == "1"; }));
    program.stream->send("lf\x81\x04late");
    REQUIRE(site.two.until([&] { return site.one.body == "\x81\x04half" + kClose; }));
    site.one.stream->send("2");
    REQUIRE(site.two.until([&] { return program.body == "12"; }));
    program.stream->end({});
    REQUIRE(site.two.until([&] { return site.one.ended; }));
    site.one.stream->end({});
    REQUIRE(site.two.until([&] { return drained; }));
  }
}

TEST_CASE("an application's reset of a WebSocket is an error only if its code says so") {
  for (const int version : {1, 2}) {
    for (const net::Http2Error code : {net::Http2Error::NoError, net::Http2Error::Cancel}) {
      CAPTURE(version);
      Socket site(version, model::Protocol::Http2);
      net::HttpStream& application = *site.server.requests.at(0)->stream;
      application.send("lf" + kClose);
      REQUIRE(site.two.until([&] { return site.one.body.ends_with(kClose); }));
      REQUIRE(application.reset(code));
      REQUIRE(site.two.until([&] { return site.one.over(); }));
      EXPECT_EQ(site.one.ended, code == net::Http2Error::NoError);
    }
  }
}

TEST_CASE("a silent WebSocket ends by the idle limit of its service, whichever version of HTTP carries it") {
  for (const int way : {0, 1, 2, 3}) {
    CAPTURE(way);
    Socket site(1 + (way & 1), (way & 2) != 0 ? model::Protocol::Http2 : model::Protocol::Http, milliseconds(300));
    REQUIRE(site.two.until([&] { return site.one.reset.has_value() && site.server.requests[0]->reset.has_value(); }));
  }
}

}  // namespace mesh::proxy::going_away_test
