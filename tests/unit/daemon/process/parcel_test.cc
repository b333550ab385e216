#include "daemon/process/parcel.h"

#include <sys/socket.h>
#include <unistd.h>

#include "tests/test.h"

namespace mesh::daemon::parcel_test {

UniqueFd file_with(ByteView text) {
  int ends[2] = {-1, -1};
  REQUIRE_EQ(::pipe(ends), 0);
  const UniqueFd in(ends[1]);
  REQUIRE_EQ(::write(in.get(), text.data(), text.size()), static_cast<ssize_t>(text.size()));
  return UniqueFd(ends[0]);
}

std::string text_of(const UniqueFd& file) {
  char text[64];
  const ssize_t size = ::read(file.get(), text, sizeof text);
  return {text, static_cast<std::size_t>(std::max<ssize_t>(size, 0))};
}

TEST_CASE("a parcel gives back each descriptor in its place, also when they need many messages") {
  constexpr int kConnections = 200;
  Parcel parcel;
  parcel.sockets.push_back(file_with("listener"));
  for (int n = 0; n < kConnections; ++n) {
    proxy::HandedConnection one;
    one.state.source = "web";
    one.state.relay.source.unsent = Bytes(100'000, 'x');
    one.state.relay.sent = static_cast<std::uint64_t>(n);
    one.source = file_with(fmt::format("source {}", n));
    one.destination = file_with(fmt::format("destination {}", n));
    parcel.connections.push_back(std::move(one));
  }
  auto packed = pack(std::move(parcel));
  REQUIRE(packed.ok());
  const auto opened = unpack(std::move(*packed));
  REQUIRE(opened.ok());
  REQUIRE_EQ(opened->sockets.size(), 1u);
  REQUIRE_EQ(opened->connections.size(), std::size_t{kConnections});
  EXPECT_EQ(text_of(opened->sockets[0]), "listener");
  for (const int n : {0, 126, 127, kConnections - 1}) {
    const auto& one = opened->connections[static_cast<std::size_t>(n)];
    EXPECT_EQ(one.state.relay.sent, static_cast<std::uint64_t>(n));
    EXPECT_EQ(one.state.relay.source.unsent.size(), 100'000u);
    EXPECT_EQ(text_of(one.source), fmt::format("source {}", n));
    EXPECT_EQ(text_of(one.destination), fmt::format("destination {}", n));
  }
}

TEST_CASE("UDP flows travel apart from the listeners") {
  Parcel parcel;
  parcel.sockets.push_back(file_with("listener"));
  parcel.udp.emplace().flows.emplace_back().socket = 7;
  for (int n = 0; n < 300; ++n) parcel.udp->sockets.push_back(file_with(std::to_string(n)));
  const auto opened = unpack(pack(std::move(parcel)).value());
  REQUIRE((opened.ok() && opened->udp));
  EXPECT_EQ(opened->sockets.size(), 1u);
  EXPECT_EQ(opened->udp->flows.at(0).socket, 7u);
  REQUIRE_EQ(opened->udp->sockets.size(), 300u);
  EXPECT_EQ(text_of(opened->udp->sockets.back()), "299");
}

TEST_CASE("what is no parcel is refused") {
  int ends[2] = {-1, -1};
  REQUIRE_EQ(::socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
  const UniqueFd other(ends[1]);
  EXPECT_EQ(unpack(UniqueFd(ends[0])).error().code, Code::Corrupt);
  EXPECT_FALSE(unpack(file_with("x")).ok());
}

}  // namespace mesh::daemon::parcel_test
