#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include "base/text/base64.h"
#include "net/http/grpc_web.h"
#include "net/http/pool.h"
#include "net/http/stream.h"
#include "net/http/websocket.h"
#include "net/rpc/rpc_grpc.h"
#include "tests/unit/net/http2/http2_frames.h"
#include "tests/unit/net/http/http_fixture.h"
#include "tests/unit/net/memory_stream.h"

namespace mesh::net::http_stream_test {

using Client = HttpClientRecord;

// A connection between two ends that speak this version.
struct Connection {
  explicit Connection(int version, const Http1ServerOptions& options = {}) {
    StreamPair pair(loop);
    serving = version == 1 ? serve_http1(std::move(pair.b), options, server) : serve_http2(std::move(pair.b), http2_options_for_passing_on(), server);
    asking = version == 1 ? ask_by_http1(std::move(pair.a), {}, client) : ask_by_http2(std::move(pair.a), {}, client);
  }
  std::unique_ptr<HttpRecord> ask(HttpRequest head, std::optional<std::string> body = std::nullopt, HttpHeaders trailers = {}) {
    auto made = std::make_unique<HttpRecord>();
    made->stream = asking->request(std::move(head), !body, *made);
    if (body) {
      made->stream->send(*body);
      made->stream->end(std::move(trailers));
    }
    return made;
  }
  bool until(auto condition) { return wait_for(loop, condition); }

  Loop loop{"test"};
  HttpServer server;
  Client client;
  std::unique_ptr<HttpServerSession> serving;
  std::unique_ptr<HttpClientSession> asking;
};

TEST_CASE("requests and answers pass whole, one after the other, by either version") {
  for (const int version : {1, 2}) {
    CAPTURE(version);
    Connection both(version);
    for (const std::string& body : {std::string("first"), std::string(100'000, 'b')}) {
      auto one = both.ask(http_request("POST", "/a?b=c", {{"X-Kept", "yes"}}), body);
      REQUIRE(both.until([&] { return one->over(); }));
      REQUIRE_FALSE(one->reset.has_value());
      EXPECT_EQ(one->answer.status, 200);
      EXPECT(one->body == "POST /a?b=c " + body);
      const HttpRequest& seen = both.server.requests.back()->request;
      EXPECT_EQ(seen.headers.get("x-kept").value_or(""), "yes");
      EXPECT_EQ(seen.headers.get("host").value_or(""), "db.mesh");
    }
    REQUIRE(both.until([&] { return both.asking->free(); }));
    EXPECT_EQ(both.server.requests.size(), 2u);
  }
}

TEST_CASE("trailers, informational answers and answers without a body pass by either version") {
  for (const int version : {1, 2}) {
    CAPTURE(version);
    Connection both(version);
    both.server.on_head = [](HttpRecord& one) { one.stream->answer({.status = 103, .headers = {}, .body = {}}, false); };
    both.server.handle = [](HttpRecord& one) {
      HttpHeaders trailers;
      trailers.add("grpc-status", std::string(one.trailers.get("x-sum").value_or("none")));
      one.stream->answer({}, false);
      one.stream->send("x");
      one.stream->end(std::move(trailers));
    };
    HttpHeaders sum;
    sum.add("x-sum", "7");
    auto one = both.ask(http_request("POST", "/"), "body", std::move(sum));
    REQUIRE(both.until([&] { return one->over(); }));
    EXPECT_EQ(one->informational.status, 103);
    EXPECT_EQ(one->trailers.get("grpc-status").value_or(""), "7");

    both.server.on_head = nullptr;
    both.server.handle = [](HttpRecord& each) { each.stream->answer({.status = 204, .headers = {}, .body = {}}, true); };
    REQUIRE(both.until([&] { return both.asking->free(); }));
    auto empty = both.ask(http_request("GET", "/"));
    REQUIRE(both.until([&] { return empty->over(); }));
    EXPECT_EQ(empty->answer.status, 204);
    EXPECT(empty->headless_end);
  }
}

TEST_CASE("who does not read stops who writes, by either version") {
  constexpr std::size_t kPieces = 400;
  for (const int version : {1, 2}) {
    CAPTURE(version);
    Connection both(version);
    std::size_t sent = 0;
    HttpRecord* answering = nullptr;
    both.server.handle = [&](HttpRecord& one) {
      answering = &one;
      one.stream->answer({}, false);
      while (sent < kPieces) {
        ++sent;
        if (!one.stream->send(Bytes(64 * 1024, 'x'))) break;
      }
    };
    auto one = std::make_unique<HttpRecord>();
    one->consuming = false;
    one->stream = both.asking->request(http_request("GET", "/"), true, *one);
    REQUIRE(both.until([&] { return answering != nullptr; }));
    settle(both.loop, 50);
    for (int before = -1; before != answering->writable;) {  // as long as it is told to go on
      before = answering->writable;
      while (sent < kPieces && ++sent != 0 && answering->stream->send(Bytes(64 * 1024, 'x'))) {
      }
      settle(both.loop, 50);
    }
    EXPECT_LT(sent, kPieces);
    const std::size_t held = one->body.size();
    EXPECT_LT(held, std::size_t{8} << 20);
    one->consuming = true;
    one->stream->consume(held);
    answering->stream->end({});
    REQUIRE(both.until([&] { return one->over(); }));
    EXPECT_EQ(one->body.size(), sent * 64 * 1024);
  }
}

TEST_CASE("a stream that is given up breaks for the other side, by either version") {
  for (const int version : {1, 2}) {
    CAPTURE(version);
    Connection both(version);
    both.server.handle = [](HttpRecord&) {};
    auto one = both.ask(http_request("GET", "/"));
    REQUIRE(both.until([&] { return !both.server.requests.empty() && both.server.requests[0]->ended; }));
    one.reset();
    // A connection of HTTP/1.1 ends, and an answer to it fails.
    if (version == 1) both.server.requests[0]->stream->answer({}, false);
    REQUIRE(both.until([&] { return both.server.requests[0]->reset.has_value(); }));
  }
}

// ---- upgrades ----

HttpRequest websocket_request() {
  HttpRequest head = http_request("GET", "/socket", {{"Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ=="}});
  head.upgrade = "websocket";
  return head;
}

void accept_upgrade(HttpRecord& one) {
  HttpResponse head{.status = 101, .headers = {}, .body = {}};
  head.headers.add("Sec-WebSocket-Accept", websocket_accept(one.request));
  one.stream->answer(std::move(head), false);
}

TEST_CASE("behind an upgrade another protocol is spoken by either version, until each side has ended its half") {
  for (const int version : {1, 2}) {
    CAPTURE(version);
    Connection both(version);
    both.server.handle = nullptr;
    both.server.on_head = [](HttpRecord& one) {
      accept_upgrade(one);
      one.stream->send("hello");
    };
    REQUIRE(both.until([&] { return both.asking->knows_upgrades(); }));
    HttpRecord one;
    one.takes_connection = false;
    one.stream = both.asking->request(websocket_request(), true, one);
    REQUIRE(both.until([&] { return one.body == "hello"; }));
    HttpRecord& there = *both.server.requests[0];
    EXPECT_EQ(there.request.method_text, "GET");
    EXPECT_EQ(there.request.upgrade, "websocket");
    EXPECT_EQ(one.informational.status, 101);
    EXPECT_EQ(one.informational.headers.get("sec-websocket-accept").value_or(""), "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");  // RFC 6455 section 1.3
    one.stream->send("and back");
    one.stream->end({});
    REQUIRE(both.until([&] { return there.ended; }));
    EXPECT_EQ(there.body, "and back");
    there.stream->send(", still");
    there.stream->end({});
    REQUIRE(both.until([&] { return one.over(); }));
    EXPECT_EQ(one.body, "hello, still");
    EXPECT_FALSE(one.reset.has_value());
    EXPECT_FALSE(there.reset.has_value());
  }
}

TEST_CASE("who does not read stops who writes behind an upgrade, too") {
  for (const int version : {1, 2}) {
    CAPTURE(version);
    Connection both(version);
    both.server.handle = nullptr;
    both.server.on_head = accept_upgrade;
    REQUIRE(both.until([&] { return both.asking->knows_upgrades(); }));
    HttpRecord one;
    one.takes_connection = one.consuming = false;
    one.stream = both.asking->request(websocket_request(), true, one);
    REQUIRE(both.until([&] { return one.informational.status == 101; }));
    HttpRecord& there = *both.server.requests[0];
    for (int before = -1; before != there.writable; settle(both.loop, 50)) {
      before = there.writable;
      while (there.stream->send(Bytes(64 * 1024, 'x'))) {
      }
    }
    EXPECT_LT(one.body.size(), std::size_t{1} << 20);
    there.stream->end({});
    one.consuming = true;
    one.stream->consume(one.body.size());
    REQUIRE(both.until([&] { return one.over(); }));
    EXPECT(one.ended);
  }
}

TEST_CASE("an upgrade that is not accepted is answered as any request; by HTTP/2, where every 2xx would accept it, by no success") {
  for (const int version : {1, 2}) {
    CAPTURE(version);
    Connection both(version);
    both.server.handle = nullptr;
    both.server.on_head = [](HttpRecord& one) {
      one.stream->answer({}, false);
      one.stream->send("a page");
      one.stream->end({});
    };
    REQUIRE(both.until([&] { return both.asking->knows_upgrades(); }));
    const auto one = both.ask(websocket_request());
    REQUIRE(both.until([&] { return one->over(); }));
    EXPECT_EQ(one->answer.status, version == 1 ? 200 : 502);
    EXPECT_EQ(one->body, "a page");
    both.server.on_head = nullptr;
    both.server.handle = HttpServer::echo;
    REQUIRE(both.until([&] { return both.asking->free(); }));
    const auto next = both.ask(http_request("GET", "/next"));
    REQUIRE(both.until([&] { return next->over(); }));
    EXPECT_EQ(next->body, "GET /next ");
  }
}

TEST_CASE("who speaks another protocol by HTTP/2 before that is accepted loses the stream alone") {
  Connection both(2);
  both.server.handle = nullptr;
  REQUIRE(both.until([&] { return both.asking->knows_upgrades(); }));
  const auto one = both.ask(websocket_request());
  one->stream->send("early");
  REQUIRE(both.until([&] { return !both.server.requests.empty() && both.server.requests[0]->reset; }));
  EXPECT_EQ(both.server.requests[0]->reset->why.code, Code::Corrupt);
  EXPECT(both.server.requests[0]->body.empty());
  both.server.handle = HttpServer::echo;
  const auto next = both.ask(http_request("GET", "/next"));
  REQUIRE(both.until([&] { return next->over(); }));
  EXPECT_EQ(next->body, "GET /next ");
}

// ---- gRPC-Web ----

Bytes decoded(std::string_view text) {
  Bytes out;
  for (; !text.empty(); text.remove_prefix(std::min<std::size_t>(text.size(), 4))) {
    const auto group = base64_decode(text.substr(0, 4));
    REQUIRE(group.ok());
    out.append(*group);
  }
  return out;
}

struct WebClient : Connection {
  explicit WebClient(int version) : Connection(version) {
    server.on_head = [](HttpRecord& one) {
      REQUIRE(is_grpc_web(one.request));
      one.stream = as_grpc(std::move(one.stream), one.request);
      one.stream->set_observer(&one);
    };
  }
  // A byte at a time.
  std::unique_ptr<HttpRecord> call(const std::string& type, const std::string& body) {
    auto one = std::make_unique<HttpRecord>();
    one->stream = asking->request(http_request("POST", "/test.Calls/Echo", {{"Content-Type", type}}), false, *one);
    for (const char c : body) one->stream->send(ByteView(&c, 1));
    one->stream->end({});
    REQUIRE(until([&] { return one->over(); }));
    return one;
  }
};

TEST_CASE("gRPC-Web is gRPC behind it: in bytes or base64, in any pieces, with its trailers as the last frame") {
  const Bytes message = grpc_prefix(5) + "hello";
  for (const int version : {1, 2}) {
    for (const bool text : {false, true}) {
      CAPTURE(version);
      CAPTURE(text);
      WebClient client(version);
      client.server.handle = [](HttpRecord& one) {
        HttpResponse head;
        head.headers.add("Content-Type", "application/grpc+proto");
        one.stream->answer(std::move(head), false);
        one.stream->send(one.body);
        HttpHeaders trailers;
        trailers.add("Grpc-Status", "0");
        trailers.add("grpc-message", "fine");
        one.stream->end(std::move(trailers));
      };
      const std::string type = text ? "application/grpc-web-text+proto" : "application/grpc-web+proto";
      const auto one = client.call(type, text ? base64_encode(grpc_prefix(5)) + base64_encode("hello") : message);  // each with its padding
      const HttpRecord& there = *client.server.requests[0];
      EXPECT_EQ(there.request.headers.get("content-type").value_or(""), "application/grpc+proto");
      EXPECT_EQ(there.request.headers.get("te").value_or(""), "trailers");
      EXPECT_EQ(there.body, message);
      EXPECT_EQ(one->answer.headers.get("content-type").value_or(""), type);
      EXPECT(one->trailers.fields().empty());
      const std::string trailers = "grpc-status: 0\r\ngrpc-message: fine\r\n";
      EXPECT_EQ(text ? decoded(one->body) : one->body, message + Bytes("\x80\0\0\0", 4) + static_cast<char>(trailers.size()) + trailers);
    }
  }
}

TEST_CASE("a gRPC call that fails at once has its status in the head for gRPC-Web, too; what is no gRPC stays as it is") {
  WebClient client(1);
  client.server.handle = [](HttpRecord& one) {
    HttpResponse head;
    head.headers.add("Content-Type", "application/grpc");
    head.headers.add("grpc-status", "14");
    one.stream->answer(std::move(head), true);
  };
  const auto failed = client.call("application/grpc-web", "");
  EXPECT_EQ(failed->answer.headers.get("content-type").value_or(""), "application/grpc-web");
  EXPECT_EQ(failed->answer.headers.get("grpc-status").value_or(""), "14");
  EXPECT(failed->body.empty());
  client.server.handle = [](HttpRecord& one) {
    HttpResponse head{.status = 503, .headers = {}, .body = {}};
    head.headers.add("Content-Type", "text/plain");
    one.stream->answer(std::move(head), false);
    one.stream->send("busy");
    one.stream->end({});
  };
  REQUIRE(client.until([&] { return client.asking->free(); }));
  EXPECT_EQ(client.call("application/grpc-web-text", "")->body, "busy");
}

TEST_CASE("a text body of gRPC-Web that is no base64 is refused, and nobody takes it for complete") {
  for (const char* body : {"AAAAA", "AA!AAAAA"}) {
    WebClient client(2);
    const auto one = client.call("application/grpc-web-text", body);
    EXPECT_EQ(one->answer.status, 400);
    EXPECT(one->body.find("not valid base64") != std::string::npos);
    EXPECT(client.server.requests[0]->reset.has_value());
    EXPECT_FALSE(client.server.requests[0]->ended);
  }
}

// ---- HTTP/1.1 alone ----

bool acknowledged(int descriptor) {
  tcp_info info{};
  socklen_t size = sizeof info;
  return getsockopt(descriptor, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 && info.tcpi_unacked == 0;
}

TEST_CASE("a head without its body is acknowledged at once: many programs send the body only then") {
  Loop loop("test");
  StreamPair pair(loop);
  Client client;
  const auto asking = ask_by_http1(std::move(pair.a), {}, client);
  pair.b->resume_reading();
  for (int i = 0; i < 30; ++i) {  // a new connection acknowledges everything at once
    CAPTURE(i);
    HttpRecord one;
    one.stream = asking->request(http_request("GET", "/"), true, one);
    REQUIRE(wait_for(loop, [&] { return pair.at_b.received.ends_with("\r\n\r\n"); }));
    pair.at_b.received.clear();
    pair.b->write("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n");
    REQUIRE(wait_for(loop, [&] { return one.answer.status == 200; }));
    EXPECT(acknowledged(pair.b->descriptor()));
    pair.b->write("body");
    REQUIRE(wait_for(loop, [&] { return one.over(); }));
  }
}

struct RawClient {
  explicit RawClient(const Http1ServerOptions& options = {}) {
    StreamPair pair(loop);
    serving = serve_http1(std::move(pair.b), options, server);
    stream = std::move(pair.a);
    stream->set_observer(&seen);
    stream->resume_reading();
  }
  const std::string& until(std::string_view text) {
    const bool found = wait_for(loop, [&] { return seen.received.find(text) != std::string::npos; });
    CAPTURE(seen.received);
    REQUIRE(found);
    return seen.received;
  }
  Loop loop{"test"};
  HttpServer server;
  RecordingObserver seen;
  std::unique_ptr<HttpServerSession> serving;
  std::unique_ptr<Stream> stream;
};

TEST_CASE("pipelined requests are answered in their order, the last one before the end") {
  RawClient client;
  client.stream->write("GET /1 HTTP/1.1\r\nHost: a\r\n\r\nPOST /2 HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\nabcGET http://b/3 HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
  client.until("GET /3 ");
  REQUIRE(wait_for(client.loop, [&] { return client.seen.ended; }));
  EXPECT_LT(client.seen.received.find("GET /1 "), client.seen.received.find("POST /2 abc"));
  EXPECT_LT(client.seen.received.find("POST /2 abc"), client.seen.received.find("GET /3 "));
  EXPECT_EQ(client.server.requests[2]->request.headers.get("host").value_or(""), "b");
  REQUIRE(wait_for(client.loop, [&] { return client.server.closed.has_value(); }));
  EXPECT(client.server.closed->ok());
}

TEST_CASE("a malformed request is refused and the connection ends; nobody is asked") {
  for (const std::string_view request : {"GET / HTTP/1.1\r\n\r\n", "GET / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n"}) {
    RawClient client;
    client.stream->write(request);
    client.until("HTTP/1.1 400 ");
    REQUIRE(wait_for(client.loop, [&] { return client.seen.ended; }));
    EXPECT(client.server.requests.empty());
  }
}

TEST_CASE("what concerns the connection alone does not pass, nor what Connection names; what frames and addresses the message stays") {
  RawClient client;
  client.stream->write("GET / HTTP/1.1\r\nHost: a\r\nConnection: keep-alive, X-Own, Host\r\nX-Own: 1\r\nKeep-Alive: 5\r\nTE: trailers\r\nX-Kept: 1\r\n\r\n");
  client.until("GET / ");
  std::string names;
  for (const auto& [name, value] : client.server.requests[0]->request.headers.fields()) names.append(name) += " ";
  EXPECT_EQ(names, "Host TE X-Kept ");
}

TEST_CASE("a request body continues after an early response, and is never taken for the next request") {
  for (const bool abandoned : {false, true}) {
    CAPTURE(abandoned);
    RawClient client;
    client.server.on_head = [](HttpRecord& one) { one.stream->answer({.status = one.request.target == "/next" ? 204 : 413, .headers = {}, .body = {}}, true); };
    client.server.handle = nullptr;
    const std::string body = "GET /smuggled HTTP/1.1\r\nHost: a\r\n\r\n";
    client.stream->write(fmt::format("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: {}\r\n\r\n", body.size()));
    client.until("Content-Length: 0\r\n\r\n");
    if (abandoned) client.server.requests[0]->stream.reset();
    client.stream->write(body + "GET /next HTTP/1.1\r\nHost: a\r\n\r\n");
    client.until("204 No Content\r\n\r\n");
    REQUIRE_EQ(client.server.requests.size(), 2u);
    EXPECT_EQ(client.server.requests[0]->body, abandoned ? "" : body);
  }
}

TEST_CASE("a client of HTTP/1.0 gets a body that ends with the connection, or one of known length") {
  RawClient client;
  client.server.handle = [](HttpRecord& one) {
    one.stream->answer({}, false);
    one.stream->send("all");
    one.stream->end({});
  };
  client.stream->write("GET / HTTP/1.0\r\n\r\n");
  REQUIRE(wait_for(client.loop, [&] { return client.seen.ended; }));
  EXPECT(client.seen.received.ends_with("\r\n\r\nall"));
  EXPECT_EQ(client.seen.received.find("chunked"), std::string::npos);
}

TEST_CASE("a held connection goes on elsewhere with what its client has sent already") {
  RawClient client;
  client.server.handle = [](HttpRecord&) {};
  client.stream->write("GET /1 HTTP/1.1\r\nHost: a\r\n\r\n");
  REQUIRE(wait_for(client.loop, [&] { return !client.server.requests.empty() && client.server.requests[0]->ended; }));
  client.serving->hold(kNever);
  EXPECT_FALSE(client.serving->release().has_value());
  client.stream->write("GET /2 HTTP/1.1\r\nHost: a\r\n\r\n");
  settle(client.loop);
  HttpServer::echo(*client.server.requests[0]);
  client.until("GET /1 ");
  settle(client.loop);
  EXPECT_EQ(client.server.requests.size(), 1u);
  auto held = client.serving->release();
  REQUIRE(held.has_value());
  HttpServer next;
  const auto serving = serve_http1(std::move(held->stream), {}, next, std::move(held->early));
  client.until("GET /2 ");
  EXPECT_EQ(next.requests.size(), 1u);
}

TEST_CASE("what the server sends beyond its answer is not taken for the next one") {
  Loop loop("test");
  StreamPair pair(loop);
  Client client;
  const auto asking = ask_by_http1(std::move(pair.a), {}, client);
  HttpRecord one;
  one.stream = asking->request(http_request("GET", "/"), true, one);
  pair.b->resume_reading();
  pair.b->write("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n1HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n2");
  REQUIRE(wait_for(loop, [&] { return client.closed.has_value(); }));
  EXPECT_EQ(one.body, "1");
  EXPECT_EQ(outcome_of(*client.closed), Code::Corrupt);
}

TEST_CASE("a malformed HEAD request by HTTP/2 gets its answer, which has no content") {
  Connection both(2);
  const auto one = both.ask(http_request("HEAD", "/a#b"));
  REQUIRE(both.until([&] { return one->over(); }));
  EXPECT_FALSE(one->reset.has_value());
  EXPECT_EQ(one->answer.status, 400);
  EXPECT(both.server.requests.empty());
}

TEST_CASE("an answer by HTTP/2 whose status does not exist breaks its request alone") {
  using namespace http2_frames;
  for (const char* status : {"099", "000"}) {
    Loop loop("test");
    StreamPair pair(loop);
    Client client;
    const auto asking = ask_by_http2(std::move(pair.a), {}, client);
    HttpRecord one, next;
    one.stream = asking->request(http_request("GET", "/"), true, one);
    next.stream = asking->request(http_request("GET", "/"), true, next);
    pair.b->write(frame(kSettings, 0, 0, "") + frame(kHeaders, kEndHeaders | kEnd, 1, literal(":status", status)) + frame(kHeaders, kEndHeaders | kEnd, 3, literal(":status", "204")));
    REQUIRE(wait_for(loop, [&] { return one.over() && next.over(); }));
    REQUIRE(one.reset.has_value());
    EXPECT_EQ(one.reset->why.code, Code::Corrupt);
    EXPECT_EQ(next.answer.status, 204);
  }
}

// ---- the pool ----

struct Pooled {
  explicit Pooled(HttpPoolOptions::Version version) : Pooled(HttpPoolOptions{.version = version}) {}
  explicit Pooled(const HttpPoolOptions& options)
      : program(loop, server), pool(loop, options, [this](HttpClientPool::OnConnected done) {
          ++dials;
          return std::make_shared<StreamConnect>(loop, program.where(), ConnectOptions{.deadline = loop.now() + kTestPatience},
                                                 [done = std::move(done)](Result<std::unique_ptr<Stream>> result) mutable {
                                                   if (!result.ok()) return done(std::move(result).error());
                                                   done(std::unique_ptr<ByteStream>(std::move(*result)));
                                                 });
        }) {}
  std::unique_ptr<HttpRecord> ask(const std::string& target) {
    auto made = std::make_unique<HttpRecord>();
    made->stream = pool.request(http_request("POST", target, {{"Content-Length", "5"}}), false, *made);
    made->stream->send("early");
    made->stream->end({});
    return made;
  }
  Loop loop{"test"};
  HttpServer server;
  HttpProgram program;
  int dials = 0;
  HttpClientPool pool;
};

TEST_CASE("requests wait for a connection with their first bytes; HTTP/1.1 takes one each, HTTP/2 one for all; both are used again") {
  for (const auto version : {HttpPoolOptions::Version::Http1, HttpPoolOptions::Version::Http2}) {
    Pooled pooled(version);
    for (int round = 0; round < 2; ++round) {
      std::vector<std::unique_ptr<HttpRecord>> all;
      for (int n = 0; n < 3; ++n) all.push_back(pooled.ask("/" + std::to_string(n)));
      REQUIRE(wait_for(pooled.loop, [&] { return std::all_of(all.begin(), all.end(), [](const auto& one) { return one->over(); }); }));
      for (int n = 0; n < 3; ++n) EXPECT_EQ(all[static_cast<std::size_t>(n)]->body, fmt::format("POST /{} early", n));
      settle(pooled.loop);
    }
    EXPECT_EQ(pooled.dials, version == HttpPoolOptions::Version::Http1 ? 3 : 1);
  }
}

TEST_CASE("a request avoids a backlogged connection, unless no other can be opened") {
  Loop loop("test");
  Bytes output;
  HttpClientPool::OnConnected dial;
  HttpPoolOptions options{.version = HttpPoolOptions::Version::Http2};
  options.http2 = {.paced = true, .keepalive_interval = milliseconds(2), .keepalive_time_max = hours(1)};
  HttpClientPool pool(loop, options, [&dial](HttpClientPool::OnConnected done) {
    dial = std::move(done);
    return std::shared_ptr<void>();
  });
  HttpRecord upload, small;
  upload.stream = pool.request(http_request("POST", "/"), false, upload);
  upload.stream->send(Bytes(5000, 'x'));
  auto connection = std::make_unique<MemoryStream>(loop, output);
  MemoryStream& server = *connection;
  std::exchange(dial, nullptr)(std::unique_ptr<ByteStream>(std::move(connection)));
  server.feed(http2_frames::frame(4, 0, 0, ""));
  for (int n = 0; n < 5; ++n) {  // the server sends heartbeats, but has not read ours yet
    (void)loop.run_until([] { return false; }, milliseconds(2));
    settle(loop);
    server.feed(http2_frames::frame(6, 0, 0, Bytes(8, '\1')));
  }
  small.stream = pool.request(http_request("GET", "/"), true, small);
  REQUIRE(small.stream->waits());
  std::exchange(dial, nullptr)(error(Code::Unavailable, "no route"));
  EXPECT_FALSE(small.stream->waits());
  EXPECT(!small.reset);
}

TEST_CASE("a request does not wait for ever while all connections are taken") {
  Pooled pooled({.connections_max = 1, .wait_time_max = milliseconds(200)});
  HttpRecord endless;
  endless.stream = pooled.pool.request(http_request("POST", "/"), false, endless);
  const auto second = pooled.ask("/");
  EXPECT(pooled.pool.full());
  REQUIRE(wait_for(pooled.loop, [&] { return second->over(); }));
  REQUIRE(second->reset.has_value());
  EXPECT_EQ(second->reset->why.code, Code::Overloaded);
}

TEST_CASE("more requests than one connection by HTTP/2 takes get another one") {
  Pooled pooled(HttpPoolOptions::Version::Http2);
  pooled.server.handle = [](HttpRecord&) {};
  std::vector<std::unique_ptr<HttpRecord>> all;
  for (int n = 0; n < 150; ++n) all.push_back(pooled.ask("/"));
  REQUIRE(wait_for(pooled.loop, [&] { return pooled.server.requests.size() == all.size(); }));
  EXPECT_EQ(pooled.dials, 2);
}

struct NewConnection {
  explicit NewConnection(Duration wait_time_max)
      : pool(loop,
             {.version = HttpPoolOptions::Version::Http2, .wait_time_max = wait_time_max, .await_stream_limit = true},
             [this](HttpClientPool::OnConnected done) {
               dial = std::move(done);
               return std::shared_ptr<void>();
             }) {
    for (HttpRecord& one : requests) one.stream = pool.request(http_request("GET", "/"), true, one);
    std::exchange(dial, nullptr)(std::unique_ptr<ByteStream>(std::move(pair.a)));
    settle(loop);
  }
  [[nodiscard]] int sent() const {
    return static_cast<int>(std::ranges::count_if(requests, [](const auto& one) { return !one.stream->waits(); }));
  }
  Loop loop{"test"};
  StreamPair pair{loop};
  HttpClientPool::OnConnected dial;
  HttpClientPool pool;
  std::array<HttpRecord, 150> requests;
};

TEST_CASE("a burst on a new connection stays within the server's limit of streams") {
  NewConnection fresh(hours(1));
  EXPECT_EQ(fresh.sent(), 1);
  EXPECT_FALSE(static_cast<bool>(fresh.dial));
  const Bytes at_most_8_streams("\0\3\0\0\0\10", 6);
  fresh.pair.b->write(http2_frames::frame(http2_frames::kSettings, 0, 0, at_most_8_streams));
  REQUIRE(wait_for(fresh.loop, [&] { return static_cast<bool>(fresh.dial); }));
  EXPECT_EQ(fresh.sent(), 8);
}

TEST_CASE("a server that is slow to send its settings still gets every request") {
  NewConnection fresh(milliseconds(300));
  REQUIRE(wait_for(fresh.loop, [&] { return fresh.sent() == 100; }));
  StreamPair second(fresh.loop);
  REQUIRE(static_cast<bool>(fresh.dial));
  std::exchange(fresh.dial, nullptr)(std::unique_ptr<ByteStream>(std::move(second.a)));
  REQUIRE(wait_for(fresh.loop, [&] { return fresh.sent() == 150; }));
  for (const HttpRecord& one : fresh.requests) EXPECT(!one.reset);
}

TEST_CASE("requests that waited for a connection that closes before its settings get another") {
  NewConnection fresh(hours(1));
  fresh.pair.b.reset();
  REQUIRE(wait_for(fresh.loop, [&] { return static_cast<bool>(fresh.dial); }));
  EXPECT(fresh.requests.front().reset.has_value());
  EXPECT(!fresh.requests[1].reset);
}

TEST_CASE("requests get out of the way of bulk, on four connections at most, and none waits for that") {
  Pooled pooled(HttpPoolOptions::Version::Http2);
  pooled.server.handle = [](HttpRecord&) {};
  std::vector<std::unique_ptr<HttpRecord>> all;
  const auto ask = [&](std::size_t bytes) {
    HttpRecord& one = *all.emplace_back(std::make_unique<HttpRecord>());
    one.stream = pooled.pool.request(http_request("POST", "/", {{"Content-Type", "application/grpc"}}), false, one);
    EXPECT((all.size() == 1 || !one.stream->waits()));
    REQUIRE(wait_for(pooled.loop, [&] { return pooled.server.requests.size() == all.size() && pooled.pool.connections() == static_cast<std::size_t>(pooled.dials); }));
    one.stream->send(Bytes(bytes, 'x'));
  };
  ask(kHttpBulkBytes);
  ask(kHttpBulkBytes + 1);
  EXPECT_EQ(pooled.dials, 1);
  for (int n = 0; n < 5; ++n) ask(1);
  EXPECT_EQ(pooled.dials, 2);
  for (int n = 0; n < 10; ++n) ask(kHttpBulkBytes + 1);
  EXPECT_EQ(pooled.dials, 4);
}

TEST_CASE("a request may be given up in the moment in which it gets its connection, which serves the next one") {
  struct Fickle final : HttpStreamObserver {
    void on_connection() override { stream.reset(); }
    void on_data(ByteView) override {}
    void on_end(HttpHeaders) override {}
    void on_reset(HttpReset) override {}
    std::unique_ptr<HttpStream> stream;
  };
  for (const auto version : {HttpPoolOptions::Version::Http1, HttpPoolOptions::Version::Http2}) {
    Pooled pooled(version);
    Fickle fickle;
    fickle.stream = pooled.pool.request(http_request("GET", "/fickle"), true, fickle);
    const auto next = pooled.ask("/next");
    REQUIRE(wait_for(pooled.loop, [&] { return next->over(); }));
    EXPECT_EQ(next->body, "POST /next early");
    EXPECT(fickle.stream == nullptr);
  }
}

TEST_CASE("an upgrade by HTTP/2 waits on the one connection for the server to say that it takes any") {
  Pooled pooled(HttpPoolOptions::Version::Http2);
  pooled.server.handle = nullptr;
  pooled.server.on_head = accept_upgrade;
  HttpRecord one;
  one.stream = pooled.pool.request(websocket_request(), true, one);
  REQUIRE(wait_for(pooled.loop, [&] { return one.over() || one.informational.status == 101; }));
  EXPECT_FALSE(one.over());
  EXPECT_EQ(pooled.dials, 1);
}

TEST_CASE("a request whose server cannot be reached may go elsewhere") {
  Pooled pooled(HttpPoolOptions::Version::Http1);
  pooled.program.listener.reset();
  const auto one = pooled.ask("/");
  REQUIRE(wait_for(pooled.loop, [&] { return one->reset.has_value(); }));
  EXPECT(one->reset->again == HttpReset::Again::Elsewhere);
}

TEST_CASE("a kept connection that the server has closed costs no request") {
  Pooled pooled(HttpPoolOptions::Version::Http1);
  const auto first = pooled.ask("/1");
  REQUIRE(wait_for(pooled.loop, [&] { return first->over(); }));
  pooled.program.sessions.clear();
  REQUIRE(wait_for(pooled.loop, [&] { return pooled.pool.connections() == 0; }));
  const auto second = pooled.ask("/2");
  REQUIRE(wait_for(pooled.loop, [&] { return second->over(); }));
  EXPECT_EQ(second->body, "POST /2 early");
}

}  // namespace mesh::net::http_stream_test
