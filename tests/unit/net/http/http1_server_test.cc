#include "net/http/server.h"

#include <functional>

#include "base/os/file.h"
#include "net/http/clients.h"
#include "tests/unit/net/http/http_fixture.h"

namespace mesh::net::http1_server_test {

// Routes by path: what each does is what the test cases need.
struct TestHandler final : HttpHandler, HttpBodySink {
  BodyPlan body_plan(const HttpRequest& request) override {
    if (request.path() == "/stream") return {BodyPlan::How::Stream, 1 << 24};
    if (request.path() == "/small") return {BodyPlan::How::Collect, 10};
    return {};
  }
  void handle(HttpRequest request, const HttpPeer& peer, std::unique_ptr<HttpExchange> exchange) override {
    paths.emplace_back(request.path());
    last_peer = peer;
    if (request.path() == "/park") {
      parked.push_back(std::move(exchange));
      HttpExchange* self = parked.back().get();
      self->set_on_closed([this, self] {
        ++closed;
        std::erase_if(parked, [self](const auto& one) { return one.get() == self; });
      });
      return;
    }
    if (request.path() == "/stream") {
      exchange->set_body_sink(this);
      streaming = std::move(exchange);
      return;
    }
    if (request.path() == "/drop") return;
    if (request.path() == "/chunks") {
      exchange->start({});
      exchange->write("one");
      exchange->write("");
      exchange->write("two");
      return exchange->end();
    }
    if (request.path() == "/large") {
      HttpResponse response;
      response.body.assign(32 << 20, 'L');
      return exchange->reply(std::move(response));
    }
    exchange->reply(text_response(200, request.method_text + " " + std::string(request.path()) + " " + request.body));
  }
  void on_body(ByteView piece) override { streamed.append(piece); }
  void on_body_end() override {
    streaming->reply(text_response(200, std::to_string(streamed.size())));
    streaming.reset();
  }

  std::vector<std::string> paths;
  std::vector<std::unique_ptr<HttpExchange>> parked;
  std::unique_ptr<HttpExchange> streaming;
  Bytes streamed;
  HttpPeer last_peer;
  int closed = 0;
};

// A client that sends bytes as they are given.
struct RawClient {
  RawClient(Loop& on_loop, const Endpoint& to) : loop(on_loop) {
    StreamConnect connect(loop, to, {.deadline = loop.now() + kTestPatience}, [this](auto result) {
      REQUIRE(result.ok());
      stream = std::move(*result);
    });
    REQUIRE(wait_for(loop, [this] { return stream != nullptr; }));
    stream->set_observer(&at);
    stream->resume_reading();
  }
  void send(std::string_view text) { stream->write(text); }
  // Waits until the text has been received; gives all that was received.
  const std::string& until(std::string_view text) {
    const bool found = wait_for(loop, [&] { return at.received.find(text) != std::string::npos; });
    CAPTURE(at.received);
    REQUIRE(found);
    return at.received;
  }
  void until_answered(std::string_view request) {
    send(request);
    until("HTTP/1.1 200 ");
  }
  const std::string& until_closed() {
    const bool over = wait_for(loop, [&] { return at.ended || at.failure.has_value(); });
    CAPTURE(at.received);
    REQUIRE(over);
    return at.received;
  }

  Loop& loop;
  RecordingObserver at;
  std::unique_ptr<Stream> stream;
};

struct ServerFixture {
  explicit ServerFixture(const HttpServerLimits& with = {}) : limits(with), server(loop, handler, limits) {
    REQUIRE(server.listen(any_loopback_port()).ok());
  }
  RawClient connect() { return {loop, server.endpoints().front()}; }
  // Sends one message on its own connection and gives the answer up to the close.
  std::string closed_with(std::string_view text) {
    RawClient client = connect();
    client.send(text);
    return client.until_closed();
  }

  Loop loop{"test"};
  TestHandler handler;
  HttpServerLimits limits;
  HttpOriginServer server;
};

const std::string kGet = "GET /hello HTTP/1.1\r\nHost: a\r\n\r\n";

bool contains(std::string_view text, std::string_view part) { return text.find(part) != text.npos; }

TEST_CASE("http server: requests on one connection are answered one by one") {
  ServerFixture f;
  RawClient client = f.connect();
  client.send(kGet);
  const std::string first = client.until("GET /hello \n");
  EXPECT(first.starts_with("HTTP/1.1 200 OK\r\nDate: "));
  EXPECT(contains(first, "\r\nContent-Length: 12\r\n"));
  EXPECT_FALSE(contains(first, "Connection:"));
  client.send("POST /p HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\nabc");
  client.until("POST /p abc\n");
  client.send("POST /c HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n");
  client.until("POST /c abc\n");
  EXPECT_EQ(f.server.connections(), 1u);
}

TEST_CASE("http server: pipelined requests are answered in order, also behind a parked one") {
  ServerFixture f;
  RawClient client = f.connect();
  std::string many;
  for (int n = 0; n < 200; ++n) many += "GET /n" + std::to_string(n) + " HTTP/1.1\r\nHost: a\r\n\r\n";
  client.send(many);
  client.until("GET /n199 \n");
  REQUIRE_EQ(f.handler.paths.size(), 200u);
  for (std::size_t n = 0; n < 200; ++n) EXPECT_EQ(f.handler.paths[n], "/n" + std::to_string(n));
  f.handler.paths.clear();
  client.send("GET /park HTTP/1.1\r\nHost: a\r\n\r\nGET /after HTTP/1.1\r\nHost: a\r\n\r\n");
  REQUIRE(wait_for(f.loop, [&] { return f.handler.parked.size() == 1; }));
  settle(f.loop);
  EXPECT_EQ(f.handler.paths.size(), 1u);
  f.handler.parked.front()->reply(text_response(200, "unparked"));
  EXPECT_EQ(f.handler.paths.size(), 1u);  // not inside the call
  const std::string& text = client.until("GET /after \n");
  EXPECT_LT(text.find("unparked"), text.find("GET /after"));
}

TEST_CASE("http server: a parked request hears that its peer has gone") {
  ServerFixture f;
  for (const bool reset : {false, true}) {
    f.handler.closed = 0;
    RawClient client = f.connect();
    client.send("GET /park HTTP/1.1\r\nHost: a\r\n\r\n");
    REQUIRE(wait_for(f.loop, [&] { return f.handler.parked.size() == 1; }));
    if (reset)
      client.stream->reset();
    else
      client.stream.reset();
    REQUIRE(wait_for(f.loop, [&] { return f.handler.closed == 1; }));
    EXPECT(f.handler.parked.empty());
    REQUIRE(wait_for(f.loop, [&] { return f.server.connections() == 0; }));
  }
}

TEST_CASE("http server: a pipelined request that parks after the peer's end hears of that end") {
  ServerFixture f;
  RawClient client = f.connect();
  const std::string park = "GET /park HTTP/1.1\r\nHost: a\r\n\r\n";
  client.send(park + park);
  REQUIRE(wait_for(f.loop, [&] { return f.handler.parked.size() == 1; }));
  f.handler.parked.front()->set_on_closed([] {});  // this one answers all the same
  client.stream->shutdown_write();
  settle(f.loop);
  f.handler.parked.front()->reply(text_response(200, "first"));
  client.until("first\n");
  REQUIRE(wait_for(f.loop, [&] { return f.handler.closed == 1; }));
  client.until_closed();
}

TEST_CASE("http server: a half-closed client still gets its answers") {
  ServerFixture f;
  RawClient client = f.connect();
  client.send(kGet + kGet);
  client.stream->shutdown_write();
  const std::string& text = client.until_closed();
  EXPECT_NE(text.find("GET /hello \n"), text.rfind("GET /hello \n"));
  REQUIRE(wait_for(f.loop, [&] { return f.server.connections() == 0; }));
}

TEST_CASE("http server: HEAD has the length and no body, HTTP/1.0 closes") {
  ServerFixture f;
  const std::string head = f.closed_with("HEAD /h HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
  EXPECT(contains(head, "Content-Length: 9\r\n"));
  EXPECT(contains(head, "Connection: close\r\n"));
  EXPECT(head.ends_with("\r\n\r\n"));
  EXPECT(f.closed_with("GET /x HTTP/1.0\r\n\r\n").ends_with("GET /x \n"));
  EXPECT(f.closed_with("GET /chunks HTTP/1.0\r\n\r\n").ends_with("\r\n\r\nonetwo"));
}

TEST_CASE("http server: an answer in pieces is chunked") {
  ServerFixture f;
  RawClient client = f.connect();
  client.send("GET /chunks HTTP/1.1\r\nHost: a\r\n\r\n");
  const std::string& text = client.until("0\r\n\r\n");
  EXPECT(contains(text, "Transfer-Encoding: chunked\r\n\r\n3\r\none\r\n3\r\ntwo\r\n0\r\n\r\n"));
}

TEST_CASE("http server: a large answer reaches a slow reader whole and the next request waits for it") {
  ServerFixture f;
  RawClient client = f.connect();
  client.stream->pause_reading();
  client.send("GET /large HTTP/1.1\r\nHost: a\r\n\r\n" + kGet);
  REQUIRE(wait_for(f.loop, [&] { return !f.handler.paths.empty(); }));
  settle(f.loop);
  EXPECT_EQ(f.handler.paths.size(), 1u);
  client.stream->resume_reading();
  const std::string& text = client.until("GET /hello \n");
  EXPECT_GE(text.size(), 32u << 20);
}

TEST_CASE("http server: Expect: 100-continue is answered before the body is sent") {
  ServerFixture f;
  RawClient client = f.connect();
  client.send("PUT /e HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\nExpect: 100-continue\r\n\r\n");
  client.until("HTTP/1.1 100 Continue\r\n\r\n");
  client.send("abc");
  client.until("PUT /e abc\n");
  EXPECT(f.closed_with("PUT /e HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\nExpect: tea\r\n\r\nabc")
             .starts_with("HTTP/1.1 417 "));
  EXPECT(f.closed_with("PUT /small HTTP/1.1\r\nHost: a\r\nContent-Length: 30\r\nExpect: 100-continue\r\n\r\n")
             .starts_with("HTTP/1.1 413 "));
}

TEST_CASE("http server: a body over its limit is refused with 413") {
  ServerFixture f;
  EXPECT(f.closed_with("PUT /small HTTP/1.1\r\nHost: a\r\nContent-Length: 11\r\n\r\n01234567890")
             .starts_with("HTTP/1.1 413 "));
  const std::string chunked =
      f.closed_with("PUT /small HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\nb\r\n01234567890\r\n0\r\n\r\n");
  EXPECT(chunked.starts_with("HTTP/1.1 413 "));
  EXPECT(contains(chunked, "Connection: close\r\n"));
  EXPECT(f.handler.paths.empty());
}

TEST_CASE("http server: malformed requests get their status and the connection closes") {
  ServerFixture f;
  const std::pair<const char*, const char*> cases[] = {
      {"GET / HTTP/1.1\r\n\r\n", "400"},
      {"GET / HTTP/1.1\nHost: a\n\n", "400"},
      {"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", "400"},
      {"GET / HTTP/2.0\r\nHost: a\r\n\r\n", "505"},
      {"PROPFIND / HTTP/1.1\r\nHost: a\r\n\r\n", "501"},
      {"\x16\x03\x01\x02", "400"},
  };
  for (const auto& [text, status] : cases) {
    const std::string answer = f.closed_with(text);
    CAPTURE(answer);
    EXPECT(answer.starts_with(std::string("HTTP/1.1 ") + status));
    EXPECT(contains(answer, "Connection: close\r\n"));
  }
  EXPECT(f.closed_with("GET /" + std::string(20'000, 'x')).starts_with("HTTP/1.1 414 "));
  EXPECT(f.closed_with("GET / HTTP/1.1\r\nX: " + std::string(40'000, 'x')).starts_with("HTTP/1.1 431 "));
  EXPECT(f.handler.paths.empty());
  EXPECT_EQ(f.server.refused_total(), 8u);
  REQUIRE(wait_for(f.loop, [&] { return f.server.connections() == 0; }));
}

// Each server has one short limit, so that a stalled test cannot run into another.
TEST_CASE("http server: slow heads, slow bodies and idle connections are ended") {
  ServerFixture heads(HttpServerLimits{.head_time_max = milliseconds(20)});
  EXPECT(heads.closed_with("GET / HTTP/1.1\r\nHo").starts_with("HTTP/1.1 408 "));

  ServerFixture bodies(HttpServerLimits{.body_time_max = milliseconds(20)});
  EXPECT(bodies.closed_with("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nab")
             .starts_with("HTTP/1.1 408 "));

  ServerFixture idle(HttpServerLimits{.idle_time_max = milliseconds(20)});
  EXPECT_EQ(idle.closed_with(""), "");
  EXPECT_EQ(idle.closed_with("\r\n"), "");
  REQUIRE(wait_for(idle.loop, [&] { return idle.server.connections() == 0; }));
}

TEST_CASE("http server: a connection is not idle while its request is parked") {
  constexpr Duration kIdleTime = milliseconds(50);
  ServerFixture f(HttpServerLimits{.idle_time_max = kIdleTime, .linger_time_max = milliseconds(20)});
  const MonoTime start = f.loop.now();
  RawClient client = f.connect();
  const auto closed = [&] { return client.at.ended || client.at.failure.has_value(); };
  client.send("GET /park HTTP/1.1\r\nHost: a\r\n\r\n");
  REQUIRE(wait_for(f.loop, [&] { return !f.handler.paths.empty() || closed(); }));
  if (f.handler.paths.empty()) {  // the process stalled before the server could read the request
    EXPECT(f.loop.now() - start >= kIdleTime);
    return;
  }
  REQUIRE_FALSE(f.loop.run_until(closed, 3 * kIdleTime));
  f.handler.parked.front()->reply(text_response(200, "late"));
  EXPECT(contains(client.until_closed(), "late\n"));
  client.stream.reset();
  REQUIRE(wait_for(f.loop, [&] { return f.server.connections() == 0; }));
}

TEST_CASE("http server: connections over the limit wait for a place") {
  ServerFixture f(HttpServerLimits{.connections_max = 2});
  std::vector<std::unique_ptr<RawClient>> clients;
  for (int n = 0; n < 3; ++n) clients.push_back(std::make_unique<RawClient>(f.loop, f.server.endpoints().front()));
  for (auto& client : clients) client->send(kGet);
  clients[0]->until("GET /hello");
  clients[1]->until("GET /hello");
  settle(f.loop);
  EXPECT(clients[2]->at.received.empty());
  EXPECT_EQ(f.server.connections(), 2u);
  clients[0].reset();
  clients[2]->until("GET /hello");
}

TEST_CASE("http server: a client may hold as many connections as are free for others, then it is told so") {
  ServerFixture f(HttpServerLimits{.connections_max = 6, .connections_per_client_max = 6, .linger_time_max = milliseconds(20)});
  std::vector<std::unique_ptr<RawClient>> clients;
  for (int n = 0; n < 3; ++n) clients.push_back(std::make_unique<RawClient>(f.loop, f.server.endpoints().front()));
  for (auto& client : clients) client->send(kGet);
  for (auto& client : clients) client->until("GET /hello");
  const std::string refused = f.closed_with(kGet);
  EXPECT(refused.starts_with("HTTP/1.1 429 "));
  EXPECT(contains(refused, fmt::format("uid {}", geteuid())));
  EXPECT_EQ(f.server.refused_connections_total(), 1u);
  EXPECT_EQ(f.handler.paths.size(), 3u);
  clients.pop_back();
  REQUIRE(wait_for(f.loop, [&] { return f.server.connections() == 2; }));
  f.connect().until_answered(kGet);
}

TEST_CASE("http clients: a user is one client wherever it comes from, a network of IPv6 likewise, and all share what there is") {
  const HttpServerLimits limits{.connections_max = 12, .connections_per_client_max = 5};
  Loop loop("test");
  HttpClients clients(loop, limits);
  const auto peer = [](std::string_view from, std::optional<uid_t> uid = std::nullopt) {
    HttpPeer made{.local = Endpoint::parse("10.0.0.1:8500").value(), .remote = Endpoint::parse(from).value(), .credentials = {}};
    if (uid) made.credentials = PeerCredentials{.pid = 1, .uid = *uid};
    return made;
  };
  std::vector<std::shared_ptr<HttpClients::Client>> connected;
  const auto enter = [&](const HttpPeer& who) {
    connected.emplace_back(clients.find(who))->slots.update(0, 1);
    return clients.excess(*connected.back());
  };
  for (int n = 0; n < 5; ++n) EXPECT_EQ(enter(peer("unix:/a", 33)), 0u);
  EXPECT_EQ(enter(peer("unix:/a", 33)), 1u);             // over its own limit
  EXPECT_EQ(enter(peer("[fd00::1]:1")), 0u);
  EXPECT_EQ(enter(peer("[fd00::2]:1")), 0u);
  EXPECT_EQ(enter(peer("[fd00::3]:1")), 0u);             // 9 of 12 are taken, 3 by this one
  EXPECT_EQ(enter(peer("[fd00::4]:1")), 1u);
  EXPECT_EQ(enter(peer("10.0.0.7:1")), 0u);
  EXPECT_EQ(enter(peer("10.0.0.8:1")), 0u);              // the last place is for who has none
  const auto user = clients.find(peer("unix:/b", 33));
  EXPECT_EQ(user->name, "uid 33 by socket");
  EXPECT_EQ(user->slots.held(), 6u);
  user->slots.update(6, 0);
  EXPECT_EQ(clients.excess(*user), 0u);                  // connections that have ended do not count
}

TEST_CASE("http clients: each has a queue of its own, in order") {
  const HttpServerLimits limits;
  Loop loop("test");
  HttpClients clients(loop, limits);
  const auto enter = [&](std::string_view from) { return clients.find({.local = {}, .remote = Endpoint::parse(from).value(), .credentials = {}}); };
  const auto first = enter("10.0.0.7:1"), second = enter("10.0.0.8:1");
  HttpClients::Client& greedy = *first;
  HttpClients::Client& modest = *second;
  clients.spend(greedy, kClientTurnTime);
  EXPECT_FALSE(clients.has_time(greedy));
  EXPECT(clients.has_time(modest));
  std::string order;
  const auto notes = [&order](char name) { return [&order, name] { return !(order += name).empty(); }; };
  for (const char name : {'a', 'b', 'c'}) clients.await_turn(greedy, kClientTurnTime, notes(name));
  clients.await_turn(modest, {}, notes('-'));
  REQUIRE(wait_for(loop, [&] { return order.size() == 4; }));
  EXPECT_EQ(order, "a-bc");
  EXPECT(clients.has_time(greedy));
}

TEST_CASE("http server: a client that sends much on many connections has its part of each turn, and all of it arrives") {
  constexpr std::size_t kSenders = 48;
  ServerFixture f;
  std::list<RawClient> senders;
  while (senders.size() < kSenders) senders.emplace_back(f.loop, f.server.endpoints().front());
  const std::string body(512 * 1024, 'b');
  for (RawClient& one : senders) one.send(fmt::format("PUT /park HTTP/1.1\r\nHost: a\r\nContent-Length: {}\r\n\r\n{}", body.size(), body));
  std::map<std::uint64_t, std::size_t> held_after;  // by turn
  REQUIRE(wait_for(f.loop, [&] {
    held_after[f.loop.turn()] = f.server.held_bytes();
    return f.handler.parked.size() == kSenders;
  }));
  std::size_t before = 0;
  for (const auto& [turn, held] : held_after) {
    EXPECT_LE(held, before + 2 * kSenders * Loop::kReadBufferBytes);  // its part of a turn, and each reads once before it queues
    before = held;
  }
  EXPECT_EQ(before, kSenders * body.size());
}

TEST_CASE("http server: pipelined requests are all answered however many there are, also behind the peer's end") {
  ServerFixture f;
  for (const std::size_t count : {65, 129, 1000}) {
    f.handler.paths.clear();
    RawClient client = f.connect();
    for (std::size_t n = 0; n < count; ++n) client.send(kGet);
    client.stream->shutdown_write();
    client.until_closed();
    EXPECT_EQ(f.handler.paths.size(), count);
  }
}

TEST_CASE("http server: long heads count as held, while they come and while they wait") {
  ServerFixture f(HttpServerLimits{.held_bytes_max = 256 * 1024});
  const std::string beginning = fmt::format("GET /park HTTP/1.1\r\nHost: a\r\nX: {}", std::string(20'000, 'x'));
  RawClient first = f.connect();
  first.send(beginning);
  REQUIRE(wait_for(f.loop, [&] { return f.server.held_bytes() > beginning.size(); }));
  first.send("\r\n\r\n");
  REQUIRE(wait_for(f.loop, [&] { return f.handler.parked.size() == 1; }));
  EXPECT(f.closed_with(beginning).starts_with("HTTP/1.1 429 "));
  f.connect().until_answered(kGet);
  f.handler.parked.front()->reply({});
  REQUIRE(wait_for(f.loop, [&] { return f.server.held_bytes() == 0; }));
}

TEST_CASE("http server: unread answers of a client are bounded, and it is told so") {
  ServerFixture f(HttpServerLimits{.held_bytes_max = 80 << 20});
  const std::string large = "GET /large HTTP/1.1\r\nHost: a\r\n\r\n";  // 32 MiB
  RawClient idle = f.connect();
  idle.stream->pause_reading();
  idle.send(large);
  REQUIRE(wait_for(f.loop, [&] { return f.server.held_bytes() != 0; }));
  EXPECT_LE(f.server.held_bytes(), 32u << 20);
  RawClient other = f.connect();
  other.send(large);
  const std::string& refused = other.until("buffer quota exceeded");
  EXPECT(refused.starts_with("HTTP/1.1 429 "));
  other.send(kGet);
  other.until("GET /hello \n");  // what is small goes on
  EXPECT_EQ(f.server.refused_for_bytes_total(), 1u);
  idle.stream->resume_reading();
  REQUIRE(wait_for(f.loop, [&] { return f.server.held_bytes() == 0; }));
  other.send(large);
  other.until("LLLL");
}

TEST_CASE("http server: request bodies count for their client until they are answered") {
  ServerFixture f(HttpServerLimits{.held_bytes_max = 200'000});
  const auto put = [](std::string_view path) { return fmt::format("PUT {} HTTP/1.1\r\nHost: a\r\nContent-Length: 80000\r\n\r\n", path); };
  RawClient parked = f.connect();
  parked.send(put("/park") + std::string(80'000, 'b'));
  REQUIRE(wait_for(f.loop, [&] { return f.handler.parked.size() == 1; }));
  EXPECT_EQ(f.server.held_bytes(), 80'000u);
  EXPECT(f.closed_with(put("/p") + std::string(80'000, 'b')).starts_with("HTTP/1.1 429 "));
  f.handler.parked.front()->reply(text_response(200, "done"));
  parked.until("done\n");
  EXPECT_EQ(f.server.held_bytes(), 0u);
}

TEST_CASE("http server: a request counts for a client that has gone, as long as the handler has it") {
  ServerFixture f(HttpServerLimits{.held_bytes_max = 200'000});
  const std::string put = "PUT /park HTTP/1.1\r\nHost: a\r\nContent-Length: 80000\r\n\r\n" + std::string(80'000, 'b');
  const auto send_and_reset = [&] {
    RawClient client = f.connect();
    client.send(put);
    REQUIRE(wait_for(f.loop, [&] { return f.handler.parked.size() == 1; }));
    f.handler.parked.front()->set_on_closed(nullptr);
    client.stream->reset();
    REQUIRE(wait_for(f.loop, [&] { return f.server.connections() == 0; }));
  };
  send_and_reset();
  EXPECT_EQ(f.server.held_bytes(), 80'000u);
  EXPECT(f.closed_with(put).starts_with("HTTP/1.1 429 "));
  f.handler.parked.clear();
  REQUIRE(wait_for(f.loop, [&] { return f.server.held_bytes() == 0; }));
  send_and_reset();  // this one outlives the server
}

TEST_CASE("http server: who asks on without reading is cut off when it holds too much") {
  ServerFixture f(HttpServerLimits{.held_bytes_max = 40 << 20});
  RawClient client = f.connect();
  client.stream->pause_reading();
  client.send("GET /large HTTP/1.1\r\nHost: a\r\n\r\n");
  REQUIRE(wait_for(f.loop, [&] { return f.server.held_bytes() != 0; }));
  client.send(kGet);
  REQUIRE(wait_for(f.loop, [&] { return f.server.connections() == 0; }));
  EXPECT_EQ(f.server.held_bytes(), 0u);
}

TEST_CASE("http server: a dropped exchange is a 500") {
  ServerFixture f;
  EXPECT(f.closed_with("GET /drop HTTP/1.1\r\nHost: a\r\n\r\n").starts_with("HTTP/1.1 500 "));
}

TEST_CASE("http server: a streamed body is taken as it comes and pausing holds the sender") {
  ServerFixture f;
  RawClient client = f.connect();
  const std::size_t size = 12 << 20;
  client.send("PUT /stream HTTP/1.1\r\nHost: a\r\nContent-Length: " + std::to_string(size) + "\r\n\r\n");
  REQUIRE(wait_for(f.loop, [&] { return f.handler.streaming != nullptr; }));
  f.handler.streaming->pause_body();
  client.stream->write(Bytes(size, 's'));
  f.loop.run_until([] { return false; }, milliseconds(20));
  EXPECT_LT(f.handler.streamed.size(), size);
  EXPECT_GT(client.stream->queued_bytes(), 0u);
  f.handler.streaming->resume_body();
  client.until(std::to_string(size) + "\n");
  EXPECT_EQ(f.handler.streamed.size(), size);
  client.send(kGet);
  client.until("GET /hello");
}

TEST_CASE("http server: a streamed body that breaks off tells the exchange") {
  ServerFixture f;
  RawClient client = f.connect();
  client.send("PUT /stream HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\nsome");
  REQUIRE(wait_for(f.loop, [&] { return f.handler.streamed == "some"; }));
  bool closed = false;
  f.handler.streaming->set_on_closed([&] { closed = true; });
  client.stream.reset();
  REQUIRE(wait_for(f.loop, [&] { return closed; }));
  EXPECT_FALSE(f.handler.streaming->connected());
  f.handler.streaming->reply(text_response(200, "nobody"));
}

TEST_CASE("http server: an answer to half a body closes the connection") {
  ServerFixture f;
  RawClient client = f.connect();
  client.send("PUT /stream HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\nsome");
  REQUIRE(wait_for(f.loop, [&] { return f.handler.streamed == "some"; }));
  f.handler.streaming->reply(text_response(403, "no"));
  EXPECT(contains(client.until_closed(), "Connection: close\r\n"));
}

TEST_CASE("http server: works over a unix socket and knows the caller") {
  Loop loop("test");
  auto dir = TempDir::make("net-test");
  REQUIRE(dir.ok());
  TestHandler handler;
  HttpOriginServer server(loop, handler);
  REQUIRE(server.listen(UnixPath{dir->file("agent.sock")}).ok());
  RawClient client(loop, server.endpoints().front());
  client.send(kGet);
  client.until("GET /hello");
  REQUIRE(handler.last_peer.credentials.has_value());
  EXPECT_EQ(handler.last_peer.credentials->pid, getpid());
}

TEST_CASE("http server: stop refuses, lets the running finish and then forces") {
  ServerFixture f;
  RawClient idle = f.connect();
  RawClient finishing = f.connect();
  RawClient stuck = f.connect();
  idle.send(kGet);
  idle.until("GET /hello");
  finishing.send("GET /park HTTP/1.1\r\nHost: a\r\n\r\n");
  REQUIRE(wait_for(f.loop, [&] { return f.handler.parked.size() == 1; }));
  stuck.send("GET /park HTTP/1.1\r\nHost: a\r\n\r\n");
  REQUIRE(wait_for(f.loop, [&] { return f.handler.parked.size() == 2; }));
  const Endpoint where = f.server.endpoints().front();
  bool stopped = false;
  f.server.stop(f.loop.now() + milliseconds(100), [&] { stopped = true; });
  idle.until_closed();
  EXPECT_FALSE(stopped);
  bool refused = false;
  StreamConnect late(f.loop, where, {.deadline = f.loop.now() + kTestPatience},
                     [&](auto result) { refused = !result.ok(); });
  REQUIRE(wait_for(f.loop, [&] { return refused; }));
  f.handler.parked.front()->reply(text_response(200, "finished"));
  EXPECT(contains(finishing.until_closed(), "Connection: close\r\n"));
  EXPECT(contains(finishing.at.received, "finished\n"));
  REQUIRE(wait_for(f.loop, [&] { return stopped; }));
  EXPECT_EQ(f.handler.closed, 1);
  EXPECT_EQ(f.server.connections(), 0u);
  stuck.until_closed();
}

TEST_CASE("http server: destroyed with open connections it tells their exchanges") {
  Loop loop("test");
  TestHandler handler;
  auto server = std::make_unique<HttpOriginServer>(loop, handler);
  REQUIRE(server->listen(any_loopback_port()).ok());
  RawClient client(loop, server->endpoints().front());
  client.send("GET /park HTTP/1.1\r\nHost: a\r\n\r\n");
  REQUIRE(wait_for(loop, [&] { return handler.parked.size() == 1; }));
  server.reset();
  EXPECT_EQ(handler.closed, 1);
  client.until_closed();
}

struct Http2Client final : HttpClientObserver {
  explicit Http2Client(ServerFixture& f) : loop(f.loop), session(ask_by_http2(std::move(f.connect().stream), {}, *this)) {}
  void on_closed(const Status&) override { closed = true; }
  HttpRecord& start(const std::string& method, const std::string& target, std::vector<HttpHeaders::Field> headers = {}) {
    HttpRecord& call = calls.emplace_back();
    call.stream = session->request(http_request(method, target, std::move(headers)), method != "PUT", call);
    return call;
  }
  HttpRecord& put(const std::string& target, std::size_t bytes) {
    HttpRecord& call = start("PUT", target);
    call.stream->send(Bytes(bytes, 'b'));
    call.stream->end({});
    return call;
  }
  int status(const HttpRecord& call) {
    REQUIRE(wait_for(loop, [&] { return call.over(); }));
    return call.answer.status;
  }

  Loop& loop;
  std::unique_ptr<HttpClientSession> session;
  std::list<HttpRecord> calls;
  bool closed = false;
};

TEST_CASE("http server: HTTP/2 requests complete while another one blocks") {
  ServerFixture f;
  Http2Client client(f);
  const HttpRecord& blocked = client.start("GET", "/park");
  for (const auto& [method, path, body] : {std::array{"GET", "/chunks", "onetwo"}, {"GET", "/a", "GET /a \n"}, {"HEAD", "/a", ""}, {"HEAD", "/chunks", ""}}) {
    const HttpRecord& call = client.start(method, path);
    EXPECT_EQ(client.status(call), 200);
    EXPECT(call.ended);
    EXPECT(call.answer.headers.get("date").has_value());
    EXPECT_EQ(call.body, body);
  }
  EXPECT_EQ(client.status(client.start("GET", "/drop")), 500);
  EXPECT_EQ(client.status(client.put("/small", 11)), 413);
  EXPECT_EQ(client.status(client.start("GET", "/" + std::string(20'000, 'x'))), 414);
  EXPECT_EQ(client.status(client.start("GET", "/", {{"x", std::string(40'000, 'x')}})), 431);
  EXPECT_FALSE(blocked.over());
}

TEST_CASE("http server: HTTP/2 streams share the connection quota with HTTP/1") {
  ServerFixture f(HttpServerLimits{.connections_per_client_max = 3});
  Http2Client client(f);
  for (int n = 0; n < 3; ++n) client.start("GET", "/park");
  REQUIRE(wait_for(f.loop, [&] { return f.handler.parked.size() == 3; }));
  EXPECT_EQ(client.status(client.start("GET", "/a")), 429);
  EXPECT(f.closed_with(kGet).starts_with("HTTP/1.1 429 "));
  client.calls.pop_front();
  REQUIRE(wait_for(f.loop, [&] { return f.handler.closed == 1 && f.server.connections() == 1; }));
  EXPECT_EQ(client.status(client.start("GET", "/a")), 200);
}

TEST_CASE("http server: malformed HTTP/2 requests cannot hold slots beyond the connection quota") {
  using namespace std::string_literals;
  ServerFixture f(HttpServerLimits{.connections_per_client_max = 2, .read_time_max = hours(1)});
  // With a window of zero, the error responses keep their streams open.
  std::string frames = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\6\4\0\0\0\0\0\0\4\0\0\0\0"s;
  for (int id = 1; id < 400; id += 2) {
    frames += "\0\0\12\1\5\0\0"s + static_cast<char>(id >> 8) + static_cast<char>(id);
    frames += "\2\3get\x86\x84\1\1a";  // a lowercase method
  }
  f.closed_with(frames);
  EXPECT_EQ(f.server.refused_connections_total(), 1u);
  f.connect().until_answered(kGet);
}

TEST_CASE("http server: hundreds of blocking queries leave room on their HTTP/2 connection") {
  ServerFixture f;
  Http2Client client(f);
  for (int n = 0; n < 300; ++n) client.start("GET", "/park");
  REQUIRE(wait_for(f.loop, [&] { return f.handler.parked.size() == 300; }));
  EXPECT_EQ(client.status(client.start("GET", "/a")), 200);
}

TEST_CASE("http server: HTTP/2 bodies and headers count against the buffer quota") {
  ServerFixture f(HttpServerLimits{.held_bytes_max = 200'000});
  Http2Client client(f);
  client.put("/park", 80'000);
  REQUIRE(wait_for(f.loop, [&] { return f.handler.parked.size() == 1; }));
  EXPECT_EQ(f.server.held_bytes(), 80'000u);
  EXPECT_EQ(client.status(client.put("/park", 80'000)), 429);
  EXPECT_EQ(client.status(client.start("GET", "/park", {{"x", std::string(12'000, 'x')}})), 429);
  client.calls.clear();
  REQUIRE(wait_for(f.loop, [&] { return f.server.held_bytes() == 0; }));
}

TEST_CASE("http server: a response held back by HTTP/2 flow control counts against both quotas") {
  ServerFixture f(HttpServerLimits{.connections_per_client_max = 2, .held_bytes_max = 80 << 20});
  Http2Client client(f);
  client.start("GET", "/large").consuming = false;
  EXPECT_EQ(client.status(client.start("GET", "/large")), 429);
  EXPECT_EQ(f.server.refused_for_bytes_total(), 1u);
  client.start("GET", "/park");
  EXPECT_EQ(client.status(client.start("GET", "/a")), 429);
  EXPECT_EQ(f.server.refused_connections_total(), 1u);
  client.calls.clear();
  REQUIRE(wait_for(f.loop, [&] { return f.server.held_bytes() == 0; }));
}

TEST_CASE("http server: slow HTTP/2 bodies, readers and headers time out") {
  using namespace std::string_view_literals;
  ServerFixture bodies(HttpServerLimits{.body_time_max = milliseconds(20)});
  Http2Client sender(bodies);
  for (int n = 0; n < 2; ++n) sender.start("PUT", "/a");
  for (const HttpRecord& call : sender.calls) EXPECT_EQ(sender.status(call), 408);

  ServerFixture readers(HttpServerLimits{.read_time_max = milliseconds(20)});
  Http2Client reader(readers);
  reader.start("GET", "/large").consuming = false;
  REQUIRE(wait_for(readers.loop, [&] { return reader.closed; }));
  EXPECT_EQ(readers.server.held_bytes(), 0u);

  ServerFixture headers(HttpServerLimits{.head_time_max = milliseconds(20)});
  RawClient raw = headers.connect();
  raw.send("PR");
  settle(headers.loop);
  raw.send("I * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0\0\0\1\1\0\0\0\0\1\x82"sv);  // no END_HEADERS
  EXPECT_FALSE(raw.until_closed().starts_with("HTTP/1.1"));
}

TEST_CASE("http server: a paused HTTP/2 upload holds one window and blocks no other stream") {
  ServerFixture f;
  Http2Client client(f);
  HttpRecord& upload = client.start("PUT", "/stream");
  REQUIRE(wait_for(f.loop, [&] { return f.handler.streaming != nullptr; }));
  f.handler.streaming->pause_body();
  upload.stream->send(Bytes(4 << 20, 's'));
  upload.stream->end({});
  REQUIRE(wait_for(f.loop, [&] { return f.server.held_bytes() == Http2Options{}.stream_window_bytes; }));
  EXPECT_EQ(client.status(client.start("GET", "/a")), 200);
  EXPECT(f.handler.streamed.empty());
  f.handler.streaming->resume_body();
  EXPECT_EQ(client.status(upload), 200);
  EXPECT_EQ(f.handler.streamed.size(), 4u << 20);
}

TEST_CASE("http server: stop sends GOAWAY and lets HTTP/2 requests finish") {
  ServerFixture f;
  Http2Client client(f);
  const HttpRecord& call = client.start("GET", "/park");
  REQUIRE(wait_for(f.loop, [&] { return f.handler.parked.size() == 1; }));
  bool stopped = false;
  f.server.stop(f.loop.now() + hours(1), [&] { stopped = true; });
  REQUIRE(wait_for(f.loop, [&] { return !client.session->free(); }));
  f.handler.parked.front()->reply(text_response(200, "done"));
  EXPECT_EQ(client.status(call), 200);
  REQUIRE(wait_for(f.loop, [&] { return stopped; }));
}

TEST_CASE("http server: an upgrade offer is ignored and the target arrives unchanged") {
  ServerFixture f;
  RawClient client = f.connect();
  client.send("GET /a#b HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n" + kGet);
  EXPECT(contains(client.until("GET /hello"), "GET /a#b \n"));
}

TEST_CASE("an upgraded connection leaves the server, unless its client has sent more already") {
  ServerFixture f;
  const std::string request = "GET /park HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: test/1\r\n\r\n";
  RawClient client = f.connect();
  client.send(request);
  REQUIRE(wait_for(f.loop, [&] { return f.handler.parked.size() == 1; }));
  HandedStream upgraded = f.handler.parked[0]->upgrade("test/1").value();
  EXPECT_EQ(client.until("\r\n\r\n"), "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: test/1\r\n\r\n");
  EXPECT_EQ(f.server.connections(), 0U);
  const auto stream = take_over(f.loop, std::move(upgraded)).value();
  stream->write("raw");
  client.until("\r\n\r\nraw");

  RawClient hasty = f.connect();
  hasty.send(request + "early");
  REQUIRE(wait_for(f.loop, [&] { return f.handler.parked.size() == 2; }));
  EXPECT_EQ(f.handler.parked[1]->upgrade("test/1").error().code, Code::Invalid);
  EXPECT_EQ(f.server.connections(), 1U);
}

}  // namespace mesh::net::http1_server_test
