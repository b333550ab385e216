// The bytes of PROXY protocol headers, by the examples and rules of its specification.
#include "agent/proxy/transport/caller_header.h"

#include "tests/test.h"

namespace mesh::proxy::caller_header_test {

using model::ProxyProtocol;

net::Endpoint at(std::string_view text) { return *net::Endpoint::parse(text); }

TEST_CASE("version 1 is a line of text, with both addresses of one family") {
  EXPECT_EQ(caller_header(ProxyProtocol::V1, at("10.0.0.1:41000"), at("127.0.0.1:80"), "web"), "PROXY TCP4 10.0.0.1 127.0.0.1 41000 80\r\n");
  EXPECT_EQ(caller_header(ProxyProtocol::V1, at("[fd00::1]:41000"), at("[::1]:80"), "web"), "PROXY TCP6 fd00::1 ::1 41000 80\r\n");
  EXPECT_EQ(caller_header(ProxyProtocol::V1, at("10.0.0.1:1"), at("[::1]:80"), "web"), "PROXY TCP4 10.0.0.1 127.0.0.1 1 80\r\n");
  EXPECT_EQ(caller_header(ProxyProtocol::V1, at("unix:/run/a.sock"), at("127.0.0.1:80"), "web"), "PROXY UNKNOWN\r\n");
  EXPECT_EQ(caller_header(ProxyProtocol::V1, at("10.0.0.1:1"), at("unix:/run/a.sock"), "web"), "PROXY TCP4 10.0.0.1 127.0.0.1 1 0\r\n");
  EXPECT_EQ(caller_header(ProxyProtocol::None, at("10.0.0.1:1"), at("127.0.0.1:80"), "web"), "");
}

TEST_CASE("version 2 has the addresses in binary, and the caller's proven name in a TLV") {
  const std::string_view signature("\x0d\x0a\x0d\x0a\x00\x0d\x0a\x51\x55\x49\x54\x0a", 12);
  const std::string_view name("\xe0\x00\x03web", 6);
  const auto header = [&](std::string_view rest) { return Bytes(signature) + Bytes(rest) + Bytes(name); };
  EXPECT_EQ(caller_header(ProxyProtocol::V2, at("10.0.0.1:258"), at("127.0.0.1:80"), "web"),
            header(std::string_view("\x21\x11\x00\x12\x0a\x00\x00\x01\x7f\x00\x00\x01\x01\x02\x00\x50", 16)));
  EXPECT_EQ(caller_header(ProxyProtocol::V2, at("unix:/run/a.sock"), at("127.0.0.1:80"), "web"), header(std::string_view("\x21\x00\x00\x06", 4)));
  EXPECT_EQ(caller_header(ProxyProtocol::V2, at("[fd00::1]:1"), at("[::1]:2"), "web").size(), 12 + 4 + 36 + 6);
}

TEST_CASE("a person has the placeholder's address, wherever the connection came from") {
  for (const std::string_view from : {"127.0.0.1:9", "[::1]:9", "10.0.0.1:9"})
    EXPECT_EQ(caller_header(ProxyProtocol::V1, at(from), at("[::1]:80"), "person/alice"), "PROXY TCP4 247.0.0.1 127.0.0.1 9 80\r\n");
  EXPECT_EQ(caller_header(ProxyProtocol::V1, at("unix:/run/a.sock"), at("127.0.0.1:80"), "person/alice"), "PROXY TCP4 247.0.0.1 127.0.0.1 0 80\r\n");
  EXPECT_EQ(caller_header(ProxyProtocol::V2, at("127.0.0.1:9"), at("127.0.0.1:80"), "person/alice").substr(16, 4), Bytes("\xf7\x00\x00\x01", 4));
}

}  // namespace mesh::proxy::caller_header_test
