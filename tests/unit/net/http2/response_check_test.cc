#include "net/http2/nv.h"
#include "tests/unit/net/http2/http2_fixture.h"

namespace mesh::net::response_check_test {

using namespace http2_frames;
using http2_session_test::kGet;
using http2_session_test::RawPeer;
using http2_session_test::StreamRecord;

// Whether the client takes these frames for a complete response.
bool accepts(const Http2Options& options, const Bytes& frames) {
  RawPeer peer(options, Http2Session::Role::Client);
  StreamRecord record;
  record.stream = peer.server.session->request(kGet, record, true);
  settle(peer.loop, 2);
  peer.feed(frames);
  return record.ended && !record.reset;
}

Bytes response(const Bytes& fields, const Bytes& body = {}) {
  return frame(kHeaders, kEndHeaders, 1, literal(":status", "200") + fields) + frame(kData, kEnd, 1, body);
}

TEST_CASE("an agent's response is rejected for every byte for which nghttp2 rejects one") {
  for (int byte = 0; byte < 256; ++byte) {
    CAPTURE(byte);
    const Bytes text = "abcdefghijklmnopq" + Bytes(1, static_cast<char>(byte)) + "r";
    for (const Bytes& field : {literal(text, "a"), literal("a", text)})
      EXPECT_EQ(accepts({.agent_extensions = true}, response(field)), accepts({}, response(field)));
  }
}

TEST_CASE("an agent's response needs one status and the length that it announces") {
  const Http2Options agent{.agent_extensions = true};
  EXPECT(accepts(agent, response(literal("content-length", "2"), "ab")));
  EXPECT_FALSE(accepts(agent, response(literal("content-length", "2"), "a")));
  EXPECT_FALSE(accepts(agent, response(literal("content-length", "2"), "abc")));
  EXPECT_FALSE(accepts(agent, response(literal("content-length", " 2"), "ab")));
  EXPECT_FALSE(accepts(agent, response(literal(":status", "200"))));
  EXPECT_FALSE(accepts(agent, frame(kHeaders, kEndHeaders | kEnd, 1, literal("a", "b"))));
}

TEST_CASE("a static header name is the whole name in lower case") {
  for (const std::string_view name : {":method",        ":scheme",          ":path",
                                      ":authority",     ":status",          "te",
                                      "grpc-status",    "x-meshd-case",     "x-meshd-port",
                                      "x-meshd-source", "x-meshd-instance", "Content-Type",
                                      "x-meshd-reason", "Content-Length",   "Date",
                                      "Server",         "User-Agent",       "Accept",
                                      "Accept-Ranges",  "Accept-Encoding",  "Cache-Control",
                                      "ETag",           "Last-Modified"}) {
    const char* const known = static_header_name(name);
    REQUIRE(known != nullptr);
    EXPECT(equals_ignore_case(known, name));
    EXPECT(static_header_name(std::string(name) + "x") == nullptr);
  }
}

}  // namespace mesh::net::response_check_test
