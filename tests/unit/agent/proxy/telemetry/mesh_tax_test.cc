// What the mesh costs a request, and who watches requests.
#include "agent/proxy/telemetry/mesh_tax.h"

#include "agent/proxy/listeners/connection.h"
#include "agent/proxy/telemetry/taps.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::mesh_tax_test {

MonoTime at(int us) { return MonoTime(microseconds(us)); }

std::string shown(const TimeShares& shares) {
  const auto us = [](Duration time) { return duration_cast<microseconds>(time).count(); };
  return fmt::format("mesh {} application {} network {}", us(shares.mesh), us(shares.application), us(shares.network));
}

TEST_CASE("the time of a request is the agents', the program's, and the network's, and each microsecond counts once") {
  const RequestTimes here{.received = at(100), .sent_on = at(110), .answered = at(1110), .passed_on = at(1115)};
  EXPECT_EQ(shown(split_time(here, std::nullopt)), "mesh 15 application 1000 network 0");
  EXPECT_EQ(shown(split_time(here, TimeShares{.mesh = microseconds(20), .application = microseconds(900)})), "mesh 35 application 900 network 80");
}

TEST_CASE("what another agent tells counts for no more than was waited for it") {
  const RequestTimes here{.received = at(0), .sent_on = at(10), .answered = at(110), .passed_on = at(110)};
  EXPECT_EQ(shown(split_time(here, TimeShares{.mesh = hours(1), .application = microseconds(60)})), "mesh 50 application 60 network 0");
  EXPECT_EQ(shown(split_time(here, TimeShares{.mesh = hours(1), .application = hours(1)})), "mesh 10 application 100 network 0");
  const RequestTimes early{.received = at(20), .sent_on = at(30), .answered = at(25), .passed_on = at(40)};  // the answer overtook the request
  EXPECT_EQ(shown(split_time(early, std::nullopt)), "mesh 25 application 0 network 0");
}

TEST_CASE("agents read what they write, and nothing else") {
  const TimeShares told{.mesh = Duration(23'411), .application = seconds(90)};
  const auto read = parse_times(times_text(told));
  REQUIRE(read.has_value());
  EXPECT(read->mesh == told.mesh);
  EXPECT(read->application == told.application);
  for (const char* text : {"", " ", "1", "1 ", "1 2 ", " 1 2", "1  2", "-1 2", "1 -2", "a b", "1 99999999999999999999"}) EXPECT_FALSE_MESSAGE(parse_times(text).has_value(), text);
}

std::vector<std::string> names_of(const net::HttpHeaders& headers) {
  std::vector<std::string> names;
  for (const auto& [name, value] : headers.fields())
    if (name.starts_with("x-meshd-")) names.emplace_back(name);
  return names;
}

TEST_CASE("the caller's agent knows where the time of its requests went, and programs see nothing of it") {
  HttpSite site;
  site.server.handle = [](net::HttpRecord& one) {
    net::HttpResponse head;
    head.status = one.request.target == "/fails" ? 500 : 200;
    head.headers.add("x-meshd-times", "1 1");
    one.stream->answer(std::move(head), true);
  };
  const auto count = [&](const Host& host, const char* part) { return host.metric("meshd_proxy_http_time_seconds_count", {"source=\"web\"", "destination=\"db\"", part}); };
  for (const char* target : {"/1", "/2", "/fails"}) {
    const auto one = site.ask(net::http_request("POST", target), "body");
    REQUIRE(site.two.until([&] { return one->over(); }));
    EXPECT(names_of(one->answer.headers).empty());
    REQUIRE(site.two.until([&] { return site.caller->free(); }));
  }
  for (const char* part : {"part=\"mesh\"", "part=\"application\"", "part=\"network\""}) {
    EXPECT_EQ(count(site.two.a, part), 2);  // not the one that failed
    EXPECT_EQ(count(site.two.b, part), 0);
  }
  const auto sum = [&](const char* part) { return site.two.a.metric("meshd_proxy_http_time_seconds_sum", {part}); };
  const double all = site.two.a.metric("meshd_proxy_http_request_seconds_sum", {"outbound"});
  EXPECT_GT(sum("part=\"mesh\""), 0);
  EXPECT_GT(sum("part=\"application\""), 0);
  EXPECT_LE(sum("part=\"mesh\"") + sum("part=\"application\"") + sum("part=\"network\""), all);
}

// ---- taps ----

std::vector<model::Tapped> taken(Taps::Tap& tap) {
  std::vector<model::Tapped> out;
  (void)tap.take(out);
  return out;
}

TEST_CASE("a tap sees the requests that it asks for, with headers but without credentials") {
  HttpSite site;
  const std::shared_ptr<Taps> taps = site.two.a.proxy->taps();
  EXPECT_FALSE(taps->any());
  auto all = taps->open({}), some = taps->open({.source = "web", .method = "GET", .path = "/v1/", .status_min = 200, .status_max = 299, .headers = true});
  auto none = taps->open({.destination = "other"});
  REQUIRE((all.ok() && some.ok() && none.ok()));
  EXPECT_EQ(site.answer(net::http_request("POST", "/v1/a?secret=1"), "body"), "200 POST /v1/a?secret=1 body");
  EXPECT_EQ(site.answer(net::http_request("GET", "/v1/b", {{"Authorization", "Bearer abc"}, {"cookie", "id=1"}, {"X-Api-Key", "k"}, {"Accept", "text/plain"}})), "200 GET /v1/b ");
  EXPECT_EQ(site.get("/other"), "200 GET /other ");
  const auto seen = taken(**all);
  REQUIRE_EQ(seen.size(), 3);
  EXPECT_EQ(fmt::format("{} {} {} {} {} {} {} {}", seen[0].source, seen[0].destination, seen[0].method, seen[0].path, seen[0].status, seen[0].tries, seen[0].reason, seen[0].sent),
            "web db POST /v1/a 200 1 CONNECTED 4");
  EXPECT(seen[0].took > Duration{});
  EXPECT(seen[0].request_headers.empty());
  const auto chosen = taken(**some);
  REQUIRE_EQ(chosen.size(), 1);
  std::string headers;
  for (const std::string& line : chosen[0].request_headers) headers += line + '\n';
  for (const char* line : {"***", "Accept: text/plain"}) EXPECT_NE(headers.find(line), headers.npos);
  for (const char* secret : {"abc", "id=1", ": k"}) EXPECT_EQ(headers.find(secret), headers.npos);
  EXPECT_FALSE(chosen[0].answer_headers.empty());
  EXPECT(taps->any_for_headers());
  EXPECT(taken(**none).empty());
  all->reset();
  some->reset();
  none->reset();
  EXPECT_FALSE(taps->any());
  EXPECT_FALSE(taps->any_for_headers());
}

TEST_CASE("a tap shows no secrets that stand in addresses: in paths, and in headers whose names tell nothing") {
  HttpSite site;
  auto tap = site.two.a.proxy->taps()->open({.path = "/a/b", .headers = true});
  REQUIRE(tap.ok());
  EXPECT_EQ(site.get("/a;jsessionid=S1/b;v=S2?q=S3"), "200 GET /a;jsessionid=S1/b;v=S2?q=S3 ");
  const auto seen = taken(**tap);
  REQUIRE_EQ(seen.size(), 1);
  EXPECT_EQ(seen[0].path, "/a/b");

  const std::pair<const char*, const char*> cases[] = {
      {"https://shop/cart?token=S", "https://shop/cart?***"}, {"/cart#access=S", "/cart#***"}, {"http://shop/cart;jsessionid=S", "http://shop/cart;***"},
      {"http://me:S@shop/", "***"}, {"0; url=/cart?S", "0; url=/cart?***"}, {"text/html;q=0.9, */*;q=0.8", "text/html;q=0.9, */*;q=0.8"}, {"/cart", "/cart"}};
  for (const auto& [value, expected] : cases) {
    net::HttpHeaders headers;
    headers.add("X-Original-URL", value);
    EXPECT_EQ(headers_without_credentials(headers).at(0), fmt::format("X-Original-URL: {}", expected));
  }
  net::HttpHeaders socket;
  socket.add("Sec-WebSocket-Protocol", "base64url.bearer.S");
  EXPECT_EQ(headers_without_credentials(socket).at(0), "Sec-WebSocket-Protocol: ***");
}

TEST_CASE("a tap that is not read drops what has no room, and says how much; there are so many taps and no more") {
  const auto taps = std::make_shared<Taps>();
  std::vector<std::unique_ptr<Taps::Tap>> open;
  for (std::size_t n = 0; n < kTapsMax; ++n) {
    auto one = taps->open({});
    REQUIRE(one.ok());
    open.push_back(std::move(*one));
  }
  EXPECT(taps->open({}).error().code == Code::Overloaded);
  const std::string source = "web", destination = "db";
  for (std::size_t n = 0; n < kTapWaitingMax + 7; ++n) taps->show({Direction::Outbound, source, destination, {}, seconds(1)}, model::TapEvent::Closed, 1, 2);
  auto seen = taken(*open[0]);
  EXPECT_EQ(seen.size(), kTapWaitingMax);
  EXPECT_EQ(seen[0].lost, 7u);
  taps->show({Direction::Outbound, source, destination, {}, seconds(1)}, model::TapEvent::Closed, 1, 2);
  seen = taken(*open[0]);
  REQUIRE_EQ(seen.size(), 1);
  EXPECT_EQ(seen[0].lost, 0u);
}

TEST_CASE("connections without HTTP are seen when they open and when they close") {
  TwoHosts two;
  auto tap = two.b.proxy->taps()->open({.source = "web"});
  REQUIRE(tap.ok());
  {
    CallingProgram caller(two.loop, two.a.mesh_address());
    caller.write("hello");
    REQUIRE(two.until([&] { return two.program.received() == "hello"; }));
  }
  two.program.calls[0]->stream.reset();  // both sides have ended
  std::vector<model::Tapped> seen;
  REQUIRE(two.until([&] {
    for (model::Tapped& one : taken(**tap)) seen.push_back(std::move(one));
    return seen.size() == 2;
  }));
  EXPECT(seen[0].event == model::TapEvent::Opened);
  EXPECT(seen[1].event == model::TapEvent::Closed);
  EXPECT_EQ(fmt::format("{} {} {}", seen[1].source, seen[1].destination, seen[1].sent), "web db 5");
}

}  // namespace mesh::proxy::mesh_tax_test
