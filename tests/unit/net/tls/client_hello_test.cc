#include "net/tls/client_hello.h"

#include "net/tls/session.h"
#include "tests/unit/net/tls/hello_bytes.h"
#include "tests/unit/net/tls/tls_fixture.h"

namespace mesh::net::client_hello_test {

std::string name_in(ByteView bytes) {
  const auto hello = read_client_hello(bytes);
  REQUIRE(hello.ok());
  REQUIRE(hello->wanted == 0);
  return hello->server_name;
}
// Of what is refused.
std::string fault_of(ByteView bytes) {
  const auto hello = read_client_hello(bytes);
  REQUIRE_FALSE(hello.ok());
  return hello.error().message;
}

constexpr const char* kNotTls = "the client does not speak TLS";
constexpr const char* kMalformed = "the ClientHello is malformed";
constexpr const char* kTooLarge = "the ClientHello exceeds 16384 bytes or 64 records";

TEST_CASE("the server name of a client's first message is found") {
  const Authority authority;
  HandshakeSession client(client_options(nullptr, authority.trust));
  Bytes hello;
  REQUIRE(client.step({}, hello) == HandshakeSession::Progress::NeedsBytes);
  EXPECT_EQ(name_in(hello), kServerName);
  EXPECT_EQ(name_in(hello_for("Shop.Example.COM.")), "Shop.Example.COM.");
  EXPECT_EQ(name_in(hello_for("my_host")), "my_host");
  EXPECT_EQ(name_in(hello_with(extension(10, "groups"))), "");
}

TEST_CASE("a first message in any number of records and pieces is asked for until it is whole") {
  const Bytes message = hello_for("shop.example.com").substr(5);
  for (const std::size_t record : {2, 7, 50, 1000}) {
    const Bytes bytes = records_of(message, record);
    for (std::size_t given = 0; given < bytes.size(); ++given) {
      const auto part = read_client_hello(bytes.substr(0, given));
      REQUIRE(part.ok());
      REQUIRE(part->wanted > given);
      REQUIRE(part->wanted <= bytes.size());
    }
    EXPECT_EQ(name_in(bytes + "more"), "shop.example.com");
  }
}

TEST_CASE("what is no TLS is told by its first bytes") {
  EXPECT_EQ(fault_of("G"), kNotTls);
  EXPECT_EQ(fault_of("\x16\x02"), kNotTls);
  EXPECT_EQ(fault_of(Bytes{21, 3, 1, 0, 2, 1, 0}), kNotTls);
  EXPECT(read_client_hello("G").error().code == Code::Unsupported);
}

TEST_CASE("a malformed first message is refused") {
  const Bytes good = hello_for("shop.example.com");
  for (const Bytes& bad : {
           hello_with(name_extension("a") + name_extension("b")),
           hello_for(""),
           hello_for("two words"),
           hello_for(ByteView("a\0b", 3)),
           hello_for(std::string(256, 'a')),
           hello_with(extension(0, with_length(2, Bytes(1, '\1') + with_length(2, "a")))),  // not a host name
           hello_with("half"),
           Bytes{22, 3, 3, 0, 4, 2, 0, 0, 0},                   // a ServerHello
           Bytes{22, 3, 3, 0, 4, 1, 0, 0, 0},                   // empty
           Bytes{22, 3, 3, 0, 0},                               // an empty record
           records_of(good.substr(5, 20), 20) + Bytes{23},      // data in between
       })
    EXPECT_EQ(fault_of(bad), kMalformed);
}

TEST_CASE("a first message beyond the bounds is refused as soon as it says so") {
  EXPECT_EQ(name_in(hello_with(extension(21, Bytes(12 * 1024, '\0')) + name_extension("a"))), "a");
  EXPECT_EQ(fault_of(Bytes{22, 3, 1, 0x40, 0}), kTooLarge);
  EXPECT_EQ(fault_of(Bytes{22, 3, 1, 0, 5, 1, 1, 0, 0, 0}), kTooLarge);
  EXPECT_EQ(fault_of(hello_with(extension(21, Bytes(20 * 1024, '\0')), 8 * 1024)), kTooLarge);
  EXPECT_EQ(fault_of(records_of(hello_for("shop.example.com").substr(5), 1)), kTooLarge);
}

}  // namespace mesh::net::client_hello_test
