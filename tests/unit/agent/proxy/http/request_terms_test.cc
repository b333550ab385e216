// What a request may take: time from hop to hop, silence, the size of messages, a place under overload.
#include "agent/proxy/http/request_terms.h"

#include "agent/proxy/http/call/http_call.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::request_terms_test {

using Fields = std::vector<net::HttpHeaders::Field>;
using model::Priority;

const net::HttpHeaders::Field kGrpc{"Content-Type", "application/grpc"};

Bytes message(std::size_t bytes) { return net::grpc_prefix(bytes) + Bytes(bytes, 'm'); }

std::string grpc_status(const net::HttpRecord& call) { return std::string(call.trailers.get("grpc-status").value_or(call.answer.headers.get("grpc-status").value_or("none"))); }

TEST_CASE("a caller may always ask for less time, and for the rest where the service allows it") {
  struct Row {
    Fields headers;
    bool overrides;
    Duration timeout;
    bool callers;
    std::uint32_t retries = 2;
    Priority priority = Priority::Normal;
  };
  const Fields more = {{"X-Meshd-Timeout", "9000"}, {"x-meshd-retries", "99"}, {"x-meshd-priority", "high"}};
  const Row rows[] = {
      {{}, true, seconds(5), false},
      {{{"x-meshd-timeout", "250"}}, false, milliseconds(250), true},
      {{{"x-meshd-timeout", "0"}}, false, Duration(1), true},
      {{{"x-meshd-timeout", "250ms"}, {"x-meshd-retries", "-1"}, {"x-meshd-priority", "first"}}, true, seconds(5), false},
      {more, false, seconds(5), false},
      {more, true, seconds(9), false, model::kHttpRetriesMax, Priority::High},
      {{{"x-meshd-timeout", "4000000000"}}, true, model::kHttpTimeoutMax, false},
      {{kGrpc, {"grpc-timeout", "2S"}, {"x-meshd-timeout", "3000"}}, false, seconds(2), true},
      {{kGrpc, {"grpc-timeout", "99999999H"}}, true, seconds(5), false},
      {{{"grpc-timeout", "2S"}}, false, seconds(5), false},
  };
  for (const Row& row : rows) {
    CAPTURE(&row - rows);
    const model::ServiceHttp declared{.timeout = seconds(5), .retries = 2, .allow_overrides = row.overrides};
    const RequestTerms terms = terms_of(net::http_request("GET", "/", row.headers), &declared);
    EXPECT((terms.timeout == row.timeout && terms.timeout_is_callers == row.callers && terms.retries == row.retries && terms.priority == row.priority));
  }
}

TEST_CASE("a timeout override is limited even if another host has registered a timeout above the limit") {
  const model::ServiceHttp declared{.timeout = 2 * model::kHttpTimeoutMax, .allow_overrides = true};
  const Fields headers = {{"x-meshd-timeout", "4000000000"}};
  EXPECT(terms_of(net::http_request("GET", "/", headers), &declared).timeout == model::kHttpTimeoutMax);
}

TEST_CASE("the program is told the time that is left, which no hop makes longer") {
  HttpSite site;
  const auto told = [&](std::string_view header) { return std::string(site.server.requests.back()->request.headers.get(header).value_or("none")); };
  EXPECT_EQ(site.answer(net::http_request("GET", "/", {{"x-meshd-priority", "high"}})), "200 GET / ");
  EXPECT_EQ(told("x-meshd-timeout") + told("x-meshd-priority"), "nonenone");
  site.declare({.timeout = seconds(100)});
  EXPECT_EQ(site.answer(net::http_request("GET", "/", {{"x-meshd-timeout", "200000"}})), "200 GET / ");
  EXPECT((std::stoul(told("x-meshd-timeout")) <= 100'000 && std::stoul(told("x-meshd-timeout")) > 50'000));
  EXPECT_EQ(site.answer(net::http_request("POST", "/", {kGrpc, {"grpc-timeout", "90S"}}), ""), "200 POST / ");
  const Duration left = *net::parse_grpc_timeout(told("grpc-timeout"));
  EXPECT((left < seconds(90) && left > seconds(45)));
}

TEST_CASE("a call whose deadline is over ends as gRPC has it, and its instance is not to blame for a caller's haste") {
  HttpSite site;
  EXPECT_EQ(site.get("/"), "200 GET / ");
  site.server.handle = [](net::HttpRecord&) {};
  const auto call = site.ask(net::http_request("POST", "/", {kGrpc, {"grpc-timeout", "50m"}}), "");
  REQUIRE(site.two.until([&] { return call->over() && site.caller->free(); }));
  EXPECT_EQ(grpc_status(*call), "4");
  EXPECT_EQ(site.answer(net::http_request("GET", "/", {{"x-meshd-timeout", "50"}})), "504 ANSWER_TIMEOUT: no response within 50ms\n");
  EXPECT_EQ(site.two.a.metric("meshd_proxy_attempt_failures_total"), 0);
  site.declare({.timeout = milliseconds(50)});
  EXPECT_EQ(site.get("/"), "504 ANSWER_TIMEOUT: no response within 50ms\n");
  EXPECT_EQ(site.two.a.metric("meshd_proxy_attempt_failures_total"), 1);
}

TEST_CASE("a stream lasts as long as bytes move, and no longer") {
  HttpSite site;
  EXPECT_EQ(site.get("/"), "200 GET / ");
  site.declare({.idle_timeout = milliseconds(600)});
  site.server.handle = [](net::HttpRecord& one) { one.stream->answer({}, false); };
  const MonoTime asked_at = site.two.loop.now();
  const auto events = site.ask(net::http_request("GET", "/events"));
  REQUIRE(site.two.until([&] { return events->answer.status == 200; }));
  MonoTime last = asked_at;
  for (const MonoTime end = site.two.loop.now() + seconds(1); site.two.loop.now() < end && !events->over();) {
    const std::size_t had = events->body.size();
    const MonoTime sent_at = site.two.loop.now();
    site.server.requests.back()->stream->send("x");
    REQUIRE(site.two.until([&] { return events->body.size() > had || events->over(); }));
    if (!events->over()) last = sent_at;
  }
  REQUIRE(site.two.until([&] { return events->reset.has_value(); }));
  EXPECT_GT(site.two.loop.now() - last, milliseconds(500));
  site.connect();
  site.server.handle = [](net::HttpRecord&) {};
  EXPECT_EQ(site.get("/"), "504 IDLE_TIMEOUT: idle for 600ms\n");
}

TEST_CASE("a client that is slow to read is no silence") {
  HttpSite site;
  site.connect(2);
  EXPECT_EQ(site.get("/"), "200 GET / ");
  site.declare({.idle_timeout = seconds(1)});
  const Bytes body(3'000'000, 'x');
  site.server.handle = [&](net::HttpRecord& one) {
    if (one.request.target == "/silent") return;
    one.stream->answer({}, false);
    one.stream->send(body);
    one.stream->end({});
  };
  const auto download = site.ask(net::http_request("GET", "/"));
  download->consuming = false;
  REQUIRE(site.two.until([&] { return !download->body.empty(); }));
  for (int times = 0; times < 2; ++times) EXPECT_EQ(site.get("/silent"), "504 IDLE_TIMEOUT: idle for 1s\n");
  download->consuming = true;
  download->stream->consume(download->body.size());
  REQUIRE(site.two.until([&] { return download->over(); }));
  EXPECT_EQ(download->body.size(), body.size());
}

TEST_CASE("a stream of gRPC whose time is over ends by its status between two messages, and by a reset within one") {
  HttpSite site;
  site.connect(2);
  EXPECT_EQ(site.get("/"), "200 GET / ");
  site.declare({.idle_timeout = seconds(2)});
  site.server.handle = [](net::HttpRecord& one) {
    net::HttpResponse head;
    head.headers.add(kGrpc.first, kGrpc.second);
    one.stream->answer(std::move(head), false);
    one.stream->send(one.body);
  };
  const auto whole = site.ask(net::http_request("POST", "/", {kGrpc}), message(9) + message(0));
  const auto half = site.ask(net::http_request("POST", "/", {kGrpc}), message(9).substr(0, 8));
  REQUIRE(site.two.until([&] { return whole->ended && half->reset.has_value(); }));
  EXPECT_EQ(grpc_status(*whole), "4");
}

TEST_CASE("a message that is too large is found wherever its bytes are cut") {
  const Bytes good = message(0) + message(300) + message(7);
  const Bytes all = good + message(301);
  for (std::size_t cut = 0; cut <= good.size() + net::kGrpcPrefixBytes; ++cut) {
    MessageLimit limit(300);
    auto before = limit.take(ByteView(all).substr(0, cut));
    if (!before) before = cut + limit.take(ByteView(all).substr(cut)).value();
    EXPECT_EQ(*before, cut == good.size() + net::kGrpcPrefixBytes ? good.size() : std::max(cut, good.size()));
    EXPECT_EQ(limit.found_bytes(), 301u);
    EXPECT_EQ(limit.between_messages(), *before == good.size());
  }
}

TEST_CASE("a message beyond the service's limit ends its call with RESOURCE_EXHAUSTED, in either direction") {
  HttpSite site;
  site.connect(2);
  site.declare({.max_message_bytes = 100});
  site.server.handle = [](net::HttpRecord& one) {
    net::HttpResponse head;
    head.headers.add(kGrpc.first, kGrpc.second);
    one.stream->answer(std::move(head), false);
    one.stream->send(message(100) + message(101));
  };
  const auto asks_too_much = site.ask(net::http_request("POST", "/", {kGrpc}), message(101));
  const auto gets_too_much = site.ask(net::http_request("POST", "/", {kGrpc}), message(100));
  REQUIRE(site.two.until([&] { return asks_too_much->ended && gets_too_much->ended; }));
  EXPECT_EQ(grpc_status(*asks_too_much) + grpc_status(*gets_too_much), "88");
  EXPECT(gets_too_much->body == message(100));
  EXPECT_EQ(site.two.a.metric("meshd_proxy_http_failures_total", {"MESSAGE_TOO_LARGE"}), 2);
  speak_http(site.two.a, "db", model::Protocol::Grpc);
  site.two.a.publish();
  EXPECT(site.answer(net::http_request("POST", "/", {{"Content-Type", "text/plain"}}), message(101)).starts_with("413 MESSAGE_TOO_LARGE"));
}

TEST_CASE("under a caller's limit requests of low priority are refused first, and those of high priority last") {
  HttpSite site;
  site.connect(2);
  model::UpstreamConfig config;
  config.defaults.limits = model::UpstreamLimits{.max_concurrent_requests = 4};
  site.two.a.next.upstreams = std::make_shared<const UpstreamTable>(UpstreamTable{{"web", std::make_shared<const model::UpstreamConfig>(std::move(config))}});
  site.declare({.allow_overrides = true});
  site.server.handle = [](net::HttpRecord&) {};
  std::vector<std::unique_ptr<net::HttpRecord>> asked;
  std::string fates;
  for (const char* priority : {"low", "low", "low", "normal", "normal", "normal", "high", "high"}) {
    const std::size_t had = site.server.requests.size();
    const auto& one = *asked.emplace_back(site.ask(net::http_request("GET", "/", {{"x-meshd-priority", priority}})));
    REQUIRE(site.two.until([&] { return one.over() || site.server.requests.size() > had; }));
    fates += one.over() ? '-' : '+';
  }
  EXPECT_EQ(fates, "++-++-+-");
  EXPECT(asked[2]->body.ends_with("service-defaults with low priority\n"));
}

}  // namespace mesh::proxy::request_terms_test
