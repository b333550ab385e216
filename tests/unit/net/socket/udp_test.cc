#include "net/socket/udp.h"

#include <list>
#include <optional>

#include "base/mailbox.h"
#include "base/monitor.h"
#include "net/socket/kept_sockets.h"
#include "net/socket/resolver.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::net::udp_test {

TEST_CASE("datagrams arrive whole with their sender") {
  Loop loop("test");
  for (const char* where : {"127.0.0.1:0", "[::1]:0"}) {
    std::vector<std::string> got;
    Address sender;
    auto server = UdpSocket::bind(loop, *Address::parse(where), {}, [&](const Address& from, ByteView data) {
      sender = from;
      got.emplace_back(data);
    });
    auto client = UdpSocket::bind(loop, *Address::parse(where), {}, [](const Address&, ByteView) {});
    REQUIRE(server.ok());
    REQUIRE(client.ok());
    for (int n = 0; n < 40; ++n) EXPECT((*client)->send((*server)->local(), std::to_string(n)));
    EXPECT((*client)->send((*server)->local(), ""));
    REQUIRE(wait_for(loop, [&] { return got.size() == 41; }));
    EXPECT_EQ(sender, (*client)->local());
    EXPECT_EQ(got[39], "39");
    EXPECT_EQ(got[40], "");
  }
}

TEST_CASE("a response socket that arrives late is stored for the process after a crash") {
  Loop loop("test");
  const auto socket = UdpSocket::bind(loop, Address{IpAddress::loopback(), 0}, {}, [](const Address&, ByteView) {}).value();
  const std::uint64_t before = bound_changes();
  socket->answer_through(UniqueFd(::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0)), 53);
  EXPECT(bound_changes() != before);
}

TEST_CASE("answers to a batch arrive in order, short and long ones, and more than the batch has") {
  Loop loop("test");
  const auto answer = [](int n) { return std::to_string(n) + Bytes(n % 23 == 22 ? 2000 : 0, ' '); };
  int answered = 0;
  std::unique_ptr<UdpSocket> server;
  server = UdpSocket::bind(loop, Address{IpAddress::loopback(), 0}, {}, [&](const Address& from, ByteView) {
             for (int twice = 0; twice < 2; ++twice) EXPECT(server->send(from, answer(answered++)));
           }).value();
  std::vector<std::string> got;
  const auto client = UdpSocket::bind(loop, Address{IpAddress::loopback(), 0}, {}, [&got](const Address&, ByteView data) { got.emplace_back(data); }).value();
  for (int n = 0; n < 30; ++n) EXPECT(client->send(server->local(), "?"));
  REQUIRE(wait_for(loop, [&] { return got.size() == 60; }));
  for (int n = 0; n < 60; ++n) EXPECT_EQ(got[static_cast<std::size_t>(n)], answer(n));
}

TEST_CASE("a datagram that arrives while a lone one is handled is delivered, and is no error") {
  Loop loop("test");
  const Address any{IpAddress::loopback(), 0};
  const auto client = UdpSocket::bind(loop, any, {}, [](const Address&, ByteView) {}).value();
  int received = 0, errors = 0;
  std::unique_ptr<UdpSocket> server;
  server = UdpSocket::bind(loop, any, {}, [&](const Address&, ByteView) {
             if (++received < 40) EXPECT(client->send(server->local(), "next"));
           }).value();
  REQUIRE(server->connect(client->local(), [&errors](const Error&) { ++errors; }).ok());
  EXPECT(client->send(server->local(), "first"));
  REQUIRE(wait_for(loop, [&] { return received == 40; }));
  EXPECT_EQ(errors, 0);
}

TEST_CASE("a datagram that is too large is dropped and counted") {
  Loop loop("test");
  MetricRegistry metrics;
  auto socket = UdpSocket::bind(loop, Address{IpAddress::loopback(), 0}, {.dropped = metrics.counter({"dropped_total", "By it."})},
                                [](const Address&, ByteView) {});
  REQUIRE(socket.ok());
  EXPECT_FALSE((*socket)->send((*socket)->local(), Bytes(kDatagramBytesMax + 1, 'x')));
  EXPECT_NE(metrics.prometheus_text().find("\ndropped_total 1\n"), std::string::npos);
}

TEST_CASE("a UDP socket may be destroyed by its own callback in the middle of a batch") {
  Loop loop("test");
  int calls = 0;
  std::unique_ptr<UdpSocket> server;
  auto made = UdpSocket::bind(loop, Address{IpAddress::loopback(), 0}, {}, [&](const Address&, ByteView) {
    ++calls;
    server.reset();
  });
  REQUIRE(made.ok());
  server = std::move(*made);
  const Address to = server->local();
  auto client = UdpSocket::bind(loop, Address{IpAddress::loopback(), 0}, {}, [](const Address&, ByteView) {});
  for (int n = 0; n < 8; ++n) (*client)->send(to, "x");
  REQUIRE(wait_for(loop, [&] { return server == nullptr; }));
  settle(loop);
  EXPECT_EQ(calls, 1);
}

TEST_CASE("a taken UDP port is a Conflict") {
  Loop loop("test");
  auto one = UdpSocket::bind(loop, Address{IpAddress::loopback(), 0}, {}, [](const Address&, ByteView) {});
  REQUIRE(one.ok());
  auto two = UdpSocket::bind(loop, (*one)->local(), {}, [](const Address&, ByteView) {});
  REQUIRE_FALSE(two.ok());
  EXPECT_EQ(two.error().code, Code::Conflict);
}

TEST_CASE("a literal address and localhost resolve; an empty name does not") {
  Loop loop("test");
  std::vector<Result<std::vector<IpAddress>>> answers;
  const auto keep = [&](Result<std::vector<IpAddress>> answer) { answers.push_back(std::move(answer)); };
  const MonoTime deadline = loop.now() + kTestPatience;
  Resolve literal(loop, "fd00::5", deadline, keep);
  Resolve empty(loop, "", deadline, keep);
  EXPECT(answers.empty());
  REQUIRE(wait_for(loop, [&] { return answers.size() == 2; }));
  EXPECT_EQ(answers[0]->front().to_string(), "fd00::5");
  EXPECT_EQ(answers[1].error().code, Code::NotFound);
  Resolve name(loop, "localhost", deadline, keep);
  { Resolve cancelled(loop, "localhost", deadline, [](auto) { FAIL("cancelled"); }); }
  REQUIRE(wait_for(loop, [&] { return answers.size() == 3; }));
  EXPECT(answers[2]->front().is_loopback());
}

TEST_CASE("localhost and what is below it is this host, whatever /etc/hosts says") {
  Loop loop("test");
  for (const char* name : {"localhost", "LocalHost.", "db.localhost"}) {
    std::optional<Result<std::vector<IpAddress>>> answer;
    const Resolve resolve(loop, name, loop.now() + kTestPatience, [&](Result<std::vector<IpAddress>> result) { answer = std::move(result); });
    REQUIRE(wait_for(loop, [&] { return answer.has_value(); }));
    REQUIRE(answer->ok());
    REQUIRE_EQ((*answer)->size(), 2U);
    for (const IpAddress& address : **answer) EXPECT(address.is_loopback());
  }
}

TEST_CASE("a pending lookup delays neither other lookups nor the destruction of its loop") {
  const auto release = std::make_shared<Mailbox<int>>(1);
  {
    Loop loop("test");
    const MonoTime deadline = loop.now() + kTestPatience;
    bool running = false;
    const auto block = [release, deadline, &running, back = loop.ref()](const std::string&) {
      back.post([&running] { running = true; });
      std::vector<int> none;
      release->wait_until(none, deadline);
      release->close();
      return Result<std::vector<IpAddress>>(error(Code::Timeout, "no response"));
    };
    const Resolve slow(loop, "slow.invalid", deadline, [](auto) { FAIL("cancelled"); }, "", block);
    std::optional<Result<std::vector<IpAddress>>> found;
    // The system parses this short form without a DNS query.
    const Resolve fast(loop, "127.1", deadline, [&found](auto result) { found = std::move(result); });
    REQUIRE(wait_for(loop, [&] { return running && found.has_value(); }));
    EXPECT((found->ok() && (*found)->front().is_loopback()));
  }
  EXPECT(!release->closed());
  release->close();
}

TEST_CASE("slow lookups are bounded, and delay no other loop or group") {
  Loop busy("busy"), other("other");
  const MonoTime deadline = busy.now() + 2 * kTestPatience;
  const auto released = std::make_shared<Monitor<bool>>(false);
  const auto block = [released](const std::string&) {
    released->wait([](bool done, MonoTime) { return done ? std::nullopt : std::optional(kNever); });
    return Result<std::vector<IpAddress>>(error(Code::Timeout, "no response"));
  };
  bool rejected = false, found = false;
  const auto note = [&rejected](auto result) { rejected = result.error().code == Code::Unavailable; };
  std::list<Resolve> slow;
  for (int count = 0; count < 4200; ++count) slow.emplace_back(busy, "slow.invalid", deadline, note, "", block);
  for (int count = 0; count < 32; ++count)
    slow.emplace_back(busy, "slow.invalid", deadline, note, std::to_string(count % 8), block);
  EXPECT(wait_for(busy, [&] { return rejected; }));
  const Resolve fast(other, "127.1", deadline, [&found](auto result) { found = result.ok(); });
  EXPECT(wait_for(other, [&] { return found; }));
  found = false;
  const Resolve grouped(busy, "127.1", deadline, [&found](auto result) { found = result.ok(); }, "west");
  EXPECT(wait_for(busy, [&] { return found; }));
  slow.clear();
  released->change([](bool& done) { done = true; });
}

}  // namespace mesh::net::udp_test
