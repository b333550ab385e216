// HTTP through the data plane: each request to an instance of its own, and policy for each.
#include "agent/proxy/listeners/handed_connection.h"
#include "base/telemetry/log.h"
#include "base/text/regex_scope.h"
#include "agent/proxy/http/call/http_call.h"
#include "net/http/websocket.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::http_test {

using Site = HttpSite;

TEST_CASE("requests pass between hosts with their bodies, by either version of HTTP, over one connection between the agents") {
  Site site;
  for (const int version : {1, 2}) {
    site.connect(version);
    EXPECT_EQ(site.get("/1"), "200 GET /1 ");
    EXPECT(site.answer(net::http_request("POST", "/2"), std::string(100'000, 'x')) == "200 POST /2 " + std::string(100'000, 'x'));
    EXPECT_EQ(site.answer(net::http_request("GET", "/3", {{"X-Meshd-Instance", "admin-1"}, {"X-Meshd-Reason", "CONNECTED"}})), "200 GET /3 ");
  }
  EXPECT_EQ(site.server.requests.size(), 6u);
  EXPECT_EQ(site.two.b.metric("meshd_proxy_accepted_total", {"inbound"}), 1);
  EXPECT_EQ(site.two.a.metric("meshd_proxy_http_requests_total", {"outbound", "source=\"web\"", "destination=\"db\"", "code=\"200\""}), 6);
  EXPECT_EQ(site.two.b.metric("meshd_proxy_http_requests_total", {"inbound", "source=\"web\"", "destination=\"db\"", "code=\"200\""}), 6);
  for (const auto& one : site.server.requests)
    for (const auto& field : one->request.headers.fields()) EXPECT_FALSE_MESSAGE(field.first.starts_with("x-meshd-"), field.first);
}

TEST_CASE("each request of a connection goes to the instance whose turn it is") {
  Site site;
  net::HttpServer second;
  const net::HttpProgram other(site.two.loop, second);
  run_http(site.two.b, "db-2", other.where());
  site.two.a.endpoints_of("db", {site.two.b.endpoint("db-1"), site.two.b.endpoint("db-2")});
  speak_http(site.two.a, "db");
  site.two.a.publish();
  site.two.b.publish();
  for (int n = 0; n < 12; ++n) EXPECT_EQ(site.get("/"), "200 GET / ");
  EXPECT_NE(site.server.requests.size(), 0u);  // half of them, unless one answers clearly faster
  EXPECT_NE(second.requests.size(), 0u);
}

TEST_CASE("requests get lines in the log, as many as are asked for, and those that fail all") {
  struct Lines final : LogSink {
    void write(LogLevel, std::string_view line) override {
      if (line.find("request side=") != line.npos) all.emplace_back(line);
    }
    std::vector<std::string> all;
  } lines;
  Site site;
  LogSink* const before = set_log_sink(&lines);
  EXPECT_EQ(site.get("/quiet"), "200 GET /quiet ");
  EXPECT(lines.all.empty());
  set_log_events_ppm(1'000'000);
  EXPECT_EQ(site.answer(net::http_request("POST", "/a?secret=1"), "body"), "200 POST /a?secret=1 body");
  REQUIRE(site.two.until([&] { return lines.all.size() == 2; }));  // of both hosts
  const std::string& line = lines.all.back();
  for (const char* part : {"side=source source=web destination=db client=127.0.0.1", " method=POST path=/a status=200 ", " sent=4 received=21 ", "endpoint=\"db-1 at ", " tries=1 reason=CONNECTED"}) {
    CAPTURE(line);
    EXPECT_NE(line.find(part), line.npos);
  }
  set_log_events_ppm(1);
  lines.all.clear();
  site.server.handle = [](net::HttpRecord& one) {
    net::HttpResponse head;
    head.status = 503;
    one.stream->answer(std::move(head), true);
  };
  EXPECT_EQ(site.get("/"), "503 ");
  EXPECT_FALSE(lines.all.empty());
  site.server.handle = [](net::HttpRecord&) {};
  const std::size_t asked = site.server.requests.size();
  const auto one = site.ask(net::http_request("GET", "/"));
  REQUIRE(site.two.until([&] { return site.server.requests.size() > asked; }));
  lines.all.clear();
  site.two.a.proxy->drain(site.two.loop.now(), site.two.loop.ref(), [] {});
  REQUIRE(site.two.until([&] { return !lines.all.empty(); }));
  EXPECT_NE(lines.all.front().find("reason=DRAINING"), std::string::npos);
  set_log_events_ppm(0);
  set_log_sink(before);
}

TEST_CASE("an instance that cannot be reached costs no request, with a body neither") {
  Site site;
  run_http(site.two.b, "db-2", *net::Endpoint::parse("127.0.0.1:1"));
  site.two.a.endpoints_of("db", {site.two.b.endpoint("db-1"), site.two.b.endpoint("db-2")});
  speak_http(site.two.a, "db");
  site.two.a.publish();
  site.two.b.publish();
  for (int n = 0; n < 4; ++n) EXPECT_EQ(site.answer(net::http_request("POST", "/"), "body"), "200 POST / body");
  EXPECT_EQ(site.server.requests.size(), 4u);
}

TEST_CASE("a request that no instance answers gets an answer with the reason, and the connection goes on") {
  Site site;
  site.program.listener.reset();
  const auto refused = site.ask(net::http_request("GET", "/"));
  REQUIRE(site.two.until([&] { return refused->over(); }));
  EXPECT_EQ(refused->answer.status, 503);
  EXPECT_EQ(refused->answer.headers.get(kReasonHeader).value_or(""), "CONNECT_REFUSED");
  EXPECT(refused->body.starts_with("CONNECT_REFUSED: "));
  REQUIRE(site.two.until([&] { return site.caller->free(); }));
  EXPECT(site.get("/").starts_with("503 "));
}

TEST_CASE("a client that does not wait for the answer counts as such, not as a request that failed") {
  for (const int version : {1, 2}) {
    Site site;
    site.connect(version);
    site.server.handle = [](net::HttpRecord&) {};
    const auto one = site.ask(net::http_request("GET", "/"));
    REQUIRE(site.two.until([&] { return !site.server.requests.empty(); }));
    one->stream.reset();
    for (const Host* host : {&site.two.a, &site.two.b}) REQUIRE(site.two.until([&] { return host->metric("meshd_proxy_http_requests_total", {"code=\"499\""}) == 1; }));
    for (const Host* host : {&site.two.a, &site.two.b}) EXPECT_EQ(host->metric("meshd_proxy_http_requests_total"), 1);
  }
}

TEST_CASE("an answer has a date, a request has a host, and Max-Forwards counts the mesh as one") {
  Site site;
  net::HttpRequest nameless = net::http_request("GET", "/");
  nameless.headers.remove("host");
  const auto one = site.ask(std::move(nameless));
  REQUIRE(site.two.until([&] { return one->over(); }));
  EXPECT(one->answer.headers.get("date").value_or("").ends_with(" GMT"));
  EXPECT_EQ(site.server.requests.back()->request.headers.get("host").value_or(""), "db");
  EXPECT_EQ(site.answer(net::http_request("OPTIONS", "*", {{"Max-Forwards", "0"}})), "200 ");
  EXPECT_EQ(site.server.requests.size(), 1u);
  EXPECT_EQ(site.answer(net::http_request("OPTIONS", "*", {{"Max-Forwards", "1"}})), "200 OPTIONS * ");
  EXPECT_EQ(site.server.requests.back()->request.headers.get("max-forwards").value_or(""), "0");
}

void answer_with(net::HttpRecord& one, int status) {
  net::HttpResponse head;
  head.status = status;
  one.stream->answer(std::move(head), true);
}

TEST_CASE("a request with which an instance fails is made again elsewhere, unless that may do harm; an instance that goes on failing is left out") {
  Site site;
  net::HttpServer failing;
  failing.handle = [](net::HttpRecord& one) { answer_with(one, 503); };
  const net::HttpProgram other(site.two.loop, failing);
  site.declare({.timeout = {}, .try_timeout = {}, .retries = 2, .retry_on = {}}, other.where());
  const net::HttpRequest keyed = net::http_request("POST", "/", {{"Idempotency-Key", "1"}});
  while (failing.requests.size() < 4) EXPECT_EQ(site.answer(keyed, "body"), "200 POST / body");
  while (failing.requests.size() < 5) {
    const std::string got = site.answer(net::http_request("POST", "/"), "x");
    EXPECT_EQ(got, failing.requests.size() == 5 ? "503 " : "200 POST / x");
  }
  EXPECT_EQ(site.retries("yes"), 4);
  EXPECT_EQ(site.two.a.metric("meshd_proxy_attempt_failures_total", {"reason=\"FAILURE_ANSWERED\""}), 5);
  EXPECT_EQ(site.two.a.metric("meshd_proxy_ejections_total", {"destination=\"db\""}), 1);
  for (int n = 0; n < 10; ++n) EXPECT_EQ(site.answer(net::http_request("POST", "/"), "x"), "200 POST / x");
}

TEST_CASE("requests that fail together on one instance are all retried, even beyond the retry budget") {
  constexpr std::size_t kRequests = 90;  // they earn a budget of 28 retries
  Site site;
  site.connect(2);
  net::HttpServer stalled;
  const net::HttpProgram other(site.two.loop, stalled);
  site.server.handle = stalled.handle = [](net::HttpRecord&) {};
  site.declare({.timeout = {}, .try_timeout = {}, .retries = 1, .retry_on = {}}, other.where());
  std::vector<std::unique_ptr<net::HttpRecord>> requests;
  while (requests.size() < kRequests) requests.push_back(site.ask(net::http_request("GET", "/")));
  REQUIRE(site.two.until([&] { return stalled.requests.size() + site.server.requests.size() == kRequests; }));
  REQUIRE_GE(stalled.requests.size(), 35u);
  site.server.handle = net::HttpServer::echo;
  for (const auto& held : site.server.requests) answer_with(*held, 200);
  for (const auto& held : stalled.requests) answer_with(*held, 503);
  for (const auto& request : requests) {
    REQUIRE(site.two.until([&] { return request->over(); }));
    EXPECT_EQ(request->answer.status, 200);
  }
  EXPECT_EQ(site.retries("no"), 0);
}

TEST_CASE("the only instance is asked again after a pause, as often as the service says, and its last answer is passed on") {
  Site site;
  site.declare({.timeout = {}, .try_timeout = {}, .retries = 2, .retry_on = {503}});
  int failures = 2;
  site.server.handle = [&](net::HttpRecord& one) { failures-- > 0 ? answer_with(one, 503) : net::HttpServer::echo(one); };
  EXPECT_EQ(site.get("/"), "200 GET / ");
  EXPECT_EQ(site.server.requests.size(), 3u);
  failures = 3;
  EXPECT_EQ(site.get("/"), "503 ");
  EXPECT_EQ(site.server.requests.size(), 6u);
}

TEST_CASE("who cannot be reached for a moment costs a retry, with a body that comes meanwhile") {
  Site site;
  site.declare({.timeout = {}, .try_timeout = {}, .retries = 10, .retry_on = {503}});
  const auto lead_to = [&](const net::Endpoint& where) {
    run_http(site.two.b, "db-1", where);
    site.two.b.publish();
  };
  lead_to(*net::Endpoint::parse("127.0.0.1:1"));
  const auto one = std::make_unique<net::HttpRecord>();
  one->stream = site.caller->request(net::http_request("POST", "/"), false, *one);
  one->stream->send("first,");
  REQUIRE(site.two.until([&] { return site.retries("yes") >= 1; }));
  one->stream->send(" second");
  one->stream->end({});
  lead_to(site.program.where());
  REQUIRE(site.two.until([&] { return one->over(); }));
  EXPECT_EQ(fmt::format("{} {}", one->answer.status, one->body), "200 POST / first, second");
}

TEST_CASE("an instance that does not begin to answer in time loses the request to another one; in the end there is an answer of ours") {
  Site site;
  net::HttpServer silent;
  silent.handle = [](net::HttpRecord&) {};
  const net::HttpProgram other(site.two.loop, silent);
  EXPECT_EQ(site.get("/"), "200 GET / ");  // the agents are connected
  site.declare({.timeout = {}, .try_timeout = milliseconds(300), .retries = 1, .retry_on = {}}, other.where());
  while (silent.requests.empty()) EXPECT_EQ(site.get("/"), "200 GET / ");
  REQUIRE(site.two.until([&] { return silent.requests.front()->reset.has_value(); }));
  site.server.handle = silent.handle;
  EXPECT_EQ(site.get("/"), "504 ANSWER_TIMEOUT: no response within 300ms\n");
  site.declare({.timeout = milliseconds(400), .try_timeout = {}, .retries = 0, .retry_on = {}});
  EXPECT_EQ(site.get("/"), "504 ANSWER_TIMEOUT: no response within 400ms\n");
  site.server.handle = silent.handle = [](net::HttpRecord& one) { one.stream->answer({}, false); };
  const auto endless = site.ask(net::http_request("GET", "/"));
  REQUIRE(site.two.until([&] { return endless->over(); }));
  EXPECT_EQ(endless->answer.status, 200);
  EXPECT(endless->reset.has_value());
}

TEST_CASE("a program that breaks off is asked again elsewhere for what does no harm, and a round that reaches nobody costs a retry") {
  Site site;
  net::HttpServer breaking;
  breaking.handle = [](net::HttpRecord& one) { one.stream.reset(); };
  const net::HttpProgram other(site.two.loop, breaking);
  site.declare({.timeout = {}, .try_timeout = {}, .retries = 1, .retry_on = {}}, other.where());
  while (breaking.requests.empty()) EXPECT_EQ(site.get("/"), "200 GET / ");
  const std::size_t broken = breaking.requests.size();
  while (breaking.requests.size() == broken) {
    const std::string got = site.answer(net::http_request("POST", "/"), "x");
    EXPECT(got.starts_with(breaking.requests.size() == broken ? "200 " : "502 RESET_BY_DESTINATION: "));
  }
  run_http(site.two.b, "db-1", *net::Endpoint::parse("127.0.0.1:1"));
  run_http(site.two.b, "db-2", *net::Endpoint::parse("127.0.0.1:1"));
  site.two.b.publish();
  const double before = site.retries("yes");
  EXPECT(site.get("/").starts_with("503 CONNECT_REFUSED: "));
  EXPECT_EQ(site.retries("yes"), before + 1);
}

TEST_CASE("the response arrives after any number of informational ones") {
  HttpSite site;
  site.server.on_head = [](net::HttpRecord& one) {
    for (int n = 0; n < 40; ++n) one.stream->answer({.status = 103, .headers = {}, .body = {}}, false);
  };
  EXPECT_EQ(site.get("/"), "200 GET / ");
}

TEST_CASE("a gRPC call is judged by its own status, when it failed at once") {
  Site site;
  site.declare({.timeout = {}, .try_timeout = {}, .retries = 1, .retry_on = {14}});
  int failures = 1;
  site.server.handle = [&](net::HttpRecord& one) {
    net::HttpResponse head;
    head.headers.add("grpc-status", failures-- > 0 ? "14" : "5");
    one.stream->answer(std::move(head), true);
  };
  const auto call = site.ask(net::http_request("POST", "/service/Method", {{"Content-Type", "application/grpc"}}), "message");
  REQUIRE(site.two.until([&] { return call->over(); }));
  EXPECT_EQ(call->answer.headers.get("grpc-status").value_or(""), "5");
  EXPECT_EQ(site.server.requests.size(), 2u);
  site.server.handle = [](net::HttpRecord& one) {
    one.stream->answer({}, false);
    net::HttpHeaders trailers;
    trailers.add("grpc-status", "0");
    one.stream->end(std::move(trailers));
  };
  EXPECT_EQ(site.answer(net::http_request("POST", "/service/Method", {{"Content-Type", "application/grpc"}}), "message"), "200 ");
  for (const Host* host : {&site.two.a, &site.two.b}) {
    EXPECT_EQ(host->metric("meshd_proxy_grpc_calls_total", {"source=\"web\"", "code=\"0\""}), 1);
    EXPECT_EQ(host->metric("meshd_proxy_grpc_calls_total", {"source=\"web\"", "code=\"5\""}), 1);
  }
}

TEST_CASE("permissions decide by method and path, whose form cannot be disguised; the rest of the connection is not concerned") {
  Site site;
  model::Intention rule = intention("rule-1", "web", "db", model::IntentionAction::Deny);
  model::HttpMatch read;
  read.path_prefix = "/public/";
  read.methods = {"GET"};
  rule.permissions = {{model::IntentionAction::Allow, read}};
  site.two.b.rules({rule}, model::IntentionAction::Deny);
  site.two.b.publish();
  EXPECT_EQ(site.get("/public/a"), "200 GET /public/a ");
  EXPECT_EQ(site.get("/public//%61?q=/../"), "200 GET /public//%61?q=/../ ");
  EXPECT_EQ(site.get("/%70ublic//a"), "200 GET /public/a ");
  for (const char* target : {"/", "/public/../secret", "/public/%2e%2e/secret", "/public/..%2fsecret", "/PUBLIC/a"}) {
    CAPTURE(target);
    EXPECT(site.get(target).starts_with("403 DENIED_BY_DEFAULT: "));
  }
  EXPECT(site.answer(net::http_request("POST", "/public/a"), "x").starts_with("403 "));
  EXPECT_EQ(site.get("/public/b"), "200 GET /public/b ");
  EXPECT_EQ(site.server.requests.size(), 4u);
  EXPECT_EQ(site.two.b.metric("meshd_proxy_http_failures_total", {"source=\"web\"", "destination=\"db\"", "DENIED_BY_DEFAULT"}), 6);
}

TEST_CASE("a request that is under way ends when it is not allowed any more") {
  Site site;
  site.server.handle = [](net::HttpRecord& one) {
    one.stream->answer({}, false);
    one.stream->send("first");
  };
  const auto one = site.ask(net::http_request("GET", "/"));
  REQUIRE(site.two.until([&] { return one->body == "first"; }));
  site.two.b.rules({}, model::IntentionAction::Deny);
  site.two.b.publish();
  REQUIRE(site.two.until([&] { return one->over(); }));
  EXPECT(one->reset.has_value());
  REQUIRE(site.two.until([&] { return site.server.requests[0]->reset.has_value(); }));
}

TEST_CASE("a removed host's connections end, those of HTTP, too") {
  Site site;
  site.server.handle = [](net::HttpRecord&) {};
  const auto one = site.ask(net::http_request("GET", "/"));
  REQUIRE(site.two.until([&] { return !site.server.requests.empty(); }));
  site.two.a.next.removed = std::make_shared<const RemovedNodes>(RemovedNodes{site.two.b.node_id});
  site.two.a.publish();
  REQUIRE(site.two.until([&] { return one->over(); }));
  EXPECT_EQ(one->answer.headers.get(kReasonHeader).value_or(""), "PEER_UNTRUSTED");  // of the second try
}

TEST_CASE("an upgrade leads to the instance, and the connection goes on in another protocol, in the next process, too") {
  Site site;
  net::RecordingObserver called;
  std::unique_ptr<net::ByteStream> program;
  site.server.on_head = [&](net::HttpRecord& one) {
    EXPECT_EQ(one.request.upgrade, "websocket");
    one.stream->answer({.status = 101, .headers = {}, .body = {}}, false);
    program = std::move(one.stream->take_connection()->stream);
    program->set_observer(&called);
    program->resume_reading();
    program->write("from the program");
  };
  net::HttpRequest ask = net::http_request("GET", "/socket");
  ask.upgrade = "websocket";
  auto one = site.ask(std::move(ask));
  REQUIRE(site.two.until([&] { return one->informational.status == 101; }));
  auto& taken = one->connection;
  REQUIRE(taken.has_value());
  net::RecordingObserver caller;
  caller.received = taken->early;
  taken->stream->set_observer(&caller);
  taken->stream->resume_reading();
  taken->stream->write("from the caller");
  REQUIRE(site.two.until([&] { return caller.received == "from the program" && called.received == "from the caller"; }));

  std::optional<std::vector<HandedConnection>> handed;
  site.two.a.proxy->hand_over(site.two.loop.now() + seconds(1), site.two.loop.ref(), [&](std::vector<HandedConnection> all) { handed = std::move(all); });
  REQUIRE(site.two.until([&] { return handed.has_value(); }));
  Host next(site.two.loop, site.two.pool, site.two.authority, 31);
  next.proxy->take_over(std::move(*handed));
  next.next = site.two.a.next;
  next.ids = site.two.a.ids;
  next.publish();
  program->write(", still");
  program->shutdown_write();
  REQUIRE(site.two.until([&] { return caller.ended; }));
  EXPECT_EQ(caller.received, "from the program, still");
  taken->stream->shutdown_write();
  REQUIRE(site.two.until([&] { return called.ended; }));
}

TEST_CASE("a WebSocket passes between client and program whichever version of HTTP each speaks, as long as it is allowed") {
  for (const int version : {1, 2}) {
    for (const model::Protocol protocol : {model::Protocol::Http, model::Protocol::Http2}) {
      CAPTURE(version);
      CAPTURE(enum_text(protocol));
      Site site;
      run_http(site.two.b, "db-1", site.program.where(), "db", protocol);
      site.two.b.publish();
      site.connect(version);
      site.server.handle = nullptr;
      site.server.on_head = [](net::HttpRecord& one) {
        net::HttpResponse head{.status = 101, .headers = {}, .body = {}};
        head.headers.add("Sec-WebSocket-Accept", net::websocket_accept(one.request));
        one.stream->answer(std::move(head), false);
        one.stream->send("from the program");
      };
      REQUIRE(site.two.until([&] { return site.caller->knows_upgrades(); }));
      net::HttpRecord one;
      one.takes_connection = false;
      net::HttpRequest head = net::http_request("GET", "/socket", {{"Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ=="}, {"Sec-WebSocket-Protocol", "chat"}});
      head.upgrade = "websocket";
      one.stream = site.caller->request(std::move(head), true, one);
      REQUIRE(site.two.until([&] { return one.body == "from the program" || one.over(); }));
      EXPECT_EQ(one.informational.headers.get("sec-websocket-accept").value_or(""), "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");  // RFC 6455 section 1.3
      const std::string much(500'000, 'c');
      one.stream->send(much);
      REQUIRE(site.two.until([&] { return site.server.requests.size() == 1 && site.server.requests[0]->body == much; }));
      EXPECT_EQ(site.server.requests[0]->request.headers.get("sec-websocket-protocol").value_or(""), "chat");
      site.two.b.rules({}, model::IntentionAction::Deny);
      site.two.b.publish();
      REQUIRE(site.two.until([&] { return one.reset.has_value() && site.server.requests[0]->reset.has_value(); }));
      for (const Host* host : {&site.two.a, &site.two.b}) EXPECT_EQ(host->metric("meshd_proxy_http_requests_total", {"code=\"101\""}), 1);
    }
  }
}

TEST_CASE("the end of a WebSocket passes in either direction, also where it is one of several streams") {
  for (const bool program_first : {true, false}) {
    CAPTURE(program_first);
    Site site;
    site.connect(2);
    site.server.handle = nullptr;
    site.server.on_head = [&](net::HttpRecord& one) {
      net::HttpResponse head{.status = 101, .headers = {}, .body = {}};
      head.headers.add("Sec-WebSocket-Accept", net::websocket_accept(one.request));
      one.stream->answer(std::move(head), false);
      one.stream->send("last");
      if (program_first) one.stream->end({});
      else one.on_complete = [](net::HttpRecord& ended) { ended.stream->end({}); };
    };
    REQUIRE(site.two.until([&] { return site.caller->knows_upgrades(); }));
    net::HttpRecord one;
    net::HttpRequest head = net::http_request("GET", "/socket");
    head.upgrade = "websocket";
    one.stream = site.caller->request(std::move(head), true, one);
    REQUIRE(site.two.until([&] { return one.body == "last"; }));
    if (!program_first) one.stream->end({});
    REQUIRE(site.two.until([&] { return one.over(); }));
    EXPECT(one.ended);
    site.server.on_head = nullptr;
    site.server.handle = net::HttpServer::echo;
    EXPECT_EQ(site.get("/next"), "200 GET /next ");
  }
}

TEST_CASE("a program that does not know WebSocket, or accepts it with a wrong key, is none") {
  for (const int status : {200, 101}) {
    Site site;
    site.connect(2);
    site.server.handle = nullptr;
    site.server.on_head = [&](net::HttpRecord& one) {
      net::HttpResponse head{.status = status, .headers = {}, .body = {}};
      head.headers.add("Sec-WebSocket-Accept", "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
      one.stream->answer(std::move(head), status == 200);
    };
    REQUIRE(site.two.until([&] { return site.caller->knows_upgrades(); }));
    net::HttpRequest head = net::http_request("GET", "/socket");
    head.upgrade = "websocket";
    const auto one = site.ask(std::move(head));
    REQUIRE(site.two.until([&] { return one->over(); }));
    EXPECT_EQ(one->answer.status, 502);
  }
}

TEST_CASE("a silent client rests, is listed as before, and is served, let go or drained as if it had not") {
  Site site;
  EXPECT_EQ(site.get("/1"), "200 GET /1 ");
  site.await_rest();
  const MonoTime woken = site.two.loop.now();
  EXPECT_EQ(site.answer(net::http_request("POST", "/2"), std::string(100'000, 'x')).size(), 100'012u);
  site.await_rest();
  EXPECT_GE(site.two.loop.now() - woken, seconds(2));  // twice as long as at first
  auto first = std::move(site.caller);
  site.connect();
  site.await_rest();
  site.caller.reset();
  REQUIRE(site.two.until([&] { return site.two.a.closed("outbound", "CONNECTED") == 1; }));
  std::optional<model::LiveConnections> found;
  site.two.a.proxy->list_connections({}, site.two.loop.ref(), [&](model::LiveConnections all) { found = std::move(all); });
  REQUIRE(site.two.until([&] { return found.has_value(); }));
  EXPECT((found->connections.at(0).requests == 2 && found->connections.at(0).sent == 100'000));
  bool drained = false;
  site.two.a.proxy->drain(site.two.loop.now() + hours(1), site.two.loop.ref(), [&] { drained = true; });
  REQUIRE(site.two.until([&] { return drained && site.client.closed; }));
  EXPECT(site.two.a.conserved());
}

TEST_CASE("a connection between two requests goes on in the next process") {
  Site site;
  EXPECT_EQ(site.get("/1"), "200 GET /1 ");
  SUBCASE("at once") {}
  SUBCASE("from its rest") { site.await_rest(); }
  std::optional<std::vector<HandedConnection>> handed;
  site.two.a.proxy->hand_over(site.two.loop.now() + seconds(1), site.two.loop.ref(), [&](std::vector<HandedConnection> all) { handed = std::move(all); });
  REQUIRE(site.two.until([&] { return handed.has_value(); }));
  REQUIRE_EQ(handed->size(), 1u);
  Host next(site.two.loop, site.two.pool, site.two.authority, 31);
  next.proxy->take_over(std::move(*handed));
  next.next = site.two.a.next;
  next.ids = site.two.a.ids;
  next.publish();
  EXPECT_EQ(site.get("/2"), "200 GET /2 ");
  EXPECT_FALSE(site.client.closed);
  EXPECT(next.conserved());
}

TEST_CASE("the longest head that a client may send passes between hosts; a host or a length that no program takes blames no instance") {
  Site site;
  net::HttpRequest head = net::http_request("GET", "/" + std::string(16'000, 'p'));
  for (int n = 0; n < 200; ++n) head.headers.add(fmt::format("x-{}", n), std::string(470, 'v'));
  EXPECT_EQ(site.answer(std::move(head)).substr(0, 4), "200 ");
  for (const auto& [name, value] : {std::pair<std::string, std::string>("Host", std::string(300, 'h')), {"Host", "a,for=10.0.0.1"}, {"Content-Length", "9223372036854775808"}}) {
    site.connect();
    head = net::http_request("POST", "/");
    head.headers.set(name, value);
    net::HttpRecord one;
    one.stream = site.caller->request(std::move(head), false, one);
    REQUIRE(site.two.until([&] { return one.over(); }));
    EXPECT_EQ(one.answer.status, 400);
  }
  EXPECT_EQ(site.two.a.metric("meshd_proxy_attempt_failures_total"), 0);
}

TEST_CASE("a client gets one 100 Continue from an HTTP/2 application that sends it late or never") {
  for (const bool sends_late : {false, true}) {
    CAPTURE(sends_late);
    Site site;
    run_http(site.two.b, "db-1", site.program.where(), "db", model::Protocol::Http2);
    site.two.b.publish();
    net::HttpRecord one;
    one.stream = site.caller->request(
        net::http_request("PUT", "/", {{"expect", "100-continue"}, {"content-length", "4"}}), false, one);
    REQUIRE(site.two.until([&] { return one.informational.status == 100 && !site.server.requests.empty(); }));
    one.informational.status = 0;
    if (sends_late)
      site.server.requests[0]->stream->answer({.status = 100, .headers = {}, .body = {}}, false);
    one.stream->send("body");
    one.stream->end({});
    REQUIRE(site.two.until([&] { return one.over(); }));
    EXPECT_EQ(one.body, "PUT / body");
    EXPECT_EQ(one.informational.status, 0);
  }
}

TEST_CASE("the agent closes an idle HTTP/2 connection to a web server, which would otherwise do so first") {
  Site site;
  run_http(site.two.b, "db-1", site.program.where(), "db", model::Protocol::Http2);
  site.two.b.publish();
  EXPECT_EQ(site.get("/"), "200 GET / ");
  REQUIRE(site.two.until([&] { return site.server.closed.has_value(); }));
  EXPECT_EQ(site.get("/again"), "200 GET /again ");
}

TEST_CASE("an open request is rechecked once its intention is compiled, and not before") {
  Site site;
  site.server.handle = [](net::HttpRecord&) {};
  const auto held = site.ask(net::http_request("GET", "/held/1"));
  REQUIRE(site.two.until([&] { return !site.server.requests.empty(); }));
  model::Intention rule = intention("rule-2", "web", "db", model::IntentionAction::Deny);
  rule.permissions.emplace_back().http.path_regex = "/not-held/.+";
  Host& host = site.two.b;
  const RegexPrograms programs = regexes_of(&rule, [&](const auto& one) { host.rules({one}, model::IntentionAction::Deny); });
  host.next.compiling = table_of<CompilingServices>({{"db", 1}});
  host.publish();
  EXPECT_FALSE(are_compiled(programs));
  EXPECT_FALSE(held->over());
  for (const auto& program : programs) program->compile();
  host.next.compiling = nullptr;
  host.publish();
  EXPECT(site.two.until([&] { return held->over(); }));
}

}  // namespace mesh::proxy::http_test
