#include "agent/http_api/mesh/relay_stream.h"

#include <list>
#include <optional>
#include <string>

#include "model/rpc/relay.h"
#include "net/rpc/rpc_redial.h"
#include "tests/unit/net/rpc/rpc_fixture.h"

namespace mesh::agent::relay_stream_test {

// The server's end of one stream.
struct Listener final : net::RpcServerStreamObserver {
  void on_message(ByteView message) override { responses += message; }
  void on_writable() override {}
  void on_closed() override { closed = true; }

  std::unique_ptr<net::RpcServerStream> stream;
  std::string responses;
  bool closed = false;
};

struct Node {
  explicit Node(Duration drain_time) : channel(loop, dialer, Rng(3), {.drain_time_max = drain_time}) {
    rpc.handle_stream({model::kRelayListenPath},
                      [this](const net::RpcRequest&, std::unique_ptr<net::RpcServerStream> stream) {
                        Listener& added = listeners.emplace_back();
                        added.stream = std::move(stream);
                        added.stream->set_observer(&added);
                      });
    channel.set_endpoints({server.sockets->local()});
    REQUIRE(until([&] { return channel.state().connected; }));
    relay->update(true);
    REQUIRE(until([&] { return listeners.size() == 1; }));
  }
  bool until(auto condition) { return net::wait_for(loop, condition); }
  void replace_connection() {
    const std::uint64_t before = channel.generation();
    channel.renew();
    REQUIRE(until([&] { return channel.generation() != before; }));
  }
  void deliver(Listener& on) {
    on.stream->send(std::make_shared<const Bytes>("request"));
    REQUIRE(until([&] { return reply.has_value(); }));
  }

  net::Loop loop{"test"};
  net::RpcServer rpc;
  net::Http2Server server{loop, rpc};
  std::list<Listener> listeners;
  net::PlainDialer dialer{loop};
  net::RpcRedialChannel channel;
  std::optional<RelayStream::Reply> reply;
  std::optional<RelayStream> relay{std::in_place, loop, channel,
                                   [this](ByteView, const RelayStream::Reply& to) { reply = to; }};
};

TEST_CASE("the relay stream moves to a new connection without a gap, and its requests finish") {
  Node node(hours(1));
  Listener& first = node.listeners.front();
  node.deliver(first);
  node.relay->update(true);
  net::settle(node.loop, 5);
  EXPECT_EQ(node.listeners.size(), 1U);

  node.replace_connection();
  node.relay->update(true);
  REQUIRE(node.until([&] { return node.listeners.size() == 2; }));
  node.loop.run_until([&] { return first.closed; }, kRelayOverlap * 3 / 2);
  REQUIRE(node.reply->is_open());
  std::exchange(node.reply, std::nullopt)->send("late");
  REQUIRE(node.until([&] { return first.closed; }));
  EXPECT_EQ(first.responses, "late");

  node.deliver(node.listeners.back());
  EXPECT(node.reply->is_open());
  node.relay.reset();
  EXPECT_FALSE(node.reply->is_open());
}

TEST_CASE("a relay stream that ends with its replaced connection is reopened") {
  Node node(milliseconds(1));
  node.deliver(node.listeners.front());
  node.replace_connection();
  REQUIRE(node.until([&] { return node.listeners.size() == 2; }));
  EXPECT_FALSE(node.reply->is_open());
}

}  // namespace mesh::agent::relay_stream_test
