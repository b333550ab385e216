// What RFC 9113 says of who passes messages on, a row for each statement; docs/internals/conformance.md lists them. Requests come by HTTP/2 and
// go on by HTTP/1.1, where a byte too much would be a request of its own.
#include "tests/unit/net/http/http_between.h"
#include "tests/unit/net/http/http_fixture.h"

namespace mesh::net::conformance_http2_test {

using namespace http2_frames;

constexpr int kWhole = kEndHeaders | kEnd;

Bytes post() { return literal(":method", "POST") + literal(":scheme", "http") + literal(":path", "/") + literal(":authority", "x"); }
Bytes asked(const Bytes& method, const Bytes& path) { return literal(":method", method) + literal(":scheme", "http") + literal(":path", path) + literal(":authority", "x"); }
Bytes whole(const Bytes& fields) { return frame(kHeaders, kWhole, 1, fields); }
Bytes zeros(std::size_t count) { return Bytes(count, '\0'); }

struct Row {
  std::string_view statement;
  Bytes frames;
  std::string outcome;  // what the next server gets; or "reset CODE", "goaway CODE", or what our answer says
};

const std::string kGetOn = "GET / HTTP/1.1\r\nHost: x\r\n";
const std::string kPostOn = "POST / HTTP/1.1\r\nHost: x\r\n";

const std::vector<Row> kMessages = {
    {"8.1 a request is passed on", whole(get()), kGetOn + "\r\n"},
    {"8.1 with its body", frame(kHeaders, kEndHeaders, 1, post()) + frame(kData, kEnd, 1, "abc"), kPostOn + "Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n"},
    {"8.1 and trailers", frame(kHeaders, kEndHeaders, 1, post()) + frame(kHeaders, kWhole, 1, literal("x-sum", "1")),
     kPostOn + "Transfer-Encoding: chunked\r\n\r\n0\r\nx-sum: 1\r\n\r\n"},
    {"8.1 trailers end the request", frame(kHeaders, kEndHeaders, 1, post()) + frame(kHeaders, kEndHeaders, 1, literal("x-sum", "1")), "reset 1"},
    {"8.1 trailers have no pseudo-headers", frame(kHeaders, kEndHeaders, 1, post()) + frame(kHeaders, kWhole, 1, literal(":path", "/b")), "reset 1"},
    {"8.1.1 a body that is shorter than its Content-Length", frame(kHeaders, kEndHeaders, 1, post() + literal("content-length", "5")) + frame(kData, kEnd, 1, "abc"), "reset 1"},
    {"8.1.1 or longer", frame(kHeaders, kEndHeaders, 1, post() + literal("content-length", "1")) + frame(kData, kEnd, 1, "abc"), "reset 1"},
    {"8.1.1 or missing", whole(post() + literal("content-length", "5")), "reset 1"},
    {"8.1.1 a length in two versions", whole(post() + literal("content-length", "0") + literal("content-length", "1")), "reset 1"},
    {"8.2.1 a name in upper case", whole(get() + literal("X-A", "1")), "reset 1"},
    {"8.2.1 a name with a space", whole(get() + literal("x a", "1")), "reset 1"},
    {"8.2.1 a name with a colon", whole(get() + literal("x:a", "1")), "reset 1"},
    {"8.2.1 a name that ends its line", whole(get() + literal("x: 1\r\ny", "1")), "reset 1"},
    {"8.2.1 a value with CR", whole(get() + literal("x", "a\rb")), "reset 1"},
    {"8.2.1 a value with LF", whole(get() + literal("x", "a\nb")), "reset 1"},
    {"8.2.1 a value with NUL", whole(get() + literal("x", Bytes("a\0b", 3))), "reset 1"},
    {"8.2.1 spaces around a value are trimmed", whole(get() + literal("x", " a\t")), kGetOn + "x: a\r\n\r\n"},
    {"8.2.1 but they hide no line break", whole(get() + literal("x", " a\r\n")), "reset 1"},
    {"8.2.1 nor a length", whole(post() + literal("content-length", "5 ")), "reset 1"},
    {"8.2.1 nor a coding", whole(post() + literal("transfer-encoding", " chunked")), "reset 1"},
    {"8.2.1 nor Connection", whole(get() + literal("connection", "x ")), "reset 1"},
    {"8.2.1 nor a Host", whole(get() + literal("host", "x ")), "reset 1"},
    {"8.2.2 Connection", whole(get() + literal("connection", "close")), "reset 1"},
    {"8.2.2 Keep-Alive", whole(get() + literal("keep-alive", "5")), "reset 1"},
    {"8.2.2 Proxy-Connection", whole(get() + literal("proxy-connection", "close")), "reset 1"},
    {"8.2.2 Transfer-Encoding", whole(post() + literal("transfer-encoding", "chunked")), "reset 1"},
    {"8.2.2 Upgrade", whole(get() + literal("upgrade", "websocket")), "reset 1"},
    {"8.2.2 TE other than trailers", whole(get() + literal("te", "gzip")), "reset 1"},
    {"8.2.2 TE: trailers is allowed", whole(get() + literal("te", "trailers")), kGetOn + "te: trailers\r\nConnection: TE\r\n\r\n"},
    {"8.2.3 cookies are one field for HTTP/1.1", whole(get() + literal("cookie", "a=1") + literal("cookie", "b=2")), kGetOn + "cookie: a=1; b=2\r\n\r\n"},
    {"8.3 an unknown pseudo-header", whole(get() + literal(":x", "1")), "reset 1"},
    {"8.3 one of answers", whole(get() + literal(":status", "200")), "reset 1"},
    {"8.3 one behind other fields", whole(literal(":method", "GET") + literal(":scheme", "http") + literal(":authority", "x") + literal("x", "1") + literal(":path", "/")), "reset 1"},
    {"8.3 one twice", whole(get() + literal(":path", "/b")), "reset 1"},
    {"8.3.1 no method", whole(literal(":scheme", "http") + literal(":path", "/") + literal(":authority", "x")), "reset 1"},
    {"8.3.1 no scheme", whole(literal(":method", "GET") + literal(":path", "/") + literal(":authority", "x")), "reset 1"},
    {"8.3.1 no path", whole(literal(":method", "GET") + literal(":scheme", "http") + literal(":authority", "x")), "reset 1"},
    {"8.3.1 an empty path", whole(asked("GET", "")), "reset 1"},
    {"8.3.1 a path without a slash", whole(asked("GET", "a")), "reset 1"},
    {"8.3.1 a path with a space", whole(asked("GET", "/a HTTP/1.1")), "reset 1"},
    {"8.3.1 a path that is none, of another scheme", whole(literal(":method", "GET") + literal(":scheme", "ftp") + literal(":path", "a") + literal(":authority", "x")), "says malformed path"},
    {"8.3.1 a path that is not UTF-8", whole(asked("GET", "/\xe4")), "says malformed path"},
    {"8.3.1 a path with a fragment", whole(asked("GET", "/a#b")), "says malformed path"},
    {"8.3.1 a method with a space", whole(asked("GET /b", "/")), "reset 1"},
    {"8.3.1 a method in lower case", whole(asked("get", "/")), "says the method must be uppercase"},
    {"8.3.1 * is for OPTIONS", whole(asked("OPTIONS", "*")), "OPTIONS * HTTP/1.1\r\nHost: x\r\n\r\n"},
    {"8.3.1 and for nothing else", whole(asked("GET", "*")), "reset 1"},
    {"8.3.1 a Host that is not :authority", whole(get() + literal("host", "y")), "says :authority is malformed"},
    {"8.3.1 one that is, but for its port", whole(get() + literal("host", "X:80")), kGetOn + "\r\n"},
    {"8.3.1 Host alone", whole(literal(":method", "GET") + literal(":scheme", "http") + literal(":path", "/") + literal("host", "y")), "GET / HTTP/1.1\r\nHost: y\r\n\r\n"},
    {"8.3.1 neither", whole(literal(":method", "GET") + literal(":scheme", "http") + literal(":path", "/")), "reset 1"},
    {"8.3.1 a user in :authority", whole(literal(":method", "GET") + literal(":scheme", "http") + literal(":path", "/") + literal(":authority", "user@x")), "says :authority is malformed"},
    {"8.5 CONNECT is not served", whole(literal(":method", "CONNECT") + literal(":authority", "x:443")), "says CONNECT is not supported"},
};

// The text of our answer.
std::string said(const HttpBetween& proxy) {
  std::string text;
  for (const Frame& one : frames_in(proxy.to_client))
    if (one.type == kData) text += one.payload;
  return text;
}

TEST_CASE("http2 conformance: requests that go on by HTTP/1.1") {
  for (const Row& row : kMessages) {
    CAPTURE(row.statement);
    HttpBetween proxy(2, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n");
    proxy.feed(row.frames);
    const std::string refused = refusal_in(proxy.to_client);
    if (row.outcome.starts_with("reset")) {
      EXPECT_EQ(refused, row.outcome);
      EXPECT_EQ(proxy.to_server.find("\r\n0\r\n\r\n"), std::string::npos);  // not as a whole request
      if ((row.frames[4] & kEnd) != 0) EXPECT_EQ(proxy.to_server, "");
    } else if (row.outcome.starts_with("says ")) {
      const bool reset_by_library = row.statement == "8.3.1 a user in :authority" && refused == "reset 1";  // newer nghttp2
      if (!reset_by_library) EXPECT_EQ(said(proxy).substr(0, row.outcome.size() - 5), row.outcome.substr(5));
      EXPECT_EQ(proxy.to_server, "");
    } else {
      EXPECT_EQ(refused, "");
      EXPECT_EQ(proxy.to_server, row.outcome);
    }
  }
}

// ---- frames ----

const std::vector<Row> kFrames = {
    {"4.1 a frame of an unknown type is ignored", frame(200, 0, 0, "x"), ""},
    {"4.2 a frame over SETTINGS_MAX_FRAME_SIZE", frame(kData, 0, 1, zeros(70'000)), "goaway 6"},
    {"4.3 a field block that cannot be read", whole("\xff\xff\xff\xff\xff\xff"), "goaway 9"},
    {"5.1 DATA on an idle stream", frame(kData, 0, 1, "x"), "goaway 1"},
    {"5.1 DATA behind the end of a stream", frame(kHeaders, kWhole, 1, get()) + frame(kData, 0, 1, "x"), "goaway 5"},
    {"5.1.1 a stream of an even number", frame(kHeaders, kWhole, 2, get()), "goaway 1"},
    {"5.1.1 a lower number than before is ignored: it could be late trailers", frame(kHeaders, kWhole, 3, get()) + frame(kHeaders, kWhole, 1, post()), ""},
    {"6.1 DATA of stream 0", frame(kData, 0, 0, "x"), "goaway 1"},
    {"6.1 more padding than there is", frame(kHeaders, kEndHeaders, 1, get()) + frame(kData, kPadded, 1, "\x09x"), "goaway 1"},
    {"6.2 HEADERS of stream 0", frame(kHeaders, kWhole, 0, get()), "goaway 1"},
    {"6.2 another frame between HEADERS and CONTINUATION", frame(kHeaders, kEnd, 1, get()) + frame(kPing, 0, 0, zeros(8)), "goaway 1"},
    {"6.3 PRIORITY of a wrong length", frame(kPriority, 0, 1, "x"), "goaway 6"},
    {"6.4 RST_STREAM of an idle stream", frame(kReset, 0, 1, zeros(4)), "goaway 1"},
    {"6.4 RST_STREAM of a wrong length", frame(kHeaders, kEndHeaders, 1, get()) + frame(kReset, 0, 1, "x"), "goaway 6"},
    {"6.5 SETTINGS of a stream", frame(kSettings, 0, 1, ""), "goaway 1"},
    {"6.5 SETTINGS of a wrong length", frame(kSettings, 0, 0, "x"), "goaway 6"},
    {"6.5 an acknowledgement that says something", frame(kSettings, kAck, 0, zeros(6)), "goaway 6"},
    {"6.5.2 SETTINGS_ENABLE_PUSH other than 0 and 1", frame(kSettings, 0, 0, Bytes("\0\2\0\0\0\2", 6)), "goaway 1"},
    {"6.5.2 a window over 2^31-1", frame(kSettings, 0, 0, Bytes("\0\4\xff\xff\xff\xff", 6)), "goaway 3"},
    {"6.5.2 SETTINGS_MAX_FRAME_SIZE below 16,384", frame(kSettings, 0, 0, Bytes("\0\5\0\0\0\1", 6)), "goaway 1"},
    {"6.5.2 an unknown setting is ignored", frame(kSettings, 0, 0, Bytes("\0\x77\0\0\0\1", 6)), ""},
    {"6.6 PUSH_PROMISE of a client", frame(kHeaders, kEndHeaders, 1, get()) + frame(kPush, kEndHeaders, 1, number(2) + get()), "goaway 1"},
    {"6.7 PING of a stream", frame(kPing, 0, 1, zeros(8)), "goaway 1"},
    {"6.7 PING of a wrong length", frame(kPing, 0, 0, "x"), "goaway 6"},
    {"6.8 GOAWAY of a stream", frame(kGoaway, 0, 1, zeros(8)), "goaway 1"},
    {"6.9 WINDOW_UPDATE by 0", frame(kWindow, 0, 0, zeros(4)), "goaway 1"},
    {"6.9 WINDOW_UPDATE of a wrong length", frame(kWindow, 0, 0, "x"), "goaway 6"},
    {"6.9.1 a window that grows over 2^31-1", frame(kWindow, 0, 0, number(0x7fffffff)), "goaway 3"},
    {"6.10 CONTINUATION without HEADERS", frame(kContinuation, kEndHeaders, 1, get()), "goaway 1"},
};

TEST_CASE("http2 conformance: frames") {
  for (const Row& row : kFrames) {
    CAPTURE(row.statement);
    HttpBetween proxy(2, "");
    proxy.feed(row.frames);
    EXPECT_EQ(refusal_in(proxy.to_client), row.outcome);
    if (!row.outcome.empty()) continue;
    proxy.feed(frame(kHeaders, kWhole, 5, get()));
    EXPECT(proxy.to_server.ends_with(kGetOn + "\r\n"));
    EXPECT_EQ(proxy.to_server.find("POST"), std::string::npos);
  }
}

TEST_CASE("http2 conformance: 8.7 the final GOAWAY excludes refused streams, unless a later one has started") {
  Loop loop("test");
  Bytes output;
  HttpServer server;
  server.handle = nullptr;
  auto stream = std::make_unique<MemoryStream>(loop, output);
  MemoryStream& client = *stream;
  const auto session = serve_http2(std::move(stream), {}, server);
  client.feed(kPreface + frame(kSettings, 0, 0, ""));
  for (const std::uint32_t id : {1U, 3U, 5U}) client.feed(frame(kHeaders, kWhole, id, get()));
  session->shut_down(kNever);
  for (const std::size_t refused : {0U, 2U}) server.requests.at(refused)->stream->reset(Http2Error::RefusedStream);
  settle(loop);
  output.clear();
  client.feed(frame(kHeaders, kWhole, 7, get()) + frame(kPing, kAck, 0, zeros(8)));
  settle(loop);
  EXPECT_EQ(server.requests.size(), 3U);
  EXPECT_EQ(output, frame(kGoaway, 0, 0, number(3) + number(0)) + frame(kReset, 0, 1, number(7)));
}

TEST_CASE("http2 conformance: 3.4 the preface is SETTINGS, theirs are acknowledged; 6.7 a PING comes back") {
  HttpBetween proxy(2, "");
  proxy.feed(frame(kPing, 0, 0, "12345678"));
  const auto frames = frames_in(proxy.to_client);
  REQUIRE_FALSE(frames.empty());
  EXPECT_EQ(frames[0].type, kSettings);
  EXPECT(std::any_of(frames.begin(), frames.end(), [](const Frame& one) { return one.type == kSettings && one.flags == kAck; }));
  EXPECT(std::any_of(frames.begin(), frames.end(), [](const Frame& one) { return one.type == kPing && one.flags == kAck && one.payload == "12345678"; }));
}

}  // namespace mesh::net::conformance_http2_test
