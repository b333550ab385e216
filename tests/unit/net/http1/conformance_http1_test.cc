// What RFC 9112 and RFC 9110 say of who passes messages on, a row for each statement; docs/internals/conformance.md lists them.
#include "net/http/headers.h"
#include "tests/unit/net/http/http_between.h"

namespace mesh::net::conformance_http1_test {

// A message and what becomes of it: the bytes that the other side gets, or the status of the refusal. Of a body that turns out to be
// malformed the next server has the head already, and never the end.
struct Row {
  std::string_view statement;  // section, then what it says
  std::string from;
  std::string to;
};

const std::string kGet = "GET / HTTP/1.1\r\nHost: a\r\n";
const std::string kPost = "POST / HTTP/1.1\r\nHost: a\r\n";
const std::string kChunked = "Transfer-Encoding: chunked\r\n";
const std::string kOk = "HTTP/1.1 200 OK\r\n";

std::string line(std::string_view text) { return std::string(text) + "\r\nHost: a\r\n\r\n"; }

const std::vector<Row> kRequests = {
    {"9112 2.2 an empty line before a request is ignored", "\r\n" + kGet + "\r\n", kGet + "\r\n"},
    {"9112 2.2 whitespace before the first header is refused", "GET / HTTP/1.1\r\n X: b\r\nHost: a\r\n\r\n", "400"},
    {"9112 2.2 a bare CR is refused", kGet + "X: a\rb\r\n\r\n", "400"},
    {"9112 2.2 what is no HTTP gets 400", "\x16\x03\x01 hello\r\n\r\n", "400"},
    {"9112 2.3 the version passed on is our own", "GET / HTTP/1.0\r\nHost: a\r\n\r\n", kGet + "\r\n"},
    {"9112 2.3 another major version is refused", line("GET / HTTP/3.0"), "505"},
    {"9112 3 one space between the parts of the first line", line("GET /  HTTP/1.1"), "400"},
    {"9112 3 a target that is too long gets 414", line("GET /" + std::string(20'000, 'x') + " HTTP/1.1"), "414"},
    {"9112 3 lines of 8,000 bytes are supported", line("GET /" + std::string(8000, 'x') + " HTTP/1.1"), line("GET /" + std::string(8000, 'x') + " HTTP/1.1")},
    {"9112 3.2 a target with whitespace is not mended", line("GET /a b HTTP/1.1"), "400"},
    {"9112 3.2 no Host is refused", "GET / HTTP/1.1\r\n\r\n", "400"},
    {"9112 3.2 two of them are refused", kGet + "Host: a\r\n\r\n", "400"},
    {"9112 3.2 a malformed one is refused", "GET / HTTP/1.1\r\nHost: a/b\r\n\r\n", "400"},
    {"9112 3.2.1 a fragment is no part of a target", line("GET /a#b HTTP/1.1"), "400"},
    {"9112 3.2.2 the host of an absolute target replaces Host", line("GET http://b:81/x?y HTTP/1.1"), "GET /x?y HTTP/1.1\r\nHost: b:81\r\n\r\n"},
    {"9112 3.2.2 that of https, too, and an empty path is /", line("GET HTTPS://b HTTP/1.1"), "GET / HTTP/1.1\r\nHost: b\r\n\r\n"},
    {"9112 3.2.2 other schemes are not served", line("GET ftp://b/x HTTP/1.1"), "400"},
    {"9112 3.2.2 a user in it is refused", line("GET http://user@b/ HTTP/1.1"), "400"},
    {"9112 3.2.3 CONNECT is not served", line("CONNECT b:443 HTTP/1.1"), "501"},
    {"9112 3.2.4 * is for OPTIONS", line("OPTIONS * HTTP/1.1"), line("OPTIONS * HTTP/1.1")},
    {"9112 3.2.4 and for nothing else", line("GET * HTTP/1.1"), "400"},
    {"9112 3.2.4 OPTIONS of an absolute target without a path is for *", line("OPTIONS http://b HTTP/1.1"), "OPTIONS * HTTP/1.1\r\nHost: b\r\n\r\n"},
    {"9112 5.1 whitespace before the colon is refused", kGet + "X : b\r\n\r\n", "400"},
    {"9112 5.2 a folded line is refused", kGet + "X: a\r\n b\r\n\r\n", "400"},
    {"9112 6.1 chunked is the only coding", kPost + "Transfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n", "501"},
    {"9112 6.1 with a Content-Length it is refused", kPost + "Content-Length: 5\r\n" + kChunked + "\r\n0\r\n\r\n", "400"},
    {"9112 6.1 in HTTP/1.0 it is faulty", "POST / HTTP/1.0\r\nHost: a\r\n" + kChunked + "\r\n0\r\n\r\n", "400"},
    {"9112 6.3 chunked comes last", kPost + "Transfer-Encoding: chunked, gzip\r\n\r\n0\r\n\r\n", "400"},
    {"9112 6.3 an invalid Content-Length is refused", kPost + "Content-Length: 1x\r\n\r\na", "400"},
    {"9112 6.3 two that differ are refused", kPost + "Content-Length: 1\r\nContent-Length: 2\r\n\r\nab", "400"},
    {"9112 6.3 a request without both has no body; 9110 8.6 a POST says so", kPost + "\r\n" + kGet + "\r\n", kPost + "Content-Length: 0\r\n\r\n" + kGet + "\r\n"},
    {"9112 6.2 a length is passed on", kPost + "Content-Length: 003\r\n\r\nabc", kPost + "Content-Length: 3\r\n\r\nabc"},
    {"9112 7.1 chunks are read and written anew", kPost + kChunked + "\r\n00003\r\nabc\r\n0\r\n\r\n", kPost + kChunked + "\r\n3\r\nabc\r\n0\r\n\r\n"},
    {"9112 7.1 a size that overflows is refused", kPost + kChunked + "\r\n10000000000000003\r\nabc\r\n0\r\n\r\n", "400"},
    {"9112 7.1.1 extensions are ignored", kPost + kChunked + "\r\n3;a=b\r\nabc\r\n0\r\n\r\n", kPost + kChunked + "\r\n3\r\nabc\r\n0\r\n\r\n"},
    {"9112 7.1.1 long ones are refused", kPost + kChunked + "\r\n3;a=" + std::string(40'000, 'b') + "\r\nabc\r\n0\r\n\r\n", "400"},
    {"9112 7.1.2 trailers stay behind the body, and frame nothing", kPost + kChunked + "\r\n0\r\nX-Sum: 1\r\nContent-Length: 9\r\nHost: b\r\n\r\n",
     kPost + kChunked + "\r\n0\r\nX-Sum: 1\r\n\r\n"},
    {"9112 2.2 a bare LF in trailers is refused", kPost + kChunked + "\r\n0\r\nX: 1\nY: 1\r\n\r\n", "400"},
    {"9112 5.2 so is a folded line", kPost + kChunked + "\r\n0\r\nX: 1\r\n Y: 1\r\n\r\n", "400"},
    {"9112 2.2 and a bare LF as the last line", kPost + kChunked + "\r\n0\r\n\n", "400"},
    {"9110 5.5 and a control byte", kPost + kChunked + "\r\n0\r\nX: 1\x01\r\n\r\n", "400"},
    {"9112 7.4 TE says that it is of the connection", kGet + "TE: trailers\r\n\r\n", kGet + "TE: trailers\r\nConnection: TE\r\n\r\n"},
    {"9112 9.6 nothing is taken behind a request with close", kGet + "Connection: close\r\n\r\n" + kGet + "\r\n", kGet + "\r\n"},
    {"9110 5.3 fields of one name keep their order", kGet + "X: 1\r\nY: 2\r\nX: 3\r\n\r\n", kGet + "X: 1\r\nY: 2\r\nX: 3\r\n\r\n"},
    {"9110 5.4 fields that are too long get 431", kGet + "X: " + std::string(66'000, 'x') + "\r\n\r\n", "431"},
    {"9110 5.5 a control byte in a value is refused", kGet + "X: a\x01" "b\r\n\r\n", "400"},
    {"9110 7.6.1 what Connection names does not pass", kGet + "Connection: X-Hop, close\r\nX-Hop: 1\r\nX: 1\r\n\r\n", kGet + "X: 1\r\n\r\n"},
    {"9110 7.6.1 nor in trailers", kPost + kChunked + "Connection: X-Hop\r\n\r\n0\r\nX-Hop: 1\r\nX: 1\r\n\r\n", kPost + kChunked + "\r\n0\r\nX: 1\r\n\r\n"},
    {"9110 7.6.1 nor what is known to be of a connection", kGet + "Keep-Alive: 5\r\nProxy-Connection: close\r\nTE: gzip\r\nUpgrade: x\r\n\r\n", kGet + "\r\n"},
    {"9110 7.6.1 what addresses and frames the message cannot be named", kPost + "Connection: Host, Content-Length\r\nContent-Length: 1\r\n\r\na", kPost + "Content-Length: 1\r\n\r\na"},
    {"9110 7.8 an upgrade is asked for anew", kGet + "Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n", kGet + "Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n"},
    {"9110 7.8 not by HTTP/1.0", "GET / HTTP/1.0\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n", kGet + "\r\n"},
    {"9110 7.8 also with a body", kPost + "Connection: Upgrade\r\nUpgrade: websocket\r\nContent-Length: 1\r\n\r\na", kPost + "Content-Length: 1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\na"},
    {"9110 9.3.2 a HEAD is passed on as one", line("HEAD / HTTP/1.1"), line("HEAD / HTTP/1.1")},
    {"9110 10.1.1 an expectation is the next server's affair", kPost + "Expect: 100-continue\r\nContent-Length: 1\r\n\r\na", kPost + "Expect: 100-continue\r\nContent-Length: 1\r\n\r\na"},
};

TEST_CASE("http1 conformance: requests") {
  for (const Row& row : kRequests) {
    CAPTURE(row.statement);
    for (const std::size_t piece : {row.from.size(), std::size_t{1}}) {
      if (piece == 1 && row.from.size() > 1000) continue;
      HttpBetween proxy(1, kOk + "Content-Length: 0\r\n\r\n");
      for (std::size_t at = 0; at < row.from.size(); at += piece) proxy.feed(ByteView(row.from).substr(at, piece));
      if (row.to.size() != 3) {
        if (piece != 1 || row.to.find("3\r\nabc") == std::string::npos) EXPECT_EQ(proxy.to_server, row.to);  // else in chunks of one byte
        continue;
      }
      EXPECT_EQ(proxy.to_server.find("abc"), std::string::npos);
      EXPECT_EQ(proxy.to_server.find("\r\n0\r\n"), std::string::npos);  // a body that ends
      if (row.from.find("chunked\r\n\r\n") == std::string::npos) EXPECT_EQ(proxy.to_server, "");
      EXPECT_EQ(proxy.to_client.substr(0, 12), "HTTP/1.1 " + row.to);
      EXPECT_NE(proxy.to_client.find("\r\nConnection: close\r\n"), std::string::npos);
    }
  }
}

struct Answer {
  std::string_view statement;
  std::string request;
  std::string from;  // the server
  std::string to;    // the client
};

const std::vector<Answer> kAnswers = {
    {"9112 2.3 the version of an answer is our own", kGet + "\r\n", "HTTP/1.0 200 OK\r\nContent-Length: 1\r\n\r\na", kOk + "Content-Length: 1\r\n\r\na"},
    {"9112 4 a reason is not needed", kGet + "\r\n", "HTTP/1.1 200\r\nContent-Length: 0\r\n\r\n", "HTTP/1.1 200 \r\nContent-Length: 0\r\n\r\n"},
    {"9112 4 a reason is forwarded", kGet + "\r\n", "HTTP/1.1 400 File exists\r\nContent-Length: 0\r\n\r\n", "HTTP/1.1 400 File exists\r\nContent-Length: 0\r\n\r\n"},
    {"9112 5.1 whitespace before the colon is removed", kGet + "\r\n", kOk + "X : 1\r\nContent-Length: 0\r\n\r\n", kOk + "X: 1\r\nContent-Length: 0\r\n\r\n"},
    {"9112 5.2 a folded line is joined", kGet + "\r\n", kOk + "X: 1\r\n 2\r\nContent-Length: 0\r\n\r\n", kOk + "X: 1 2\r\nContent-Length: 0\r\n\r\n"},
    {"9112 6.1 none in chunks to HTTP/1.0", "GET / HTTP/1.0\r\nHost: a\r\n\r\n", kOk + kChunked + "\r\n1\r\na\r\n0\r\n\r\n", kOk + "Connection: close\r\n\r\na"},
    {"9112 6.1 chunks of HTTP/1.0 are faulty", kGet + "\r\n", "HTTP/1.0 200 OK\r\n" + kChunked + "\r\n0\r\n\r\n", "502"},
    {"9112 6.3 an answer to HEAD ends with its head", "HEAD / HTTP/1.1\r\nHost: a\r\n\r\n", kOk + "Content-Length: 5\r\n\r\n", kOk + "Content-Length: 5\r\n\r\n"},
    {"9112 6.3 so does 304", kGet + "\r\n", "HTTP/1.1 304 Not Modified\r\nContent-Length: 5\r\n\r\n", "HTTP/1.1 304 Not Modified\r\nContent-Length: 5\r\n\r\n"},
    {"9110 8.6 and 204, which has no length", kGet + "\r\n", "HTTP/1.1 204 No Content\r\nContent-Length: 0\r\n\r\n", "HTTP/1.1 204 No Content\r\n\r\n"},
    {"9112 6.3 an invalid length breaks an answer", kGet + "\r\n", kOk + "Content-Length: 1, 2\r\n\r\na", "502"},
    {"9112 6.3 so do a length and chunks", kGet + "\r\n", kOk + "Content-Length: 1\r\n" + kChunked + "\r\n0\r\n\r\n", "502"},
    {"9112 6.3 without both it ends with the connection", kGet + "\r\n", kOk + "\r\nabc", kOk + kChunked + "\r\n3\r\nabc\r\n0\r\n\r\n"},
    {"9112 6.3 one that is cut stays incomplete", kGet + "\r\n", kOk + kChunked + "\r\n3\r\nabc\r\n", kOk + kChunked + "\r\n3\r\nabc\r\n"},
    {"9112 7.1.2 trailers of an answer pass", kGet + "\r\n", kOk + kChunked + "\r\n0\r\nX-Sum: 1\r\n\r\n", kOk + kChunked + "\r\n0\r\nX-Sum: 1\r\n\r\n"},
    {"9112 9.6 the end of the server's connection is not the client's", kGet + "\r\n", kOk + "Connection: close\r\nContent-Length: 0\r\n\r\n", kOk + "Content-Length: 0\r\n\r\n"},
    {"9112 9.6 who asks for the end is told", kGet + "Connection: close\r\n\r\n", kOk + "Content-Length: 0\r\n\r\n", kOk + "Content-Length: 0\r\nConnection: close\r\n\r\n"},
    {"9110 7.6.1 what Connection names of an answer does not pass", kGet + "\r\n", kOk + "Connection: X-Hop\r\nX-Hop: 1\r\nContent-Length: 0\r\n\r\n", kOk + "Content-Length: 0\r\n\r\n"},
    {"9110 7.8 nobody changes to a protocol that was not asked for", kGet + "\r\n", "HTTP/1.1 101 Switching Protocols\r\nUpgrade: x\r\n\r\n", "502"},
    {"9110 15.2 informational answers pass", kGet + "\r\n", "HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n" + kOk + "Content-Length: 0\r\n\r\n",
     "HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n" + kOk + "Content-Length: 0\r\n\r\n"},
    {"9110 15.2 not to HTTP/1.0", "GET / HTTP/1.0\r\nHost: a\r\n\r\n", "HTTP/1.1 100 Continue\r\n\r\n" + kOk + "Content-Length: 0\r\n\r\n", kOk + "Content-Length: 0\r\nConnection: close\r\n\r\n"},
};

TEST_CASE("http1 conformance: answers") {
  for (const Answer& row : kAnswers) {
    CAPTURE(row.statement);
    HttpBetween proxy(1, row.from);
    proxy.feed(row.request);
    if (row.to == "502") EXPECT_EQ(proxy.to_client.substr(0, 12), "HTTP/1.1 502");
    else EXPECT_EQ(proxy.to_client, row.to);
  }
}

TEST_CASE("http1 conformance: 9110 7.6.2 Max-Forwards is counted down by OPTIONS and TRACE, and ends them") {
  struct Forward {
    std::string method, value;
    int status;  // 0: goes on
    std::string left;
  };
  for (const Forward& row : std::vector<Forward>{{"OPTIONS", "2", 0, "1"}, {"OPTIONS", "0", 200, "0"}, {"TRACE", "1", 0, "0"}, {"TRACE", "0", 501, "0"}, {"GET", "0", 0, "0"}, {"OPTIONS", "x", 0, "x"}}) {
    CAPTURE(row.method + " " + row.value);
    HttpRequest request = {.method = method_of(row.method), .method_text = row.method};
    request.headers.add("Max-Forwards", row.value);
    const auto answer = count_forward(request);
    EXPECT_EQ(answer ? answer->status : 0, row.status);
    EXPECT_EQ(request.headers.get("max-forwards").value_or(""), row.left);
  }
}

}  // namespace mesh::net::conformance_http1_test
