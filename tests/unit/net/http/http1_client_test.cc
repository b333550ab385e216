#include "net/http/client.h"

#include "net/http/forward_proxy.h"
#include "net/http/server.h"
#include "net/oidc/fetch.h"
#include "tests/unit/net/http/secure_program.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::net::http1_client_test {

struct EchoHandler final : HttpHandler {
  void handle(HttpRequest request, const HttpPeer&, std::unique_ptr<HttpExchange> exchange) override {
    ++requests;
    last = request;
    if (request.path() == "/never") {
      kept = std::move(exchange);
      return;
    }
    if (request.path() == "/chunks") {
      exchange->start({});
      for (int n = 0; n < 3; ++n) exchange->write("piece");
      return exchange->end();
    }
    exchange->reply(text_response(request.path() == "/missing" ? 404 : 200, request.body));
  }
  int requests = 0;
  HttpRequest last;
  std::unique_ptr<HttpExchange> kept;
};

// A peer that answers each connection's first bytes with a fixed text and closes when told so.
struct FixedPeer final : StreamObserver {
  FixedPeer(Loop& loop, std::string text, bool then_close) : answer(std::move(text)), close(then_close) {
    auto made = StreamListener::listen(loop, any_loopback_port(), {}, [this](std::unique_ptr<Stream> accepted) {
      ++connections;
      stream = std::move(accepted);
      stream->set_observer(this);
      stream->resume_reading();
    });
    REQUIRE(made.ok());
    listener = std::move(*made);
  }
  void on_data(ByteView data) override {
    received += data;
    stream->write(answer);
    if (close) stream.reset();
  }
  void on_end() override { stream.reset(); }
  void on_failed(const Error&) override { stream.reset(); }

  std::string answer;
  bool close;
  int connections = 0;
  std::string received;
  std::unique_ptr<StreamListener> listener;
  std::unique_ptr<Stream> stream;
};

struct ClientFixture {
  explicit ClientFixture(Duration age_max = Http1Client::kAgeMax) : client(loop, age_max) {
    REQUIRE(server.listen(any_loopback_port()).ok());
  }

  Result<HttpResponse> get(const std::string& target, HttpCallOptions options = {}) {
    HttpRequest request;
    request.target = target;
    return run(std::move(request), std::move(options));
  }
  Result<HttpResponse> run(HttpRequest request, HttpCallOptions options) {
    if (const auto* to = std::get_if<Endpoint>(&options.to); to != nullptr && *to == Endpoint()) options.to = server.endpoints().front();
    if (options.deadline == kNever) options.deadline = loop.now() + kTestPatience;
    std::optional<Result<HttpResponse>> result;
    auto call = client.send(std::move(request), std::move(options), [&](Result<HttpResponse> answer) {
      REQUIRE_FALSE(result.has_value());
      result = std::move(answer);
    });
    EXPECT_FALSE(result.has_value());
    REQUIRE(wait_for(loop, [&] { return result.has_value(); }));
    return std::move(*result);
  }

  Loop loop{"test"};
  EchoHandler handler;
  HttpOriginServer server{loop, handler};
  Http1Client client;
};

TEST_CASE("http client: a busy connection is replaced when it is too old") {
  ClientFixture f(Duration(1));
  FixedPeer peer(f.loop, "HTTP/1.1 204 No Content\r\n\r\n", false);
  for (int n = 1; n <= 3; ++n) {
    EXPECT(f.get("/", {.to = peer.listener->local()}).ok());
    EXPECT_EQ(peer.connections, n);
  }
}

TEST_CASE("http client: sends, receives and keeps the connection") {
  ClientFixture f;
  HttpRequest put;
  put.method = HttpMethod::Put;
  put.method_text = "PUT";
  put.target = "/x?y=1";
  put.headers.add("X-Test", "1");
  put.headers.add("Content-Length", "9999");
  put.body = "body";
  const auto answer = f.run(std::move(put), {});
  REQUIRE(answer.ok());
  EXPECT_EQ(answer->status, 200);
  EXPECT_EQ(answer->body, "body\n");
  EXPECT_EQ(*f.handler.last.headers.get("x-test"), "1");
  EXPECT_EQ(*f.handler.last.headers.get("host"), f.server.endpoints().front().to_string());
  EXPECT_EQ(f.client.pooled_connections(), 1u);
  EXPECT_EQ(f.get("/missing")->status, 404);
  EXPECT_EQ(f.get("/chunks")->body, "piecepiecepiece");
  EXPECT_EQ(f.server.connections(), 1u);
  EXPECT_EQ(f.get("/x", {.keep_alive = false})->status, 200);
  REQUIRE(wait_for(f.loop, [&] { return f.server.connections() == 1; }));
}

TEST_CASE("http client: HEAD has no body, a body may be taken in pieces") {
  ClientFixture f;
  HttpRequest head;
  head.method = HttpMethod::Head;
  head.method_text = "HEAD";
  const auto answer = f.run(std::move(head), {});
  REQUIRE(answer.ok());
  EXPECT_EQ(answer->body, "");
  std::string pieces;
  const auto streamed = f.get("/chunks", {.on_body = [&](ByteView piece) { pieces += piece; return Status(); }});
  REQUIRE(streamed.ok());
  EXPECT_EQ(streamed->body, "");
  EXPECT_EQ(pieces, "piecepiecepiece");
}

TEST_CASE("http client: failures have their codes") {
  ClientFixture f;
  EXPECT_EQ(f.get("/never", {.deadline = f.loop.now() + milliseconds(20)}).error().code, Code::Timeout);
  EXPECT_EQ(f.get("/with space").error().code, Code::Invalid);
  EXPECT_EQ(f.get("/chunks", {.body_bytes_max = 10}).error().code, Code::Overloaded);
  EXPECT_EQ(f.get("/", {.to = Endpoint(IpAddress::loopback(), 1)}).error().code, Code::Unavailable);
  FixedPeer ssh(f.loop, "SSH-2.0-OpenSSH\r\n", false);
  EXPECT_EQ(f.get("/", {.to = ssh.listener->local()}).error().code, Code::Corrupt);
  FixedPeer cut(f.loop, "HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nabc", true);
  EXPECT_EQ(f.get("/", {.to = cut.listener->local()}).error().code, Code::Unavailable);
  FixedPeer endless(f.loop, "HTTP/1.1 200 OK\r\nX: " + std::string(100'000, 'x'), false);
  EXPECT_EQ(f.get("/", {.to = endless.listener->local()}).error().code, Code::Corrupt);
}

TEST_CASE("http client: response headers may take 96 KiB") {
  for (const bool pooled : {true, false}) {
    ClientFixture f;
    const std::string field = "X: " + std::string(45'000, 'x') + "\r\n";
    FixedPeer within(f.loop, fmt::format("HTTP/1.1 204 No Content\r\n{0}{0}\r\n", field), false);
    EXPECT(f.get("/", {.to = within.listener->local(), .keep_alive = pooled}).ok());
    FixedPeer beyond(f.loop, fmt::format("HTTP/1.1 204 No Content\r\n{0}{0}{0}\r\n", field), false);
    EXPECT_EQ(f.get("/", {.to = beyond.listener->local(), .keep_alive = pooled}).error().code, Code::Corrupt);
  }
}

TEST_CASE("http client: the end of the connection may delimit a body, interim answers are skipped") {
  ClientFixture f;
  FixedPeer old(f.loop, "HTTP/1.0 200 OK\r\n\r\nuntil the end", true);
  const auto answer = f.get("/", {.to = old.listener->local()});
  REQUIRE(answer.ok());
  EXPECT_EQ(answer->body, "until the end");
  FixedPeer interim(f.loop, "HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok", false);
  EXPECT_EQ(f.get("/", {.to = interim.listener->local()})->body, "ok");
}

TEST_CASE("http client: a kept connection that the server has closed is replaced") {
  ClientFixture f;
  REQUIRE(f.get("/x").ok());
  EXPECT_EQ(f.client.pooled_connections(), 1u);
  const Endpoint where = f.server.endpoints().front();
  // The server's end goes away; the client has not turned its loop since.
  std::optional<Result<HttpResponse>> result;
  {
    FixedPeer once(f.loop, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok", false);
    REQUIRE(f.get("/", {.to = once.listener->local()}).ok());
    once.stream.reset();
    once.answer = "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nnew";
    const auto again = f.get("/", {.to = once.listener->local()});
    REQUIRE(again.ok());
    EXPECT_EQ(again->body, "new");
  }
}

TEST_CASE("http client: bytes after an answer make a connection unfit for another") {
  ClientFixture f;
  FixedPeer extra(f.loop, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nokHTTP/1.1 200 OK\r\n", false);
  EXPECT_EQ(f.get("/", {.to = extra.listener->local()})->body, "ok");
  EXPECT_EQ(f.client.pooled_connections(), 0u);
}

TEST_CASE("http client: a destroyed call is silent and closes its connection") {
  ClientFixture f;
  HttpRequest request;
  request.target = "/never";
  auto call = f.client.send(std::move(request), {.to = f.server.endpoints().front(), .deadline = f.loop.now() + kTestPatience},
                            [](Result<HttpResponse>) { FAIL("cancelled"); });
  REQUIRE(wait_for(f.loop, [&] { return f.handler.kept != nullptr; }));
  bool closed = false;
  f.handler.kept->set_on_closed([&] { closed = true; });
  call.reset();
  REQUIRE(wait_for(f.loop, [&] { return closed; }));
}

TEST_CASE("http client: an error from on_body ends the call, and error responses can be buffered") {
  ClientFixture f;
  const HttpCallOptions options{.buffer_errors = true, .on_body = [](ByteView) { return Status(error(Code::Conflict, "enough")); }};
  EXPECT_EQ(f.get("/chunks", options).error().code, Code::Conflict);
  EXPECT_EQ(f.get("/missing", options)->body, "\n");
}

TEST_CASE("http client: a TLS connection is reused only with the same credentials") {
  ClientFixture f;
  HttpServer origin;
  SecureProgram program(f.loop, origin), other(f.loop, origin);
  const HttpUrl url{"localhost", program.listener->local().address().port, "/a", true};
  for (int n = 0; n < 2; ++n) EXPECT_EQ(f.run({}, {.to = url, .tls = {.trust = program.roots}})->body, "GET /a ");
  EXPECT_EQ(program.handshakes.size(), 1u);
  EXPECT_EQ(f.run({}, {.to = url, .tls = {.trust = other.roots}}).error().code, Code::Unauthenticated);
  EXPECT_EQ(f.run({}, {.to = url, .tls = {.trust = program.roots, .server_name = "other"}}).error().code, Code::Unauthenticated);
  EXPECT_EQ(f.run({}, {.to = url}).error().code, Code::Unauthenticated);
}

std::shared_ptr<const ForwardProxy> proxy_at(const FixedPeer& peer) {
  return std::make_shared<const ForwardProxy>(ForwardProxy::parse("http://a:%40@" + peer.listener->local().to_string()).value());
}

TEST_CASE("http client: a forward proxy gets the absolute URL, and its credentials reach no origin") {
  ClientFixture f;
  FixedPeer squid(f.loop, fmt::format("HTTP/1.1 302 Found\r\nLocation: http://{}/b\r\nContent-Length: 0\r\n\r\n", f.server.endpoints().front().to_string()), false);
  EXPECT_EQ(f.run({}, {.to = HttpUrl{"idp.invalid", 80, "/a"}, .proxy = proxy_at(squid), .redirects_max = 1, .insecure_redirects = true})->status, 200);
  EXPECT(squid.received.starts_with("GET http://idp.invalid/a HTTP/1.1\r\nHost: idp.invalid\r\n"));
  EXPECT_NE(squid.received.find("Basic YTpA\r\n"), std::string::npos);
  EXPECT_EQ(f.handler.last.target, "/b");
  EXPECT_FALSE(f.handler.last.headers.get("Proxy-Authorization").has_value());
}

TEST_CASE("http client: an OIDC request reports why the configured proxy opened no tunnel") {
  for (const auto& [reply, reason] : {std::pair{"HTTP/1.1 407 No\r\n\r\n", "it returned 407"}, {"SSH-2.0\r\n\r\n", "not valid HTTP"}, {"HTTP/1.1 200 OK\r\n", "closed"}}) {
    Loop loop("test");
    FixedPeer squid(loop, reply, true);
    set_configured_proxy(proxy_at(squid));
    HttpCallOptions options = provider_call({"idp.invalid", 443, "/token", true}, nullptr, loop.now() + kTestPatience, 100);
    set_configured_proxy(nullptr);
    options.tls.unchecked = true;
    bool unencoded = false;
    std::string failure;
    OidcFetch fetch(loop, options, post_request("text/plain", "code"), unencoded, [&failure](const Result<HttpResponse>& response) { failure = response.error().message; });
    REQUIRE(wait_for(loop, [&failure] { return !failure.empty(); }));
    const bool explained = failure.find(reason) != std::string::npos;
    EXPECT(explained);
    EXPECT_EQ(squid.received, "CONNECT idp.invalid:443 HTTP/1.1\r\nHost: idp.invalid:443\r\nProxy-Authorization: Basic YTpA\r\n\r\n");
  }
}

TEST_CASE("http client: loopback and no_proxy bypass a forward proxy") {
  const ForwardProxy squid{.no_proxy = {"corp.test", ".lab.test", "10.0.0.0/8"}};
  for (const char* host : {"localhost", "127.0.0.2", "::1", "corp.test", "id.CORP.test.", "a.lab.test", "10.1.2.3"}) EXPECT_FALSE(squid.serves(host));
  for (const char* host : {"xcorp.test", "corp.test.example", "test", "192.0.2.1"}) EXPECT(squid.serves(host));
}

}  // namespace mesh::net::http1_client_test
